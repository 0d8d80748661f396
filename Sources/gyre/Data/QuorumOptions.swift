import ArgumentParser
import GyreClient

/// R and W of a command that reads a key before it writes it.
struct QuorumOptions: ParsableArguments {
    @Option(name: [.customLong("r"), .customLong("reads")], help: ArgumentHelp(Self.readsHelp, valueName: "count"))
    var r: ReplicaCountText?
    @Option(name: [.customLong("w"), .customLong("writes")], help: ArgumentHelp(Self.writesHelp, valueName: "count"))
    var w: ReplicaCountText?

    private static let readsHelp = """
        Read quorum (R) for the read that precedes the write: a number, one, quorum or all. Default: a majority for \
        put and delete, and the bucket's setting for incr and collection. If a majority is unreachable and W is lower \
        than a majority, the default R is lowered to W.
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
            "gyre: a read quorum was not reachable, so the key was read from only W replicas; "
                + "other replicas may have newer values")
    }
}
