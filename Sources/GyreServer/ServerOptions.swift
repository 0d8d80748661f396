package import GyreAdmin
package import GyreBase
package import GyreMembership
package import GyreMessages
package import GyreNode
package import GyreRedis
import GyreRing
import GyreTLS
import NIOCore

/// The version of Gyre that this process runs; peers see it in its member record.
package let gyreVersion = "0.27.0"

/// When a write counts as durable on this node.
package enum DurabilityOption: String, Sendable, CaseIterable {
    /// Synced to disk before it is acknowledged.
    case always
    /// Synced shortly after it is acknowledged, so a power failure may lose an acknowledged write.
    case interval
    /// Synced whenever the operating system decides.
    case none
}

/// The startup configuration of a node.
package struct ServerOptions: Sendable {
    /// The human-readable name of the node.
    package var name: String
    /// The directory that belongs to this node alone.
    package var dataDirectory: String
    /// The address for peers and native clients. Port 0 selects a free port.
    package var listen = PeerAddress(host: "127.0.0.1", port: 7400)
    /// The address at which peers and clients reach the node, if it differs from `listen`.
    package var advertise: PeerAddress?
    /// The address of the Redis listener, or nil for none. Port 0 selects a free port.
    package var resp: PeerAddress?
    /// The Redis address that Sentinel clients are given, if it differs from `resp`. Port 0 means the port of `resp`.
    package var respAdvertise: PeerAddress?
    /// How the node answers Redis Cluster clients.
    package var respCluster = ClusterSupport.off
    /// The TLS configuration, or nil for no encryption.
    package var tls: TLSSettings?
    /// The minimum authentication mode of this node, regardless of the cluster's mode.
    package var leastAccess = AccessMode.off
    /// The memory budget for clients in bytes. Nil selects a share of the memory that the process may use.
    package var memoryMax: Int?
    /// The total size of the store's caches in bytes. Nil derives it from `memoryMax`.
    package var cacheMax: Int?
    var cacheBytes: Int {
        self.cacheMax
            ?? SystemMemory.defaultCacheBytes(
                memoryBytes: self.memoryMax ?? SystemMemory.share, limit: SystemMemory.most)
    }
    /// The number of threads that do I/O and encryption for Redis clients. Nil selects a number that suits the machine.
    package var socketThreads: Int?
    /// The maximum of `socketThreads`. More threads would only wait for the node's event loop.
    package static let socketThreadsMax = 32
    /// Whether the node salvages or rebuilds a damaged store by itself.
    package var repairsItself = true
    /// Whether the server has its process to itself. It then waits if its store is unusable instead of failing, and may
    /// ask to be restarted (`GyreServer.wantsRestart`).
    package var isOwnProcess = false
    /// Whether Redis clients may run scripts.
    package var runsScripts = true
    /// The addresses of the process's other client listeners.
    package var otherListeners: [PeerAddress] = []
    /// The audit log; nil for none.
    package var audit: AuditSettings?
    /// The addresses that the node contacts to find the cluster.
    package var seeds: [PeerAddress] = []
    /// The addresses of the seeds whose names resolved to several nodes at the start.
    var resolvedSeeds: [PeerAddress: [PeerAddress]] = [:]
    /// The cluster's name. Nodes with different cluster names refuse each other.
    package var cluster = "gyre"
    /// The name of the region. If it is empty, the node adopts the region of the other members, if any.
    package var region = ""
    /// The address at which other regions reach the node, if it differs from the address for peers.
    package var regionAdvertise: PeerAddress?
    /// False for a copy of a region, which must never connect to the regions that its original is linked with.
    package var hasRegionLinks = true
    /// The maximum size of the change log.
    package var changeLogBytes = Int(RegionOptions().logBytesMax)
    /// The failure domain.
    package var zone = ""
    /// The node's share of the ring, relative to the weights of the other nodes.
    package var weight = 1
    /// The number of partitions, Q, which must be a power of two.
    package var partitionCount = 1_024
    /// The number of replicas, N.
    package var replicas = 3
    /// Whether the operator specified N, as opposed to using the default.
    package var areReplicasGiven = true
    /// The read quorum, R.
    package var reads = 2
    /// The write quorum, W.
    package var writes = 2
    /// Whether the operator specified R. An unspecified R or W becomes a majority of N when N is changed.
    package var areReadsGiven = true
    /// Whether the operator specified W. See `areReadsGiven`.
    package var areWritesGiven = true
    /// When a write counts as durable.
    package var durability = DurabilityOption.always
    /// The approximate interval at which each partition is compared with each other owner. If nil, comparisons run only
    /// for a ring change or at an operator's request.
    package var antiEntropyInterval: TimeSpan? = .seconds(600)
    /// Requests that take at least this long are logged. Nil disables that.
    package var slowThreshold: TimeSpan? = .milliseconds(500)
    /// The duration of one scrub, which reads all stored data.
    package var scrubPeriod = TimeSpan.seconds(24 * 3_600)
    /// Whether the node keeps its cluster from adopting a newer format.
    package var holdsFormat = false
    /// The speed of repairs, transfers and hinted handoff, in percent of the default.
    package var pace = 100
    /// How long after their expiry values are removed from disk.
    package var expiryDelay = TimeSpan.seconds(120)
    /// The minimum of `expiryDelay`. Clocks may differ by up to a tenth of the delay.
    private static let expiryDelayLeast = TimeSpan.seconds(10)
    /// The maximum total size of the hints that are stored for other nodes.
    package var hintBytesMax: UInt64 = 1 << 30
    /// Whether a fallback node accepts writes in place of an unreachable owner.
    package var isSloppy = true
    /// The value of `strict-redis` for a cluster that has not stored one; nil if the option is not set.
    package var isRedisStrict: Bool?
    /// The longest allowed absence of a node from a running cluster, or nil for no limit.
    package var awayMax: TimeSpan? = .seconds(30 * 24 * 3_600)
    /// A node that starts with an empty disk replaces a node of the same name that has been dead for this long. Nil
    /// disables the replacement.
    package var replaceAfter: TimeSpan? = .seconds(600)
    /// Whether the node waits for an operator before it takes partitions in an existing cluster.
    package var isHeld = false
    /// The maximum number of concurrent requests. Further requests are refused.
    package var inFlightMax = 16_384
    /// Largest value a client may put, in bytes.
    package var valueBytesMax = 32 << 20
    /// The source of each setting, by name. Settings that are missing here have their defaults.
    package var origins: [String: SettingOrigin] = [:]
    /// The settings of the process's other components, by name. They are only displayed.
    package var otherSettings: [String: String] = [:]

    /// Creates options with default values.
    package init(name: String, dataDirectory: String) {
        self.name = name
        self.dataDirectory = dataDirectory
    }

    /// The address at which Redis clients reach the node, or nil if it has no Redis listener.
    var advertisedResp: PeerAddress? {
        guard let resp = self.resp else { return nil }
        if let given = self.respAdvertise {
            return given.port == 0 ? PeerAddress(host: given.host, port: resp.port) : given
        }
        guard ["0.0.0.0", "::", self.listen.host].contains(resp.host) else { return resp }
        return PeerAddress(host: (self.advertise ?? self.listen).host, port: resp.port)
    }

    /// Parses a pace such as `50%` or `50`. `validate` checks its range.
    package static func pace(in text: String) throws(ServerError) -> Int {
        guard let percent = Int(text.hasSuffix("%") ? String(text.dropLast()) : text) else {
            throw .invalidOption("pace must be a whole percentage such as 50%, not '\(text)'")
        }
        return percent
    }

    /// Throws if `pace` is out of range.
    static func check(pace: Int) throws(ServerError) {
        let range = NodeOptions.paces
        guard !range.contains(pace) else { return }
        throw .invalidOption("pace must be between \(range.lowerBound)% and \(range.upperBound)%, not \(pace)%")
    }

    /// Throws if a setting is invalid. The error names the setting, its value and the valid values.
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
        if self.respCluster != .off, self.resp == nil {
            throw .invalidOption(
                "--resp-cluster \(self.respCluster.rawValue) requires a Redis listener; add --resp HOST:PORT")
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
        _ = try self.withSufficientReplicas.makeNodeOptions()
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
        options.queryBytesMax = (self.memoryMax ?? SystemMemory.share) / 8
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
