import GyreBase
import GyreMerkle
import GyreMessages
import GyreStorage
import NIOCore

/// What `Exchanges` needs from its node.
protocol ExchangeHost: NodeContext, ~Copyable {
    /// The number of operations that count toward `NodeOptions.inFlightMax`.
    var inFlight: Int { get }
    var lastTick: Instant { get }

    /// Sends a message to a node of any region.
    mutating func say(_ node: NodeID, _ message: PeerMessage)
    /// Reports the end of an exchange to the mechanism that began it.
    mutating func onExchangeOver(_ operation: ExchangeOperation, inSync: Bool, failure: ExchangeFailure?)

    // MARK: - Trees

    var forest: MerkleForest { get }

    func isTreeDamaged(_ partition: Int) -> Bool
    /// Whether the store may have lost records of the partition, or cannot read them.
    func hasGap(in partition: Int) -> Bool
    /// Schedules a Merkle leaf to be rebuilt from the store.
    mutating func suspect(_ leaf: LeafID)

    // MARK: - Records

    mutating func mergeRecords(_ records: some Swift.Collection<NamedRecord>, from source: MergeSource)
        -> MergeAdmission
    mutating func noteChange(_ change: RecordChange?, of name: ObjectName)
    mutating func beginHeal(_ name: ObjectName)
    mutating func usesBallots(in bucket: ByteBuffer) -> Bool
    /// Calls `Exchanges.respond` once the open transactions on these tokens have ended.
    mutating func answerAfterTransactions(_ question: Gate.Question, about tokens: ClosedRange<Token>)

    // MARK: - Ring changes and rebuilds

    /// Whether the pace of the ring change requires the next page to wait.
    var mustDelayTransfer: Bool { get }

    /// The owners of a partition before the ring change.
    func baseOwners(of partition: Int) -> ArraySlice<NodeID>
    /// Whether the rebuild or ring change given by `purpose` has yet to compare this partition with its first owner.
    func isFirstFetch(_ partition: Int, for purpose: ExchangePurpose) -> Bool
    mutating func chargeTransfer(keys: Int)
    mutating func visit(_ step: RingStep)

    // MARK: - Regions

    /// Whether the link to a region can queue the objects that differ in one more page of keys.
    func takesListing(for region: UInt64) -> Bool
    mutating func sendDiffering(_ names: [ObjectName], to region: UInt64)
}
