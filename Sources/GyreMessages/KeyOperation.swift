public import GyreBase
public import GyreCausality
public import NIOCore

/// A change to a counter or a collection, requested through HTTP, the command line or the Swift client.
///
/// It describes the change instead of the new value, so that the receiving node can check every expiry against the
/// cluster time.
public enum KeyOperation: Hashable, Sendable {
    /// Adds to a counter.
    case increment(by: Int64)
    /// Changes members of a set, a hash, a sorted set or a list.
    case change(CollectionChange)
}

/// Edits of one collection, which are applied in order, either all or none.
public struct CollectionChange: Hashable, Sendable {
    /// The maximum number of edits in one change.
    public static let editsMax = Collection.bytesMax / MemberEdit.overheadBytes

    /// The type that the key must have if it exists; nil accepts every type that the edits fit.
    public var kind: Collection.Kind?
    public var edits: [MemberEdit]
    /// If set, a removal from a set, a hash or a sorted set affects only members whose writes this causal context
    /// covers.
    public var seen: VersionVector?
    /// Whether the reply lists the members after the change.
    public var returnsMembers: Bool
    /// The change is refused if one of these fields of a hash is stored with the other type. Only the node's own HTTP
    /// listener sets them, so they have no encoding.
    public var typedFields: [TypedField] = []

    public init(
        kind: Collection.Kind? = nil, edits: [MemberEdit], seen: VersionVector? = nil, returnsMembers: Bool = false
    ) {
        self.kind = kind
        self.edits = edits
        self.seen = seen
        self.returnsMembers = returnsMembers
    }
}

/// A field of a hash that a Riak map uses either as a counter or as a register.
public struct TypedField: Hashable, Sendable {
    public let name: ByteBuffer
    public let isCounter: Bool

    public init(_ name: ByteBuffer, isCounter: Bool) {
        self.name = name
        self.isCounter = isCounter
    }
}

/// One step of a `CollectionChange`.
public enum MemberEdit: Hashable, Sendable {
    /// The fixed number of bytes that each edit counts against size limits, in addition to its name and value.
    public static let overheadBytes = 16

    /// Adds a member to a set.
    case add(ByteBuffer)
    /// Sets a field of a hash. `expiry` is in milliseconds since 1970, by the cluster's time.
    case put(field: ByteBuffer, value: ByteBuffer, expiry: UInt64? = nil)
    /// Adds to a field of a hash.
    case increment(field: ByteBuffer, by: Int64)
    /// Sets the score of a member of a sorted set.
    case score(member: ByteBuffer, Double)
    /// Adds an element at one end of a list.
    case push(ByteBuffer, isFront: Bool)
    /// Removes a member, a field, or all equal elements of a list.
    case remove(ByteBuffer)
    /// Removes the fields of a hash that begin with these bytes and existed before the change.
    case removeFields(prefix: ByteBuffer)

    /// The type of collection to which the edit applies; nil for any type.
    public var kind: Collection.Kind? {
        switch self {
        case .add: .set
        case .put, .increment, .removeFields: .hash
        case .score: .sorted
        case .push: .list
        case .remove: nil
        }
    }

    /// The size of the edit, as counted against limits.
    public var bytes: Int {
        switch self {
        case .put(let field, let value, _): Self.overheadBytes + field.readableBytes + value.readableBytes
        case .add(let name), .increment(let name, _), .score(let name, _), .push(let name, _), .remove(let name),
            .removeFields(let name):
            Self.overheadBytes + name.readableBytes
        }
    }
}

/// A `KeyOperation` with its key and the quorums of its read and its write.
///
/// Nodes do not detect duplicates of this request. A client may therefore retry it only after a reply which says that
/// nothing was changed.
public struct KeyOperationRequest: Hashable, Sendable {
    public var name: ObjectName
    public var operation: KeyOperation
    /// R.
    public var reads = QuorumSize.standard
    /// PR.
    public var primaryReads = QuorumSize.standard
    /// W.
    public var writes = QuorumSize.standard
    /// PW.
    public var primaryWrites = QuorumSize.standard
    /// Whether the key is locked from the read to the write. Without a lock, concurrent operations merge and no majority is needed.
    public var takesLock = false
    /// How much of the request's timeout the read may take; nil for all of it.
    public var readTimeoutMilliseconds: UInt32?

    /// An operation with the default quorums and without a lock.
    public init(_ operation: KeyOperation, on name: ObjectName) {
        self.name = name
        self.operation = operation
    }

    /// The approximate size of the request in bytes.
    public var bytes: Int {
        guard case .change(let change) = self.operation else { return 0 }
        return change.edits.reduce(0) { $0 + $1.bytes }
    }

    /// Whether the reply lists the members of the collection, in which case it can be as large as the collection.
    public var returnsMembers: Bool {
        if case .change(let change) = self.operation { change.returnsMembers } else { false }
    }

    /// The equivalent get and put, for permission checks and the audit log.
    public var parts: [ClientRequest] {
        let put = PutRequest(
            id: RequestID(client: 0, sequence: 0), name: self.name, seen: .overwrite, value: ByteBuffer())
        return [.get(GetRequest(name: self.name)), .put(put)]
    }
}

/// The reply to a `KeyOperationRequest` that did not end in a `Failure`.
public enum KeyOutcome: Hashable, Sendable {
    /// The increment is stored. `sum` is the number that was read, plus the increment.
    case incremented(sum: Int64)
    /// The change is stored, or had no effect. `members` is present if the request asked for it.
    case changed(context: VersionVector, members: MemberListing?)
    /// The read timed out, so nothing was written. This differs from `Failure.timeout`, after which the write may still
    /// take effect.
    case readTimedOut
}

/// The visible members of a collection at one moment.
public struct MemberListing: Hashable, Sendable {
    /// One member.
    public struct Member: Hashable, Sendable {
        /// The member or the field; empty for an element of a list.
        public let name: ByteBuffer
        /// The value of a field, a score, or an element of a list; empty in a set.
        public let value: ByteBuffer
        /// Whether it is a field of a hash that was incremented.
        public let isNumber: Bool

        public init(name: ByteBuffer, value: ByteBuffer, isNumber: Bool) {
            self.name = name
            self.value = value
            self.isNumber = isNumber
        }
    }

    /// The type of the collection.
    public let kind: Collection.Kind
    /// A list keeps its order. Other collections are sorted bytewise by name.
    public let members: [Member]

    public init(kind: Collection.Kind, members: [Member]) {
        self.kind = kind
        self.members = members
    }
}
