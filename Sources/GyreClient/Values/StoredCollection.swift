package import GyreCausality
import GyreMessages
public import NIOCore

/// The contents of a set, hash, sorted set, list or stream. These are the same collections that Redis clients use.
public struct StoredCollection: Hashable, Sendable {
    /// The type of a collection. `rawValue` is the name that Redis uses for it.
    public enum Kind: String, Sendable {
        case set, hash, list, stream
        case sortedSet = "zset"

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

    /// One member of a collection.
    public struct Member: Hashable, Sendable {
        /// The member of a set or sorted set, or the field name in a hash. It is empty for a list.
        public let name: ByteBuffer
        /// The value of a hash field, the score in a sorted set, or the element of a list. It is empty for a set.
        public let value: ByteBuffer
    }

    /// The type of this collection.
    public let kind: Kind
    /// All members. A list keeps its order, and other collections are sorted bytewise by name.
    public let all: [Member]

    /// The member names, or the elements of a list, as strings.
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
    /// Sets a field of a hash.
    public static func put(_ field: ByteBuffer, _ value: ByteBuffer) -> Self { Self(.put(field: field, value: value)) }
    /// Sets a field of a hash.
    public static func put(_ field: String, _ value: String) -> Self {
        .put(ByteBuffer(string: field), ByteBuffer(string: value))
    }
    /// Sets the score of a member of a sorted set.
    public static func score(_ member: ByteBuffer, _ score: Double) -> Self { Self(.score(member: member, score)) }
    /// Sets the score of a member of a sorted set.
    public static func score(_ member: String, _ score: Double) -> Self { .score(ByteBuffer(string: member), score) }
    /// Adds an element at the end of a list.
    public static func append(_ element: ByteBuffer) -> Self { Self(.push(element, isFront: false)) }
    /// Adds an element at the end of a list.
    public static func append(_ element: String) -> Self { .append(ByteBuffer(string: element)) }
    /// Adds an element at the front of a list.
    public static func prepend(_ element: ByteBuffer) -> Self { Self(.push(element, isFront: true)) }
    /// Adds an element at the front of a list.
    public static func prepend(_ element: String) -> Self { .prepend(ByteBuffer(string: element)) }
    /// Removes a member or a hash field. In a list, removes all elements equal to `name`.
    public static func remove(_ name: ByteBuffer) -> Self { Self(.remove(name)) }
    /// Removes a member or a hash field. In a list, removes all elements equal to `name`.
    public static func remove(_ name: String) -> Self { .remove(ByteBuffer(string: name)) }
}
