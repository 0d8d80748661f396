import GyreBase
import GyreLevelDB
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage

/// N and Q decide where every key is looked for. Under other numbers nodes miss keys that are there, and delete replicas as surplus.
extension RingNumbers {
    /// Those that a start asks for.
    init(_ options: ServerOptions) {
        self.init(replicas: UInt64(options.replicas), partitions: UInt64(options.partitionCount))
    }

    /// Both, as they are typed.
    var flags: String { "--replicas \(self.replicas) --partitions \(self.partitions)" }

    /// Refuses a start with other numbers than those noted, except for a larger N in a cluster of one node, which has every key under any N.
    static func check(_ options: ServerOptions, against directory: DataDirectory) throws(ServerError) {
        let wanted = RingNumbers(options)
        guard directory.hasPlacement, let noted = directory.identity.numbers, noted != wanted else { return }
        let mayGrow = wanted.partitions == noted.partitions && wanted.replicas > noted.replicas && directory.isAlone
        // There is no way back to the smaller N, so a flag that was forgotten must not do it.
        if mayGrow, options.areReplicasGiven { return }
        throw .refused(
            "the data directory \(options.dataDirectory) holds data for \(noted.flags), and this start has \(wanted.flags). "
                + (mayGrow
                    ? "Start with --replicas \(noted.replicas), or say --replicas \(wanted.replicas) to let this cluster of one node grow"
                    : "Start with \(noted.flags). Other numbers need a new cluster: gyre backup and gyre restore move the data")
        )
    }
}

extension DataDirectory {
    /// Whether the node ever had a ring or a key. One that every seed has refused has neither, and may be started with better numbers.
    var hasPlacement: Bool { self.engine.recovered.ring != nil || self.engine.recovered.holdsObjects }

    /// Whether the disk shows that no other node is a member or an owner; what cannot be read shows nothing.
    fileprivate var isAlone: Bool {
        let (me, recovered) = (self.identity.node, self.engine.recovered)
        if let document = recovered.members {
            guard let members = MembersDocument.decoded(document),
                members.allSatisfy({ $0.node == me || $0.state == .removed })
            else { return false }
        }
        guard let document = recovered.ring else { return true }
        var reader = ByteReader(document)
        return (try? RingState(decoding: &reader))?.participants.allSatisfy { $0 == me } ?? false
    }
}
