public import GyreBase
public import GyreCausality
public import NIOCore

/// The position of a listing: the first group of tokens that it has not returned.
///
/// Objects are listed in token order. Tokens that share their upper 53 bits form a group, which is never split between
/// pages. A position therefore needs only 53 bits, which the numbers of every client represent exactly, including
/// JavaScript and Redis `SCAN` cursors. A position has the same meaning on every node and at any time, because every
/// key lies either before or after it.
public struct ListPosition: Hashable, Comparable, Sendable {
    private static let shift: UInt64 = 11

    /// The number of possible positions.
    public static let count: UInt64 = 1 << (64 - Self.shift)

    /// 0 to 2^53 − 1.
    public let rawValue: UInt64

    /// The position at which a listing starts.
    public static let start = ListPosition(group: 0)

    private init(group: UInt64) { self.rawValue = group }

    /// Returns nil if `rawValue` is out of range.
    public init?(rawValue: UInt64) {
        guard rawValue < Self.count else { return nil }
        self.rawValue = rawValue
    }

    /// The position of the group that `token` belongs to.
    public init(of token: Token) { self.rawValue = token.rawValue >> Self.shift }

    /// The lowest token of the group.
    public var first: Token { Token(rawValue: self.rawValue << Self.shift) }

    /// The highest token of the group.
    public var last: Token { Token(rawValue: self.first.rawValue | ((1 << Self.shift) - 1)) }

    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// A request for one page of the keys of a bucket, or of the names of the buckets that have keys.
public struct ListRequest: Hashable, Sendable {
    /// The maximum value of `limit`.
    public static let limitMax = 10_000

    /// The bucket whose keys are wanted; nil for the names of buckets.
    public var bucket: ByteBuffer?
    /// Only keys that begin with these bytes, at most `ObjectName.keyBytesMax`.
    public var prefix: ByteBuffer
    /// The position at which the page starts.
    public var from: ListPosition
    /// The approximate number of names to return, from 1 to `limitMax`. A page may have fewer even if more follow, or
    /// slightly more if keys share a group of tokens.
    public var limit: UInt32

    /// A listing from the start.
    public init(
        bucket: ByteBuffer?, prefix: ByteBuffer = ByteBuffer(), from: ListPosition = .start, limit: UInt32 = 1_000
    ) {
        self.bucket = bucket
        self.prefix = prefix
        self.from = from
        self.limit = limit
    }
}

/// One page of a listing.
public struct ListedNames: Hashable, Sendable {
    /// Keys sorted by token, or bucket names sorted bytewise. A bucket name may appear again on another page.
    public var names: [ByteBuffer]
    /// The start of the next page; nil after the last page.
    public var next: ListPosition?

    /// The maximum number of names in a page: the limit, plus the rest of one group of tokens.
    public static let countMax = ListRequest.limitMax + ListQuestion.entriesMax

    public init(names: [ByteBuffer], next: ListPosition?) {
        self.names = names
        self.next = next
    }
}

/// Which objects an owner must include in its answer.
public enum ListScope: Hashable, Sendable {
    /// All objects, including deleted ones.
    case held
    /// All live objects. An owner may omit a key because it was deleted. If only some owners report a key, the
    /// coordinator must therefore ask the others about it again. With a `count`, the owner examines only about that
    /// many objects.
    case living(count: Int? = nil)
    /// All objects in these groups of tokens, including deleted ones. The groups are in ascending order.
    case groups([ListPosition])
    /// No objects, but only the authors of the live ones. The range may include partitions that the receiver does not
    /// own, so it answers only if its ring has this hash.
    case authors(ring: UInt64)
}

/// The coordinator's request to an owner for one page of the objects in a range of tokens.
public struct ListQuestion: Hashable, Sendable {
    /// The maximum number of objects in one answer.
    public static let entriesMax = 4_096

    /// The group of tokens to begin with.
    public var from: ListPosition
    /// The highest token wanted.
    public var last: Token
    /// The bucket wanted; nil for all.
    public var bucket: ByteBuffer?
    /// What keys must begin with.
    public var prefix: ByteBuffer
    /// Which objects of the range to include.
    public var scope: ListScope

    public init(
        from: ListPosition, last: Token, bucket: ByteBuffer?, prefix: ByteBuffer, scope: ListScope = .held
    ) {
        self.from = from
        self.last = last
        self.bucket = bucket
        self.prefix = prefix
        self.scope = scope
    }
}

/// What an owner answers.
public enum ListAnswer: Hashable, Sendable {
    /// The matching objects in storage order, with records that omit values and metadata. `next` is the first group of
    /// tokens that was not scanned, or nil at the end of the range.
    case page([NamedRecord], next: ListPosition?)
    /// The answer for the scope `authors`: the union of the contexts of the matching live objects.
    case authors(VersionVector, next: ListPosition?)
    /// The owner is overloaded, or its replica is incomplete.
    case refused
}
