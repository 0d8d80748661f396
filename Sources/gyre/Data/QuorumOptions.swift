import ArgumentParser
import GyreClient

/// R and W of a command that reads a key before it writes it.
struct QuorumOptions: ParsableArguments {
    @Option(
        help:
            "R of the read before the write. Without it, W replicas are read if W is below a quorum and none can be reached."
    )
    var r: ReplicaCountText?
    @Option(help: "W: a number, one, quorum or all.") var w: ReplicaCountText?

    var reads: ReplicaCount { self.r?.count ?? .standard }
    var writes: ReplicaCount { self.w?.count ?? .standard }
    var both: WriteQuorums { WriteQuorums(reads: self.reads, writes: self.writes) }

    /// Tells the user when the read before a write has fallen back to W replicas.
    static func warn(ifReadBelowQuorum isBelow: Bool) {
        guard isBelow else { return }
        StandardStreams.writeError(
            "gyre: no quorum could be reached, so the key was read from W replicas only; other replicas may hold newer values"
        )
    }
}
