import ArgumentParser
import GyreClient

/// R and W of a command that reads a key before it writes it.
struct QuorumOptions: ParsableArguments {
    @Option(name: [.customLong("r"), .customLong("reads")], help: ArgumentHelp(Self.readsHelp, valueName: "count"))
    var r: ReplicaCountText?
    @Option(name: [.customLong("w"), .customLong("writes")], help: ArgumentHelp(Self.writesHelp, valueName: "count"))
    var w: ReplicaCountText?

    private static let readsHelp = """
        Read quorum (R), also for the read that precedes a write: a number, one, quorum or all. Default: a majority (the \
        commands incr and collection use the bucket's R instead). If you lower W below a majority, the read needs \
        only W replicas when no majority is reachable.
        """
    private static let writesHelp = """
        Write quorum (W), the number of replicas that must acknowledge the write: a number, one, quorum or all. \
        Default: the bucket's setting.
        """

    var reads: ReplicaCount { self.r?.count ?? .standard }
    var writes: ReplicaCount { self.w?.count ?? .standard }
    var both: WriteQuorums { WriteQuorums(reads: self.reads, writes: self.writes) }

    /// Tells the user when the read before a write has fallen back to W replicas.
    static func warn(ifReadBelowQuorum isBelow: Bool) {
        guard isBelow else { return }
        StandardStreams.writeError(
            "gyre: warning: the read that preceded this write did not reach a quorum, "
                + "so it may have missed newer values on other replicas")
    }
}
