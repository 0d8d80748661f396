import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import GyreRing

/// Reads a backup's data from the nodes' live stores, because some members are too old to take a consistent cut. Each
/// partition is copied in the state that it has when it is read.
struct LiveSource: BackupSource {
    /// How long an owner may take for an answer before it counts as down.
    private static let requestTimeout = Duration.seconds(30)

    private let client: GyreClient
    private let ownersByPartition: [[NodeID]]

    init(_ client: GyreClient, _ report: StatusReport) throws(BackupError) {
        let view = ClusterView()
        view.learn(report)
        guard let ring = view.ring else { throw BackupError("the cluster has not formed yet; check 'gyre status'") }
        self.client = client
        self.ownersByPartition = (0..<Int(report.partitionCount)).map { Array(ring.owners(of: PartitionID(index: $0))) }
    }

    func owners(of partition: Int) -> [NodeID] { self.ownersByPartition[partition] }

    func ask(_ question: ExchangeQuestion, about partition: Int, at owner: NodeID) async throws(GyreError)
        -> ExchangeAnswer
    {
        try await self.client.compare(partition, question, at: owner, timeout: Self.requestTimeout)
    }

    /// Live stores do not expose their hints. The backup waits for hinted handoff instead.
    func forEachAddition(in partition: Int, _ take: ([NamedRecord]) async throws -> Void) async throws {}
}
