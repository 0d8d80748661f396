public import GyreBase
public import NIOCore

/// An object and the digest of its record.
public struct NamedDigest: Hashable, Sendable {
    public let name: ObjectName
    /// The digest of its canonical record.
    public let digest: UInt64

    public init(name: ObjectName, digest: UInt64) {
        self.name = name
        self.digest = digest
    }
}

/// An object and its record.
public struct NamedRecord: Hashable, Sendable {
    public let name: ObjectName
    /// The canonical record; empty if it is missing or unreadable.
    public let record: ByteBuffer

    public init(name: ObjectName, record: ByteBuffer) {
        self.name = name
        self.record = record
    }

    /// The size of the name and the record in bytes, as counted against limits.
    public var bytes: Int { self.name.bucket.readableBytes + self.name.key.readableBytes + self.record.readableBytes }
}

/// What the initiator of an exchange asks another owner of a partition (anti-entropy, Dynamo §4.7).
public enum ExchangeQuestion: Hashable, Sendable {
    /// The maximum number of objects in one question or answer.
    public static let objectsMax = 512

    /// Asks whether the receiver's Merkle tree has this root hash.
    case root(UInt64)
    /// Like `root`, but the receiver first waits for its current locks and operations on strict keys to end.
    case gatedRoot(UInt64)
    /// Requests the leaves below the inner nodes whose bits are set in `mask`.
    case leaves(mask: UInt32)
    /// Requests the next page of names and digests with tokens in `first...last`, in storage order, starting after
    /// `after`.
    case keys(first: Token, last: Token, after: ObjectName?)
    /// Requests the records of these objects.
    case records([ObjectName])
    /// Asks the receiver to merge these records and to answer when they are durable.
    case merge([NamedRecord])
    /// Asks the receiver to recompute this Merkle leaf, because both nodes have the same objects in it but different
    /// hashes. Not answered.
    case suspect(leaf: UInt16)
    /// Like `keys`, but requests whole records, because the sender has almost nothing in the range.
    case objects(first: Token, last: Token, after: ObjectName?)
}

/// What the other owner answers.
public enum ExchangeAnswer: Hashable, Sendable {
    /// The roots are equal.
    case same
    /// The roots differ. The payload has the hashes of the 32 inner nodes.
    case inners([UInt64])
    /// The tree is not built yet.
    case notReady
    /// The 32 leaves of each requested inner node, in order.
    case leaves([UInt64])
    /// A page of names and digests, and whether it is the last page of the range.
    case keys([NamedDigest], isComplete: Bool)
    /// The records in the requested order. The list is truncated if it would be too large.
    case records([NamedRecord])
    /// All records are durable. `count` is the number that changed the stored data.
    case merged(count: UInt32)
    /// As `merged`, but some of the records could not be merged and are not on the disk.
    case mergedInPart(count: UInt32)
    /// A limit was reached; try later.
    case overloaded
    /// A page of records, and whether it is the last page of the range.
    case objects([NamedRecord], isComplete: Bool)
}

/// The options of `gyre repair`.
public struct RepairRequest: Codable, Hashable, Sendable {
    /// The ID of the repair, chosen at random by the client that starts it.
    public var id: UInt64
    /// Limits the repair to this partition.
    public var partition: UInt32?
    /// Only objects of this bucket are repaired.
    public var bucket: ByteBuffer?
    /// Limits the repair to comparisons that involve this node.
    public var node: NodeID?
    /// Compare and count, but change nothing.
    public var isDry: Bool

    /// A repair of everything.
    public init(
        id: UInt64, partition: UInt32? = nil, bucket: ByteBuffer? = nil, node: NodeID? = nil, isDry: Bool = false
    ) {
        self.id = id
        self.partition = partition
        self.bucket = bucket
        self.node = node
        self.isDry = isDry
    }
}

/// The progress of one node's part of a repair, or of all parts together.
public struct RepairCounts: Codable, Hashable, Sendable {
    /// The number of planned comparisons. Each covers one partition on two owners.
    public var planned: UInt64 = 0
    /// The number of completed comparisons.
    public var compared: UInt64 = 0
    /// The number of completed comparisons that found no difference.
    public var inSync: UInt64 = 0
    /// Comparisons that could not be done, because an owner could not be reached or failed.
    public var failed: UInt64 = 0
    /// Objects that differed.
    public var keysDiffering: UInt64 = 0
    /// The number of objects that were repaired.
    public var keysRepaired: UInt64 = 0
    /// The number of bytes that the repair has sent in both directions.
    public var bytesSent: UInt64 = 0
    /// The sum of the Merkle roots of all partitions before the repair. Equal sums on two nodes mean equal data.
    public var rootsBefore: UInt64 = 0
    /// The current sum of the Merkle roots of all partitions.
    public var rootsAfter: UInt64 = 0

    public init() {}

    /// Whether nothing is left to do.
    public var isOver: Bool { self.compared + self.failed >= self.planned }

    /// Adds another node's part.
    public mutating func add(_ other: RepairCounts) {
        self.planned &+= other.planned
        self.compared &+= other.compared
        self.inSync &+= other.inSync
        self.failed &+= other.failed
        self.add(differing: other.keysDiffering, repaired: other.keysRepaired, bytes: other.bytesSent)
        self.rootsBefore &+= other.rootsBefore
        self.rootsAfter &+= other.rootsAfter
    }

    /// Adds to the counts of keys and bytes, without changing the counts of comparisons.
    public mutating func add(differing: UInt64, repaired: UInt64, bytes: UInt64) {
        self.keysDiffering &+= differing
        self.keysRepaired &+= repaired
        self.bytesSent &+= bytes
    }
}

/// What nodes tell each other about a repair.
public enum RepairMessage: Hashable, Sendable {
    /// Asks the receiver to run its part of the repair. It sends `counts` periodically and when it finishes.
    case start(RepairRequest)
    /// The progress of the sender's part.
    case counts(id: UInt64, RepairCounts, isOver: Bool)
    /// Cancels the repair.
    case cancel(id: UInt64)
    /// Reports that `owner` has missed a write that no hint covers, in a partition that the sender does not own. The
    /// receiver must compare the partition with `owner`. Not answered.
    case missed(owner: NodeID, partition: UInt32)
    /// Asks which leaves of one partition the receiver cannot vouch for, once its operations on these tokens have
    /// ended. The message is a marker: it arrives after everything that the sender has sent before.
    case askGaps(tag: UInt64, first: Token, last: Token)
    /// The answer to `askGaps`, with one bit for each leaf. It has no words if the operations did not end in time.
    case gaps(tag: UInt64, words: [UInt64])
    /// The receiver's lease number, as the sender has stored it. Not answered.
    case storedLease(UInt64)
    /// The receiver's lease number, from a sender that cannot have forgotten a higher one. Not answered.
    case finalLease(UInt64)
    /// The lease numbers that the sender has stored for members that it has not heard of since its start. Not answered.
    case memberLeases([NodeID: UInt64])
    /// The nodes for which the sender has a lasting backlog of writes. It replaces the previous list. Not answered.
    case backlogs([NodeID])

    /// The maximum number of nodes in `backlogs` and `memberLeases`.
    public static let nodesMax = 4_096

    /// The number of words in `gaps`, unless it has none.
    public static let gapWords = 16
}

/// What one node knows about one object, for `gyre explain`.
public struct Inspection: Codable, Hashable, Sendable {
    /// The canonical record without its values; empty when there is none.
    public var heads: ByteBuffer
    /// The digest of the record; zero when there is none.
    public var digest: UInt64
    /// The bytes of the record.
    public var bytes: UInt64
    /// Whether the record cannot be read.
    public var isCorrupt: Bool
    /// The owners for which this node stores hints about the object.
    public var hintsFor: [NodeID]
    /// The hash of the Merkle leaf that contains the object; nil if the tree is not built.
    public var leaf: UInt64?

    public init() {
        self.heads = ByteBuffer()
        self.digest = 0
        self.bytes = 0
        self.isCorrupt = false
        self.hintsFor = []
        self.leaf = nil
    }
}

/// The response to `explain`: the state of an object on every node that is involved with it.
public struct ExplainReport: Codable, Hashable, Sendable {
    /// The state of the object on one node.
    public struct Entry: Codable, Hashable, Sendable {
        public let node: NodeID
        /// The node's index among the owners, from 0; nil for a node that only stores hints.
        public let place: UInt8?
        /// The node's answer; nil if it did not answer.
        public let inspection: Inspection?

        public init(node: NodeID, place: UInt8?, inspection: Inspection?) {
            self.node = node
            self.place = place
            self.inspection = inspection
        }
    }

    /// The key's token.
    public var token: Token
    public var partition: UInt32
    /// The key's leaf in the Merkle tree of its partition.
    public var leaf: UInt16
    /// Owners in order of preference, then nodes that keep hints.
    public var entries: [Entry]
    /// The nodes that a read with the default R would query, in order.
    public var readers: [NodeID]

    public init(token: Token, partition: UInt32, leaf: UInt16, entries: [Entry], readers: [NodeID]) {
        self.token = token
        self.partition = partition
        self.leaf = leaf
        self.entries = entries
        self.readers = readers
    }
}
