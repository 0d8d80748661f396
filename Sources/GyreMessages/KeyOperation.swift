package import GyreBase
package import GyreCausality
package import NIOCore

/// A change to a counter or a collection, requested through HTTP, the command line or the Swift client.
///
/// It describes the change instead of the new value, so that the receiving node can check every expiry against the
/// cluster time.
package enum KeyOperation: Hashable, Sendable {
    /// Adds to a counter.
    case increment(by: Int64)
    /// Changes members of a set, a hash, a sorted set or a list.
    case change(CollectionChange)
}

/// Edits of one collection, which are applied in order, either all or none.
package struct CollectionChange: Hashable, Sendable {
    /// The maximum number of edits in one change.
    package static let editsMax = Collection.bytesMax / MemberEdit.overheadBytes

    /// The type that the key must have if it exists; nil accepts every type that the edits fit.
    package var kind: Collection.Kind?
    package var edits: [MemberEdit]
    /// If set, a removal from a set, a hash or a sorted set affects only members whose writes this causal context
    /// covers.
    package var seen: VersionVector?
    /// Whether the reply lists the members after the change.
    package var returnsMembers: Bool
    /// The change is refused if one of these fields of a hash is stored with the other type. Only the node's own HTTP
    /// listener sets them, so they have no encoding.
    package var typedFields: [TypedField] = []

    package init(
        kind: Collection.Kind? = nil, edits: [MemberEdit], seen: VersionVector? = nil, returnsMembers: Bool = false
    ) {
        self.kind = kind
        self.edits = edits
        self.seen = seen
        self.returnsMembers = returnsMembers
    }
}

/// A field of a hash that a Riak map uses either as a counter or as a register.
package struct TypedField: Hashable, Sendable {
    package let name: ByteBuffer
    package let isCounter: Bool

    package init(_ name: ByteBuffer, isCounter: Bool) {
        self.name = name
        self.isCounter = isCounter
    }
}

/// One step of a `CollectionChange`.
package enum MemberEdit: Hashable, Sendable {
    /// The fixed number of bytes that each edit counts against size limits, in addition to its name and value.
    package static let overheadBytes = 16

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
    package var kind: Collection.Kind? {
        switch self {
        case .add: .set
        case .put, .increment, .removeFields: .hash
        case .score: .sorted
        case .push: .list
        case .remove: nil
        }
    }

    /// The size of the edit, as counted against limits.
    package var bytes: Int {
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
package struct KeyOperationRequest: Hashable, Sendable {
    package var name: ObjectName
    package var operation: KeyOperation
    /// R.
    package var reads = QuorumSize.standard
    /// PR.
    package var primaryReads = QuorumSize.standard
    /// W.
    package var writes = QuorumSize.standard
    /// PW.
    package var primaryWrites = QuorumSize.standard
    /// Whether the key is locked from the read to the write. Without a lock, concurrent operations merge and no majority is needed.
    package var takesLock = false
    /// How much of the request's timeout the read may take; nil for all of it.
    package var readTimeoutMilliseconds: UInt32?

    /// An operation with the default quorums and without a lock.
    package init(_ operation: KeyOperation, on name: ObjectName) {
        self.name = name
        self.operation = operation
    }

    /// The approximate size of the request in bytes.
    package var bytes: Int {
        guard case .change(let change) = self.operation else { return 0 }
        return change.edits.reduce(0) { $0 + $1.bytes }
    }

    /// Whether the reply lists the members of the collection, in which case it can be as large as the collection.
    package var returnsMembers: Bool {
        if case .change(let change) = self.operation { change.returnsMembers } else { false }
    }

    /// The equivalent get and put, for permission checks and the audit log.
    package var parts: [ClientRequest] {
        let put = PutRequest(
            id: RequestID(client: 0, sequence: 0), name: self.name, seen: .overwrite, value: ByteBuffer())
        return [.get(GetRequest(name: self.name)), .put(put)]
    }
}

/// The reply to a `KeyOperationRequest` that did not end in a `Failure`.
package enum KeyOutcome: Hashable, Sendable {
    /// The increment is stored. `sum` is the number that was read, plus the increment.
    case incremented(sum: Int64)
    /// The change is stored, or had no effect. `members` is present if the request asked for it.
    case changed(context: VersionVector, members: MemberListing?)
    /// The read timed out, so nothing was written. This differs from `Failure.timeout`, after which the write may still
    /// take effect.
    case readTimedOut
}

/// The visible members of a collection at one moment.
package struct MemberListing: Hashable, Sendable {
    /// One member.
    package struct Member: Hashable, Sendable {
        /// The member or the field; empty for an element of a list.
        package let name: ByteBuffer
        /// The value of a field, a score, or an element of a list; empty in a set.
        package let value: ByteBuffer
        /// Whether it is a field of a hash that was incremented.
        package let isNumber: Bool

        package init(name: ByteBuffer, value: ByteBuffer, isNumber: Bool) {
            self.name = name
            self.value = value
            self.isNumber = isNumber
        }
    }

    /// The type of the collection.
    package let kind: Collection.Kind
    /// A list keeps its order. Other collections are sorted bytewise by name.
    package let members: [Member]

    package init(kind: Collection.Kind, members: [Member]) {
        self.kind = kind
        self.members = members
    }
}
