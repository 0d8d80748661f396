public import GyreBase
public import NIOCore

/// The state that a node reads from its disk at startup.
public struct RecoveredState: Sendable {
    /// Every dot this node ever issued has a counter below this one.
    public var counterFloor: UInt64
    /// The document `members`, if there is one.
    public var members: ByteBuffer?
    /// The document `buckets`, if there is one.
    public var buckets: ByteBuffer?
    /// The document `ring`, if there is one.
    public var ring: ByteBuffer?
    /// The totals of the stored hints, one for each target node.
    public var hints: [HintBacklog] = []
    /// The document `author`, if there is one.
    public var author: NodeID?
    /// Whether `author` was generated when the store was opened. No dot can then have been issued under it, so peers
    /// need not confirm that the disk is up to date.
    public var isAuthorUnused = false
    /// The document `presence`, if there is one.
    public var presence: ByteBuffer?
    /// The document `bucketLeaves`, if there is one that can be read.
    public var bucketLeaves: ByteBuffer?
    /// The document `usage`, if there is one that can be read.
    public var usage: ByteBuffer?
    /// The document `strictness`, if there is one.
    public var strictness: ByteBuffer?
    /// The document `access`, if there is one.
    public var access: ByteBuffer?
    /// The document `regions`, if there is one.
    public var regions: ByteBuffer?
    /// The document `missedWrites`, if there is one.
    public var missedWrites: ByteBuffer?
    /// The document `ballots`, if there is one.
    public var ballots: ByteBuffer?
    /// The document `logRuns`, if there is one.
    public var logRuns: ByteBuffer?
    /// The range of the change log that is on disk.
    public var changes = LogExtent()
    /// Whether the previous process may have sent writes to other nodes that this disk does not have.
    public var mayHaveForgotten = false
    /// Whether a repair has recorded that the store may lack some of its writes.
    public var hasLostWrites = false
    /// Whether authentication was on before the store lost writes, so that it must be on again.
    public var mustRequireLogin = false
    /// Whether the store has lost the ring of a cluster that has no other member to tell it.
    public var mustRestoreRing = false
    /// Whether the rebuild of a lost disk has finished (the document `refilled`).
    public var isRefilled = false
    /// Whether the index of tombstones and expiries (`Ending`) and the sorted indexes are complete. After a salvage, and
    /// in a store from an older program, ordered listings of all objects build them. The node then writes the document
    /// `endings`.
    public var hasEndings = true
    /// Whether there are objects or tombstones.
    public var holdsObjects = false
    public var trees = RecoveredTrees()
    /// The document `gaps`. It is empty if the store has lost nothing.
    public var gaps = GapDocument()
    /// The records that the salvages in `gaps` have removed.
    public var suspects: [SuspectRecord] = []
    /// The document `leases`, if there is one.
    public var leases: ByteBuffer?
    /// The document `scrub`, if there is one that can be read.
    public var scrub: ByteBuffer?
    /// The records of transactions, sorted by key.
    public var transactions: [(key: ByteBuffer, value: ByteBuffer)] = []

    /// Decodes the document `author`. Returns nil if it is malformed.
    public static func author(from body: ByteBuffer) -> NodeID? {
        guard body.readableBytes == 8, let value = body.getInteger(at: body.readerIndex, as: UInt64.self), value != 0
        else { return nil }
        return NodeID(rawValue: value)
    }

    /// The default arguments describe a new data directory.
    public init(
        counterFloor: UInt64 = 1, members: ByteBuffer? = nil, buckets: ByteBuffer? = nil, hints: [HintBacklog] = []
    ) {
        self.counterFloor = counterFloor
        self.members = members
        self.buckets = buckets
        self.hints = hints
    }
}
