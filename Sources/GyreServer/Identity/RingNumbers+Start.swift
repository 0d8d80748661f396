import GyreBase
import GyreLevelDB
import GyreMembership
import GyreMessages
import GyreNode
import GyreRing
import GyreStorage
import Logging
import NIOCore

extension ServerOptions {
    /// Takes N, R and W as somebody has said them; nil for the default.
    package mutating func set(replicas: Int?, reads: Int?, writes: Int?) {
        (self.areReplicasGiven, self.areReadsGiven, self.areWritesGiven) = (
            replicas != nil, reads != nil, writes != nil
        )
        self.replicas = replicas ?? self.replicas
        self.reads = reads ?? min(self.reads, max(1, self.replicas))
        self.writes = writes ?? min(self.writes, max(1, self.replicas))
    }

    /// Which of the three somebody has said.
    var given: Quorum.Given {
        let all: [(Bool, Quorum.Given)] = [
            (self.areReplicasGiven, .replicas), (self.areReadsGiven, .reads), (self.areWritesGiven, .writes),
        ]
        return Quorum.Given(all.filter(\.0).map(\.1))
    }

    /// Takes the N of a cluster in the place of the default, unless R or W were said that it cannot give.
    fileprivate mutating func adopt(replicas found: UInt64) {
        guard let replicas = Int(exactly: found), RingOptions.replicasRange.contains(replicas),
            !self.areReadsGiven || self.reads <= replicas, !self.areWritesGiven || self.writes <= replicas
        else { return }
        (self.replicas, self.reads, self.writes) = (replicas, min(self.reads, replicas), min(self.writes, replicas))
    }
}

/// N and Q decide where every key is looked for. Under other numbers nodes miss keys that are there, and delete replicas as surplus.
extension RingNumbers {
    /// Those that a start goes by: N is that of the ring, once that has one.
    init(_ options: ServerOptions, _ directory: DataDirectory) {
        self.init(
            replicas: UInt64(directory.ring?.replicas ?? options.replicas), partitions: UInt64(options.partitionCount))
    }

    /// Both, as they are typed.
    var flags: String { "--replicas \(self.replicas) --partitions \(self.partitions)" }

    /// Where nobody has said N, a member takes the one that it has noted, and a new node that of a cluster which its seeds have formed.
    static func adopt(
        into options: inout ServerOptions, _ directory: DataDirectory, _ tls: ServerTLS?, on loop: any EventLoop
    ) async {
        guard !options.areReplicasGiven else { return }
        let noted = directory.identity.numbers?.replicas
        if directory.hasPlacement {
            if let noted { options.adopt(replicas: noted) }
            return
        }
        let reports = await StatusQuestion(cluster: options.cluster, clusterID: directory.identity.clusterID, tls: tls)
            .askBriefly(options.otherSeeds, on: loop)
        let formed = reports.first { $0.cluster == options.cluster && $0.ringEpoch > 0 }
        if let found = formed.map({ UInt64($0.replicas) }) ?? (directory.identity.replaces == nil ? nil : noted) {
            options.adopt(replicas: found)
        }
    }

    /// Refuses a start with other numbers than those noted, except for a larger N in a cluster of one node, which has every key under any N.
    static func check(_ options: ServerOptions, against directory: DataDirectory) throws(ServerError) {
        let wanted = RingNumbers(options, directory)
        guard directory.hasPlacement, let noted = directory.identity.numbers, noted != wanted else { return }
        let mayGrow = options.areReplicasGiven && wanted.replicas > noted.replicas && directory.isAlone
        // The note may be behind the ring, after a crash.
        if wanted.partitions == noted.partitions, mayGrow || directory.ring?.replicas != nil { return }
        throw .refused(
            "the data directory \(options.dataDirectory) holds data for \(noted.flags), "
                + "but the node was started with \(wanted.flags). "
                + "Start it with \(noted.flags). "
                + (wanted.partitions == noted.partitions
                    ? "Then run 'gyre replicas \(wanted.replicas)' to change the number of replicas."
                    : "To change the number of partitions, move the data to a new cluster with 'gyre backup' and "
                        + "'gyre restore'.")
        )
    }
}

extension DataDirectory {
    /// Whether the node ever had a ring or a key. One that every seed has refused has neither, and may be started with better numbers.
    var hasPlacement: Bool { self.engine.recovered.ring != nil || self.engine.recovered.holdsObjects }

    /// The ring on the disk; nil where there is none that can be read.
    var ring: RingState? {
        guard let document = self.engine.recovered.ring else { return nil }
        var reader = ByteReader(document)
        return try? RingState(decoding: &reader)
    }

    /// Whether the disk shows that no other node is a member or an owner; what cannot be read shows nothing.
    fileprivate var isAlone: Bool {
        let (me, recovered) = (self.identity.node, self.engine.recovered)
        if let document = recovered.members {
            guard let members = MembersDocument.decoded(document),
                members.allSatisfy({ $0.node == me || $0.state == .removed })
            else { return false }
        }
        return recovered.ring == nil || self.ring?.participants.allSatisfy { $0 == me } ?? false
    }
}

extension NodeShell {
    /// Keeps the note of N beside the store true, for a start after the store was lost. Blocks for one small file when N has changed.
    func noteReplicas() {
        guard self.node.ringState.replicas != nil, let notes = self.notes else { return }
        let quorum = self.node.quorum
        guard quorum.replicas != notes.replicas else { return }
        self.notes?.replicas = quorum.replicas
        self.log.notice(
            "the number of replicas changed",
            metadata: ["n": "\(quorum.replicas)", "r": "\(quorum.reads)", "w": "\(quorum.writes)"])
        let numbers = RingNumbers(replicas: UInt64(quorum.replicas), partitions: UInt64(self.identity.partitionCount))
        do { try notes.numbers(numbers) } catch { self.end("\(error)") }
    }
}
