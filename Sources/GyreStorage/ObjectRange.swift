public import GyreBase
import GyreCausality
public import NIOCore

/// A request to list the objects in some token ranges, starting after a name and up to a limit.
public struct ObjectRange: Sendable {
    /// The token ranges, which must ascend and not overlap.
    public var runs: [ClosedRange<Token>]
    /// If set, only objects after this name in storage order are listed.
    public var after: ObjectName?
    /// The maximum number of entries.
    public var countMax = 256
    /// The page ends after this many bytes of names and records. The first entry always fits.
    public var bytesMax = 1 << 20
    /// The page also ends once records of this total size were read, even if it does not contain them.
    public var readBytesMax = Int.max
    /// Whether the listing is ordered with the writes. It then sees all earlier writes and no later ones.
    public var isOrdered = false
    /// How much of each record to return in addition to its digest.
    public var shape = ListShape.digests

    /// Omits objects whose only version has expired by this time. A scan over many such objects may return an empty
    /// page.
    public var overBefore: WallTime?

    /// All objects whose token is in `first...last`.
    public init(first: Token, last: Token) { self.init([first...last]) }

    /// All objects whose token is in one of `runs`, which must not be empty.
    public init(_ runs: [ClosedRange<Token>]) { self.runs = runs }
}

/// How much of each record a listing carries.
public enum ListShape: Sendable {
    /// Nothing but the digest.
    case digests
    /// The record without values and client metadata. This is enough to merge it and to see whether the object is live.
    case heads
    /// Like `heads`, but the engine need not read a large value in order to verify the record's digest. Such a head must
    /// never be stored or used as the context of a write.
    case unverifiedHeads
    /// Like `heads`, but a short record is returned whole, which avoids decoding it.
    case brief
    /// The whole record.
    case records

    /// Whether a listing of this shape is for a client, and needs no journal entries.
    public var isOfHeads: Bool { self == .heads || self == .unverifiedHeads }
}

/// One object of a listing.
public struct ListedObject: Sendable {
    public let name: ObjectName
    /// Its digest; nil when its record is corrupt.
    public let digest: RecordDigest?
    /// The part of the encoded record that the `ListShape` selects. Empty for `digests`.
    public let record: ByteBuffer
    /// Whether one of its versions has an expiry.
    public let hasExpiry: Bool
    /// Whether the object has a version, even an expired one. A corrupt record counts as live.
    public let isLive: Bool
    /// The record's contribution to bucket statistics. Set only in a listing of `digests`.
    public private(set) var footprint = Footprint()

    public init(
        name: ObjectName, digest: RecordDigest?, record: ByteBuffer = ByteBuffer(), hasExpiry: Bool = false,
        isLive: Bool = true
    ) {
        self.name = name
        self.digest = digest
        self.record = record
        self.hasExpiry = hasExpiry
        self.isLive = isLive
    }

    /// The listing entry for `stored`. Nil if the record is absent or has expired by `moment`.
    public init?(_ name: ObjectName, _ stored: StoredRecord, _ shape: ListShape, overBefore moment: WallTime? = nil) {
        switch stored {
        case .absent: return nil
        case .present(let record) where moment.map(record.isOver) ?? false: return nil
        case .corrupt: self.init(name: name, digest: nil)
        case .present(let record):
            var body = ByteBuffer()
            switch shape {
            case .digests: break
            case .records: body = record.body
            case .brief where record.body.readableBytes <= 256: body = record.body
            case .heads, .unverifiedHeads, .brief:
                guard let siblings = try? Siblings(encoded: record.body) else {
                    self.init(name: name, digest: nil)
                    return
                }
                body = siblings.heads().encoded
            }
            self.init(
                name: name, digest: record.digest, record: body, hasExpiry: record.hasExpiry,
                isLive: record.isLive)
            if shape == .digests { self.footprint = Footprint(record) }
        }
    }

    /// The size of the name and the record, which counts toward a page's `bytesMax`.
    public var bytes: Int { self.name.bucket.readableBytes + self.name.key.readableBytes + self.record.readableBytes }
}

/// A part of a listing, in storage order.
public struct ObjectPage: Sendable {
    /// The objects.
    public var entries: [ListedObject] = []
    /// The first object of the next page, or nil if this is the last page.
    public var next: ObjectName?
    /// The position of `next` in the expiry index (`Ending`). For `EndingRange.passed`, it may lie beyond the range.
    public var nextEnding: EndingPlace?
    /// Whether this is the last page.
    public var isComplete: Bool { self.next == nil }

    /// An empty page.
    public init() {}

    /// A listing examines at most this many objects for each entry that it may return.
    private static let lookedFactor = 16

    /// Fills a page from `records`, which must be in storage order, up to the limits.
    public init(
        _ records: some Sequence<(ObjectName, StoredRecord)>, _ countMax: Int, _ bytesMax: Int, _ shape: ListShape,
        overBefore moment: WallTime? = nil, readBytesMax: Int = .max
    ) {
        var bytes = 0
        var readBytes = 0
        for (looked, (name, stored)) in records.enumerated() {
            guard let entry = ListedObject(name, stored, shape, overBefore: moment) else {
                if Self.mayLook(looked, countMax) { continue }
                self.next = name
                return
            }
            guard self.hasRoom(bytes, countMax, bytesMax), readBytes < readBytesMax else {
                self.next = name
                return
            }
            if case .present(let record) = stored { readBytes += record.body.readableBytes }
            bytes += entry.bytes
            self.entries.append(entry)
        }
    }

    /// Whether a listing that has examined `looked` objects may examine another.
    public static func mayLook(_ looked: Int, _ countMax: Int) -> Bool { looked / Self.lookedFactor < countMax }

    /// Whether another entry fits in a page that has `bytes` bytes. The first entry always fits.
    public func hasRoom(_ bytes: Int, _ countMax: Int, _ bytesMax: Int) -> Bool {
        self.entries.isEmpty || (self.entries.count < countMax && bytes < bytesMax)
    }
}

/// The effect of a write on an object's record, for code that maintains totals over records.
public struct RecordChange: Hashable, Sendable {
    /// The record before the write.
    public enum Before: Hashable, Sendable {
        case absent
        /// A record with this digest.
        case record(RecordDigest)
        /// A corrupt record, whose digest is unknown.
        case unreadable
    }

    /// Whether the write created or deleted the key. A record without versions is a deleted key.
    public enum Existence: Hashable, Sendable {
        /// The key was neither created nor deleted.
        case same
        /// The key is now live, and was absent, deleted or corrupt before.
        case begun
        /// The key was deleted.
        case ended
    }

    /// The effect of the write on the versions.
    public enum Effect: Hashable, Sendable {
        /// The versions may have changed.
        case write
        /// Only the ballot has changed.
        case ballotOnly
        /// A higher ballot has dropped a version without adding a new version.
        case rollback
    }

    public let effect: Effect
    public let before: Before
    public let existence: Existence
    /// The digest of the new record.
    public let after: RecordDigest
    /// The footprints of the old and the new record.
    public var footprints: (old: Footprint, new: Footprint) { (self.old, self.new) }
    /// The new record's additional entry in the endings index. See `Ending(ofFieldsIn:)`.
    public private(set) var fieldsEnding: Ending?
    private let old: Footprint
    private let new: Footprint

    /// Describes the replacement of `stored` by `after`.
    public init(_ stored: StoredRecord, after: ObjectRecord, effect: Effect = .write) {
        var before = Before.absent
        var old = Footprint()
        switch stored {
        case .absent: break
        case .corrupt: before = .unreadable
        case .present(let record):
            before = .record(record.digest)
            old = Footprint(record)
        }
        self.init(before: before, after: after.digest, old: old, new: Footprint(after), effect: effect)
        self.fieldsEnding = Ending(ofFieldsIn: after)
    }

    init(before: Before, after: RecordDigest, old: Footprint, new: Footprint, effect: Effect = .write) {
        self.effect = effect
        self.before = before
        self.after = after
        self.old = old
        self.new = new
        self.existence = new.isLive == old.isLive ? .same : new.isLive ? .begun : .ended
    }
}
