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
    /// Sets N, R and W as the operator specified them. Nil selects the default.
    package mutating func set(replicas: Int?, reads: Int?, writes: Int?) {
        (self.areReplicasGiven, self.areReadsGiven, self.areWritesGiven) = (
            replicas != nil, reads != nil, writes != nil
        )
        self.replicas = replicas ?? self.replicas
        self.reads = reads ?? min(self.reads, max(1, self.replicas))
        self.writes = writes ?? min(self.writes, max(1, self.replicas))
    }

    /// Which of N, R and W the operator specified.
    var given: Quorum.Given {
        let all: [(Bool, Quorum.Given)] = [
            (self.areReplicasGiven, .replicas), (self.areReadsGiven, .reads), (self.areWritesGiven, .writes),
        ]
        return Quorum.Given(all.filter(\.0).map(\.1))
    }

    /// These options with the smallest N that their R and W allow, unless the operator specified N. The cluster's N is
    /// not known until the data directory is open.
    var withSufficientReplicas: ServerOptions {
        let largest = max(self.reads, self.writes)
        guard !self.areReplicasGiven, RingOptions.replicasRange.contains(largest) else { return self }
        var options = self
        options.replicas = max(self.replicas, largest)
        return options
    }

    /// Replaces the default N with the cluster's, unless the operator specified an R or W that exceeds it.
    fileprivate mutating func adopt(replicas found: UInt64) {
        guard let replicas = Int(exactly: found), RingOptions.replicasRange.contains(replicas),
            !self.areReadsGiven || self.reads <= replicas, !self.areWritesGiven || self.writes <= replicas
        else { return }
        (self.replicas, self.reads, self.writes) = (replicas, min(self.reads, replicas), min(self.writes, replicas))
    }
}

/// N and Q determine where every key is stored. With the wrong numbers, a node would miss existing keys and delete
/// replicas as surplus.
extension RingNumbers {
    /// The numbers for this start. If the stored ring specifies N, it overrides the option.
    init(_ options: ServerOptions, _ directory: DataDirectory) {
        self.init(
            replicas: UInt64(directory.ring?.replicas ?? options.replicas), partitions: UInt64(options.partitionCount))
    }

    /// N and Q as command-line flags.
    var flags: String { "--replicas \(self.replicas) --partitions \(self.partitions)" }

    /// Chooses N if the operator did not specify it. Throws if R or W exceeds both the cluster's N and the default.
    static func adopt(
        into options: inout ServerOptions, _ directory: DataDirectory, _ tls: ServerTLS?, on loop: any EventLoop
    ) async throws(ServerError) {
        guard !options.areReplicasGiven else { return }
        let found = await Self.replicasOfCluster(options, directory, tls, on: loop)
        if let found { options.adopt(replicas: found) }
        let largest = max(options.reads, options.writes)
        guard largest > options.replicas else { return }
        let remedy =
            found == nil
            ? "; no seed reported the N of an existing cluster, so start a seed first or set --replicas" : ""
        throw .invalidOption(
            "--reads (R) and --writes (W) must be between 1 and the number of replicas "
                + "(N = \(found ?? UInt64(options.replicas))), not \(largest)\(remedy)")
    }

    /// The N that a member has recorded, or else the N of the cluster that the seeds have formed.
    private static func replicasOfCluster(
        _ options: ServerOptions, _ directory: DataDirectory, _ tls: ServerTLS?, on loop: any EventLoop
    ) async -> UInt64? {
        let noted = directory.identity.numbers?.replicas
        if directory.hasPlacement, let recorded = noted ?? directory.ring?.replicas.map(UInt64.init) { return recorded }
        let reports = await StatusSurvey(cluster: options.cluster, clusterID: directory.identity.clusterID, tls: tls)
            .askBriefly(options.otherSeeds, on: loop)
        let formed = reports.first { $0.cluster == options.cluster && $0.ringEpoch > 0 }
        return formed.map { UInt64($0.replicas) } ?? (directory.identity.replaces == nil ? nil : noted)
    }

    /// Throws if N or Q differs from the recorded value. A single-node cluster may increase N, because it stores every
    /// key under any N.
    static func check(_ options: ServerOptions, against directory: DataDirectory) throws(ServerError) {
        let wanted = RingNumbers(options, directory)
        guard directory.hasPlacement, let noted = directory.identity.numbers, noted != wanted else { return }
        let mayGrow = options.areReplicasGiven && wanted.replicas > noted.replicas && directory.isAlone
        // The stored ring's N takes precedence, because a crash may have left an outdated N in `identity.json`.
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
    /// Whether the node has ever had a ring or a key. A node that every seed refused has neither, so it may be
    /// restarted with corrected numbers.
    var hasPlacement: Bool { self.engine.recovered.ring != nil || self.engine.recovered.holdsObjects }

    /// The stored ring, or nil if it is missing or unreadable.
    var ring: RingState? {
        guard let document = self.engine.recovered.ring else { return nil }
        var reader = ByteReader(document)
        return try? RingState(decoding: &reader)
    }

    /// Whether the disk shows that no other node is a member or an owner. False if those records are unreadable.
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
    /// Updates the N in `identity.json`, so that the node still knows N if its store is lost. If N has changed, this
    /// blocks to write one small file.
    func noteReplicas() {
        guard self.node.ringState.replicas != nil, let notes = self.notes else { return }
        let quorum = self.node.quorum
        guard quorum.replicas != notes.replicas else { return }
        self.notes?.replicas = quorum.replicas
        self.log.notice(
            "the number of replicas changed",
            metadata: ["n": "\(quorum.replicas)", "r": "\(quorum.reads)", "w": "\(quorum.writes)"])
        let numbers = RingNumbers(replicas: UInt64(quorum.replicas), partitions: UInt64(self.identity.partitionCount))
        do { try notes.identity { $0.numbers = numbers } } catch { self.end("\(error)") }
    }
}
