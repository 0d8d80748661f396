package import GyreBase
package import GyreInquiries
package import GyreMembership
package import GyreMessages
package import GyreNode
import GyreRing
import GyreTLS
import NIOCore

/// The version of Gyre that this process runs; peers see it in its member record.
package let gyreVersion = "0.23.1"

/// When a write counts as durable on this node.
package enum DurabilityOption: String, Sendable, CaseIterable {
    /// Synced to disk before it is acknowledged.
    case always
    /// Written, and synced a little later: a power cut may take what was acknowledged.
    case interval
    /// Written, and synced when the system likes.
    case none
}

/// Everything an operator says about a node before it starts.
package struct ServerOptions: Sendable {
    /// What people call the node.
    package var name: String
    /// The directory that belongs to this node alone.
    package var dataDirectory: String
    /// Where it listens; port 0 takes a free port.
    package var listen = PeerAddress(host: "127.0.0.1", port: 7400)
    /// Where peers and clients reach it, when that is not where it listens.
    package var advertise: PeerAddress?
    /// Where Redis clients are served; nil for nowhere, port 0 for a free port.
    package var resp: PeerAddress?
    /// Where Sentinel clients are sent to reach it, when that is not `resp`; port 0 for the port of `resp`.
    package var respAdvertise: PeerAddress?
    /// Whether the node answers Redis Cluster clients.
    package var isRespCluster = false
    /// How connections are encrypted; nil for not at all.
    package var tls: TLSSettings?
    /// What this node asks of everybody at least, whatever the cluster has agreed on.
    package var leastAccess = AccessMode.off
    /// The most bytes that clients make this node keep; nil for a share of what the process may use.
    package var memoryMax: Int?
    /// The most bytes of the store's caches; nil lets them follow `memoryMax`.
    package var cacheMax: Int?
    var cacheBytes: Int {
        self.cacheMax
            ?? SystemMemory.defaultCacheBytes(
                memoryBytes: self.memoryMax ?? SystemMemory.share, limit: SystemMemory.most)
    }
    /// Threads that read, write and encrypt for Redis clients; nil for as many as suit the machine.
    package var socketThreads: Int?
    /// More than that would wait for the node's own thread.
    package static let socketThreadsMax = 32
    /// Whether a write goes to the other owners during the own sync.
    package var sendsEarly = false
    /// Whether Redis clients may run scripts.
    package var runsScripts = true
    /// Where else the process serves clients of the node.
    package var otherListeners: [PeerAddress] = []
    /// The audit log; nil for none.
    package var audit: AuditSettings?
    /// Addresses to find the cluster by.
    package var seeds: [PeerAddress] = []
    /// The addresses of the seeds whose names resolved to several nodes at the start.
    var resolvedSeeds: [PeerAddress: [PeerAddress]] = [:]
    /// The cluster's name; nodes of different names refuse each other.
    package var cluster = "gyre"
    /// The region; empty for that of the other members, if they have one.
    package var region = ""
    /// Where other regions reach it, when that is not where its peers do.
    package var regionAdvertise: PeerAddress?
    /// False for a copy of a region, which must never connect to the regions that its original is linked with.
    package var hasRegionLinks = true
    /// The most bytes of the change log.
    package var changeLogBytes = Int(RegionOptions().logBytesMax)
    /// The failure domain.
    package var zone = ""
    /// The share of the ring, relative to the others.
    package var weight = 1
    /// Q, a power of two.
    package var partitionCount = 1_024
    /// N.
    package var replicas = 3
    /// Whether somebody has said N, and it is not just the default.
    package var areReplicasGiven = true
    /// R.
    package var reads = 2
    /// W.
    package var writes = 2
    /// Whether somebody has said R and W. If not, they are more than half of N once that has been changed.
    package var areReadsGiven = true
    /// See `areReadsGiven`.
    package var areWritesGiven = true
    /// When a write counts as durable.
    package var durability = DurabilityOption.always
    /// About how often each partition is compared with each other owner; nil for none but those that a
    /// change of the ring or an operator wants.
    package var antiEntropyInterval: TimeSpan? = .seconds(600)
    /// From this long on a request is worth a line in the log; nil for never.
    package var slowThreshold: TimeSpan? = .milliseconds(500)
    /// How long one pass of reading everything through takes.
    package var scrubPeriod = TimeSpan.seconds(24 * 3_600)
    /// Whether the node keeps its cluster from adopting a newer format.
    package var holdsFormat = false
    /// How fast repairs, transfers and hints go, in percent of what is usual.
    package var pace = 100
    /// How long after their time expired values are taken from the disk.
    package var expiryDelay = TimeSpan.seconds(120)
    /// The shortest such delay: clocks may differ by a tenth of it.
    private static let expiryDelayLeast = TimeSpan.seconds(10)
    /// Hints kept for other nodes, in bytes, at most.
    package var hintBytesMax: UInt64 = 1 << 30
    /// Whether a healthy node stands in for an owner that cannot be reached.
    package var isSloppy = true
    /// Whether Redis databases default to `sloppy=off` until the cluster has stored a choice; nil if the option is not set.
    package var isRedisStrict: Bool?
    /// The longest time that a node may have been away from a cluster that went on without it; nil for any.
    package var awayMax: TimeSpan? = .seconds(30 * 24 * 3_600)
    /// A node that starts with an empty disk takes the place of a dead one that has its name, once that has been dead for so long; nil
    /// for never.
    package var replaceAfter: TimeSpan? = .seconds(600)
    /// Whether it waits for an operator before it takes a share of the ring of a cluster that is there.
    package var isHeld = false
    /// What this program reads.
    package var format = FormatVersion.newest
    /// Requests that the node works on at the same time; more are refused.
    package var inFlightMax = 16_384
    /// Largest value a client may put, in bytes.
    package var valueBytesMax = 32 << 20
    /// Where each setting was found, by its name; those that are not here have their defaults.
    package var origins: [String: SettingOrigin] = [:]
    /// The settings of what runs beside the node, by name and as text: only to be shown.
    package var otherSettings: [String: String] = [:]

    /// Defaults for a node of that name in that directory.
    package init(name: String, dataDirectory: String) {
        self.name = name
        self.dataDirectory = dataDirectory
    }

    /// Where Redis clients reach the node; nil where it serves none.
    var advertisedResp: PeerAddress? {
        guard let resp = self.resp else { return nil }
        if let given = self.respAdvertise {
            return given.port == 0 ? PeerAddress(host: given.host, port: resp.port) : given
        }
        guard ["0.0.0.0", "::", self.listen.host].contains(resp.host) else { return resp }
        return PeerAddress(host: (self.advertise ?? self.listen).host, port: resp.port)
    }

    /// Reads a pace as people write it, `50%` or `50`; `validate` looks at its range.
    package static func pace(in text: String) throws(ServerError) -> Int {
        guard let percent = Int(text.hasSuffix("%") ? String(text.dropLast()) : text) else {
            throw .invalidOption("pace must be a whole percentage such as 50%, not '\(text)'")
        }
        return percent
    }

    /// Refuses a pace that there is not.
    static func check(pace: Int) throws(ServerError) {
        let range = NodeOptions.paces
        guard !range.contains(pace) else { return }
        throw .invalidOption("pace must be between \(range.lowerBound)% and \(range.upperBound)%, not \(pace)%")
    }

    /// Refuses what no node can be started with, naming the setting, its value and what would do.
    package func validate() throws(ServerError) {
        guard MemberRecord.isName(self.name) else {
            throw .invalidOption(
                "invalid node name '\(self.name)': use 1 to \(MemberRecord.nameBytesMax) letters, digits, dots, "
                    + "underscores or hyphens"
            )
        }
        guard !self.dataDirectory.isEmpty else { throw .invalidOption("--data must be the path of a directory") }
        guard (1...64).contains(self.cluster.utf8.count) else {
            throw .invalidOption("--cluster must be 1 to 64 bytes long, not \(self.cluster.utf8.count)")
        }
        guard self.zone.utf8.count <= MemberRecord.zoneBytesMax else {
            throw .invalidOption("--zone must be at most \(MemberRecord.zoneBytesMax) bytes long")
        }
        guard (1...MemberRecord.weightMax).contains(self.weight) else {
            throw .invalidOption("--weight must be between 1 and \(MemberRecord.weightMax), not \(self.weight)")
        }
        if self.advertise == nil, ["0.0.0.0", "::"].contains(self.listen.host) {
            throw .invalidOption(
                "other nodes cannot connect to the wildcard address \(self.listen) given in --listen; "
                    + "add --advertise HOST:PORT"
            )
        }
        if let port = self.advertise?.port, port == 0 { throw .invalidOption("--advertise needs a port other than 0") }
        if self.isRespCluster, self.resp == nil {
            throw .invalidOption("--resp-cluster on requires a Redis listener; add --resp HOST:PORT")
        }
        if let given = self.respAdvertise {
            guard self.resp != nil else {
                throw .invalidOption("--resp-advertise requires a Redis listener; add --resp HOST:PORT")
            }
            guard !["0.0.0.0", "::"].contains(given.host) else {
                throw .invalidOption(
                    "--resp-advertise must be an address that clients can connect to, not \(given.host)")
            }
        }
        if let seed = self.seeds.first(where: { $0.port == 0 }) {
            throw .invalidOption("--seed \(seed) needs a port other than 0")
        }
        guard self.expiryDelay >= Self.expiryDelayLeast else {
            throw .invalidOption(
                "--expiry-delay must be at least 10s, because the nodes' clocks may differ by up to one tenth of "
                    + "this delay"
            )
        }
        try Self.check(pace: self.pace)
        try self.validateRegion()
        _ = try self.makeNodeOptions()
    }

    private func validateRegion() throws(ServerError) {
        if !self.region.isEmpty, let reason = RegionRecord.objection(toName: self.region) {
            throw .invalidOption(reason)
        }
        guard self.changeLogBytes >= 1 << 20 else { throw .invalidOption("--change-log must be at least 1MiB") }
        let most = MemberRecord.labelBytesMax - MemberRecord.regionAddressLabel.utf8.count
        if let given = self.regionAdvertise,
            given.port == 0 || ["0.0.0.0", "::"].contains(given.host) || given.description.utf8.count > most
        {
            throw .invalidOption(
                "--advertise-region must be an address that other regions can connect to, "
                    + "and at most \(most) bytes long"
            )
        }
    }

    /// The part of the settings that the node itself works with.
    package func makeNodeOptions() throws(ServerError) -> NodeOptions {
        let quorum: Quorum
        do throws(QuorumError) {
            quorum = try Quorum(replicas: self.replicas, reads: self.reads, writes: self.writes, given: self.given)
        } catch {
            switch error {
            case .replicas(let n, let most):
                throw .invalidOption("--replicas (N) must be between 1 and \(most), not \(n)")
            case .size(let size, let n):
                throw .invalidOption(
                    "--reads (R) and --writes (W) must be between 1 and the number of replicas (N = \(n)), not \(size)")
            }
        }
        do {
            _ = try RingOptions(partitionCount: self.partitionCount, replicas: self.replicas)
        } catch {
            let range = RingOptions.partitionCountRange
            throw .invalidOption(
                "--partitions must be a power of two between \(range.lowerBound) and \(range.upperBound),"
                    + " not \(self.partitionCount)")
        }
        var options = NodeOptions(quorum: quorum, cluster: self.cluster)
        options.partitionCount = self.partitionCount
        options.valueBytesMax = self.valueBytesMax
        options.inFlightMax = self.inFlightMax
        options.isSloppy = self.isSloppy
        options.isRedisStrict = self.isRedisStrict
        options.tune(
            Tuning(
                slowThreshold: self.slowThreshold, pace: self.pace, antiEntropyInterval: self.antiEntropyInterval,
                scrubPeriod: self.scrubPeriod, holdsFormat: self.holdsFormat))
        options.replaceAfter = self.replaceAfter
        options.exchange.recordsAllowance = .transfer(ofBytes: options.recordBytesMax)
        options.ringChange.suit(processors: System.coreCount)
        options.membership.formsCluster = !self.isHeld
        options.hasSharedSeedName = self.hasSharedSeedName
        options.deletion.expiryDelay = self.expiryDelay
        options.takesCertificates = self.tls.map { $0.mode != .off } ?? false
        options.leastAccess = self.leastAccess
        (options.regions.name, options.regions.logBytesMax) = (self.region, UInt64(clamping: self.changeLogBytes))
        do { try options.validate() } catch { throw .invalidOption("invalid settings: \(error)") }
        return options
    }
}
