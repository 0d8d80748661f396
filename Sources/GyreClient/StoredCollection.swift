package import GyreCausality
import GyreMessages
public import NIOCore

/// What a set, a hash, a sorted set, a list or a stream holds, as Redis clients make them too.
public struct StoredCollection: Hashable, Sendable {
    /// What it is; `rawValue` is the name that Redis has for it.
    public enum Kind: String, Sendable {
        case set, hash, list, stream
        case sortedSet = "zset"

        /// That of a stored collection.
        package init(_ kind: Collection.Kind) {
            self =
                switch kind {
                case .set: .set
                case .hash: .hash
                case .sorted: .sortedSet
                case .list: .list
                case .stream: .stream
                }
        }
    }

    /// One of them.
    public struct Member: Hashable, Sendable {
        /// The member of a set, the field of a hash; empty for an element of a list.
        public let name: ByteBuffer
        /// The value of a field, the score in a sorted set, an element of a list; empty in a set.
        public let value: ByteBuffer
    }

    /// What it is.
    public let kind: Kind
    /// In the order of the list, else of the names' bytes.
    public let all: [Member]

    /// The names of all, or the elements of a list, as text.
    public var texts: [String] { self.all.map { String(buffer: self.kind == .list ? $0.value : $0.name) } }
    /// The value of a field or the score of a member, as text.
    public subscript(_ name: String) -> String? {
        self.all.first { $0.name == ByteBuffer(string: name) }.map { String(buffer: $0.value) }
    }

    init(_ listing: MemberListing) {
        self.kind = Kind(listing.kind)
        self.all = listing.members.map { Member(name: $0.name, value: $0.value) }
    }
}

/// A change of one member of a set, a hash, a sorted set or a list.
public struct MemberChange: Hashable, Sendable {
    let edit: MemberEdit

    private init(_ edit: MemberEdit) { self.edit = edit }

    /// Adds a member to a set.
    public static func add(_ member: ByteBuffer) -> Self { Self(.add(member)) }
    /// Adds a member to a set.
    public static func add(_ member: String) -> Self { .add(ByteBuffer(string: member)) }
    /// Gives a field of a hash a value.
    public static func put(_ field: ByteBuffer, _ value: ByteBuffer) -> Self { Self(.put(field: field, value: value)) }
    /// Gives a field of a hash a value.
    public static func put(_ field: String, _ value: String) -> Self {
        .put(ByteBuffer(string: field), ByteBuffer(string: value))
    }
    /// Gives a member of a sorted set a score.
    public static func score(_ member: ByteBuffer, _ score: Double) -> Self { Self(.score(member: member, score)) }
    /// Gives a member of a sorted set a score.
    public static func score(_ member: String, _ score: Double) -> Self { .score(ByteBuffer(string: member), score) }
    /// Adds an element at the end of a list.
    public static func append(_ element: ByteBuffer) -> Self { Self(.push(element, isFront: false)) }
    /// Adds an element at the end of a list.
    public static func append(_ element: String) -> Self { .append(ByteBuffer(string: element)) }
    /// Adds an element at the front of a list.
    public static func prepend(_ element: ByteBuffer) -> Self { Self(.push(element, isFront: true)) }
    /// Adds an element at the front of a list.
    public static func prepend(_ element: String) -> Self { .prepend(ByteBuffer(string: element)) }
    /// Removes a member, a field, or all such elements of a list.
    public static func remove(_ name: ByteBuffer) -> Self { Self(.remove(name)) }
    /// Removes a member, a field, or all such elements of a list.
    public static func remove(_ name: String) -> Self { .remove(ByteBuffer(string: name)) }
}
