import GyreBase
import GyreClient
import GyreMessages

/// The replicas that a backup copies from: the nodes' views (snapshots) at a consistent cut.
protocol BackupSource: Sendable {
    /// The owners of a partition, including those that are down.
    func owners(of partition: Int) -> [NodeID]

    /// Asks one owner about its replica of a partition. An owner that fails counts as down.
    func ask(_ question: ExchangeQuestion, about partition: Int, at owner: NodeID) async throws(GyreError)
        -> ExchangeAnswer

    /// Passes `take` the records of a partition that may be missing from every owner's replica: hints, and the prepared
    /// records of committed transactions. Each key is passed once, as a whole record. These records must be merged
    /// after the owners' records.
    func forEachAddition(in partition: Int, _ take: ([NamedRecord]) async throws -> Void) async throws
}
