public import GyreBase
import GyreStorage

/// The state with which a node decides when its author ID, the ID in its dots, must change
/// (docs/internals/causality.md).
struct AuthorState {
    /// Whether the node has yet to decide if it keeps the author ID that it found on its disk.
    var isUndecided = false
    /// An unused author ID that is stored on disk in place of the current ID while `isUndecided` is true.
    var standby: NodeID?
    /// The author ID to which the node returns once all members have confirmed its disk.
    var suspended: SuspendedAuthor?
    /// The members that have confirmed the disk since this start, and the highest lease number that does so.
    var confirmers: Set<NodeID> = []
    var confirmableLease: UInt64 = 0
    /// Whether the region had links at this start. It loses them if another region finds its disks outdated.
    var wasLinked = false
    /// When the node stops waiting for other members to confirm that its disk is not an old copy.
    var decideAt = Instant.distantFuture
    /// The number of writes of a new author ID that the disk has not completed.
    var unsyncedCount = 0
    /// Whether the author ID or the lease number (`DotSource.ceiling`) has yet to be published to other members.
    var mustPublish = false
    /// The author ID before the last renewal.
    var previous: NodeID?
    /// The keys that were written since the replacement of a corrupt record last renewed the author ID.
    var written = WrittenKeys()
    /// Whether the write that is being admitted must not be delegated again.
    var isTakingBack = false
    /// The longest recently written causal context: its number of entries, its key's token, and when `gyre status`
    /// stops warning about it.
    var longContext = (entries: 0, name: ObjectName?.none, until: Instant.start)
    var leases = StoredLeases()
    private var random: SeededRandom

    init(seed: UInt64) { self.random = SeededRandom(seed: seed) }

    /// Returns a random ID for temporary use. An ID derived from stored data could repeat after the disk is restored.
    mutating func drawTemporary() -> NodeID { NodeID(rawValue: self.random.next() | 1) }

    mutating func draw(for node: NodeID) -> NodeID { node.author(drawn: self.random.next()) }
}

extension NodeID {
    /// The node that uses or has used this author ID, if exactly one of `nodes` matches.
    public func writer(among nodes: [NodeID]) -> NodeID? {
        if nodes.contains(self) { return self }
        let matches = Set(nodes.filter { $0.rawValue >> 32 == self.rawValue >> 32 })
        return matches.count == 1 ? matches.first : nil
    }
}
