import GyreClient
import GyreMembership
import GyreMessages

/// The quorums and software versions of the benchmarked cluster.
struct BenchCluster: Sendable {
    let replicas: Int
    let reads: Int
    let writes: Int
    /// The software versions of the nodes, sorted. There are several during an upgrade.
    let versions: [String]

    /// - Throws: a usage error if `--r` or `--w` asks for more replicas than there are.
    init(_ status: NodeStatus, _ bucket: Bucket, _ settings: BenchSettings) throws(CommandFailure) {
        func count(_ size: QuorumSize, standard: Int) -> Int {
            switch size {
            case .standard, .matching: standard
            case .one: 1
            case .quorum: bucket.replicas / 2 + 1
            case .all: bucket.replicas
            case .count(let count): Int(count)
            }
        }
        // A bucket's PR and PW raise R and W.
        self.replicas = bucket.replicas
        self.reads = max(count(settings.reads, standard: bucket.reads), bucket.primaryReads)
        self.writes = max(count(settings.writes, standard: bucket.writes), bucket.primaryWrites)
        self.versions = Set(status.members.map(\.record).filter { $0.state != .removed }.map(\.softwareVersion))
            .sorted()
        guard max(self.reads, self.writes) <= self.replicas else {
            throw CommandFailure(
                .usage, "--r and --w must be between 1 and the number of replicas (N=\(self.replicas))")
        }
    }
}
