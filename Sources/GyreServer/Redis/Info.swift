import Glibc
import GyreBase
import GyreNode
import GyreRedis
import GyreRing
import NIOCore

/// Builds the reply to `INFO`. It describes this node and its connections, in the fields that Redis clients use to
/// decide whether and how to use a server.
struct Info {
    /// The sections, in output order.
    private enum Section: String, CaseIterable {
        case server, clients, memory, persistence, stats, replication, cpu
        case commandstats, errorstats, latencystats, cluster, keyspace

        /// Whether `INFO` without arguments includes the section.
        var isDefault: Bool { self != .commandstats && self != .latencystats }
    }

    /// The arguments that select all sections.
    private static let everything: Set<String> = ["all", "everything"]
    /// The maximum length of a section name.
    private static let nameBytesMax = 16

    let shell: NodeShell
    /// The port of the Redis listener.
    let port: Int
    /// Whether the client adds up the figures of all nodes, as a Redis Cluster client does.
    let isForClusterClient: Bool

    /// The text of the sections in `names`, or of the default sections if it is empty. Names are case-insensitive, and
    /// unknown ones are ignored.
    func text(_ names: [ByteBuffer], for user: User) -> String {
        let wanted = Set(
            names.map { String(decoding: $0.readableBytesView.prefix(Self.nameBytesMax), as: UTF8.self).lowercased() })
        let wantsDefault = wanted.isEmpty || wanted.contains("default")
        let sections = Section.allCases.filter {
            wantsDefault && $0.isDefault || wanted.contains($0.rawValue) || !wanted.isDisjoint(with: Self.everything)
        }
        return sections.map { section in
            let name = section.rawValue
            let title = section == .cpu ? "CPU" : name.prefix(1).uppercased() + name.dropFirst()
            return (["# \(title)"] + self.lines(section, for: user)).map { $0 + "\r\n" }.joined()
        }.joined(separator: "\r\n")
    }

    private func lines(_ section: Section, for user: User) -> [String] {
        switch section {
        case .server: return self.server
        case .clients: return self.clients
        case .memory: return self.memory
        case .persistence:
            // The write status is always `ok`, because a failed write terminates the process.
            let loading = self.shell.servesClients ? ["loading:0"] : ["loading:1", "loading_eta_seconds:1"]
            return loading + [
                "rdb_changes_since_last_save:0", "rdb_bgsave_in_progress:0", "rdb_last_bgsave_status:ok",
                "aof_enabled:1",
                "aof_rewrite_in_progress:0", "aof_last_write_status:ok",
            ]
        case .stats: return self.stats + self.shell.redis.trackingStats
        case .replication:
            return [ClientState.role, "connected_slaves:0", "master_repl_offset:0"] + self.shell.regionLines
        case .cpu:
            let usage = ProcessFigures.usage
            return [
                "used_cpu_sys:\(Self.seconds(usage.ru_stime))", "used_cpu_user:\(Self.seconds(usage.ru_utime))",
            ]
        case .commandstats: return self.shell.redis.statistics.commandLines
        case .errorstats: return self.shell.redis.statistics.errorLines
        case .latencystats: return self.shell.redis.statistics.latencyLines
        case .cluster: return ["cluster_enabled:\(self.shell.redis.isClusterNode ? 1 : 0)"]
        case .keyspace: return self.keyspace(for: user)
        }
    }

    /// This node's key counts for each database that the user may see in full.
    ///
    /// For a cluster client, each partition is counted only by the first of its owners that holds slots.
    private func keyspace(for user: User) -> [String] {
        let holders = Set(self.shell.redis.slotHolders)
        let localNode = self.shell.identity.node
        let ring = self.shell.node.ring
        let found = self.shell.withNode { node in
            node.sumUsage {
                !self.isForClusterClient
                    || ring.owners(of: PartitionID(index: $0)).first(where: holders.contains) == localNode
            }
        }
        // A partial count would look like data loss.
        guard found.uncounted == 0 else { return ["gyre_partitions_uncounted:\(found.uncounted)"] }
        return Database.buckets.enumerated().compactMap { number, bucket in
            guard let usage = found.buckets[bucket], usage.keys > 0, user.seesAll(of: bucket) else { return nil }
            return "db\(number):keys=\(usage.keys),expires=\(usage.expiring),avg_ttl=0"
        }
    }

    private var server: [String] {
        let now = self.shell.now
        let seconds = now.instant.nanoseconds / 1_000_000_000
        return [
            "redis_version:\(ClientState.redisVersion)", "gyre_version:\(gyreVersion)",
            "redis_mode:\(self.shell.redis.isClusterNode ? "cluster" : "standalone")",
            "gyre_node:\(self.shell.identity.node)", "gyre_cluster:\(self.shell.identity.cluster)", "os:Linux",
            "arch_bits:\(UInt.bitWidth)", "multiplexing_api:epoll", "process_id:\(getpid())", "tcp_port:\(self.port)",
            "server_time_usec:\(now.wall.milliseconds * 1_000)", "uptime_in_seconds:\(seconds)",
            "uptime_in_days:\(seconds / 86_400)",
        ]
    }

    private var clients: [String] {
        var subscribers = 0
        var watchers = 0
        var watchedKeys = 0
        for case .resp(let connection) in self.shell.connections.all {
            let keyCount = connection.client.state.watchedKeyCount
            if connection.client.isSubscribed { subscribers += 1 }
            if keyCount > 0 { watchers += 1 }
            watchedKeys += keyCount
        }
        return [
            "connected_clients:\(self.shell.connections.count)", "maxclients:\(self.shell.limits.connectionsMax)",
            "blocked_clients:\(self.shell.redis.blockedCount)",
            "tracking_clients:\(self.shell.redis.trackingClientCount)",
            "pubsub_clients:\(subscribers)",
            "watching_clients:\(watchers)",
            "total_watched_keys:\(watchedKeys)",
        ] + self.shell.redis.blockedKeyStats
    }

    private var memory: [String] {
        let used = ProcessFigures.residentBytes
        // `ru_maxrss` is in KiB.
        let peak = max(used, UInt64(clamping: ProcessFigures.usage.ru_maxrss) << 10)
        return [
            "used_memory:\(used)", "used_memory_human:\(Self.short(used))", "used_memory_rss:\(used)",
            "used_memory_peak:\(peak)", "used_memory_peak_human:\(Self.short(peak))", "maxmemory:0",
            "maxmemory_human:0B", "maxmemory_policy:noeviction",
        ]
    }

    private var stats: [String] {
        let now = InfoTotals(self.shell.counters)
        let baseline = self.shell.counters.infoBaseline
        let lately = self.shell.board.samples.last?.operations.reduce(0) { $0 &+ $1.count } ?? 0
        return [
            "total_connections_received:\(now.connections &- baseline.connections)",
            "total_commands_processed:\(now.requests &- baseline.requests)", "instantaneous_ops_per_sec:\(lately)",
            "total_net_input_bytes:\(now.receivedBytes &- baseline.receivedBytes)",
            "total_net_output_bytes:\(now.sentBytes &- baseline.sentBytes)",
            "rejected_connections:\(now.refusedConnections &- baseline.refusedConnections)", "evicted_keys:0",
            "total_error_replies:\(self.shell.redis.statistics.errorCount)",
        ]
    }

    /// Runs `CONFIG RESETSTAT`.
    func resetStatistics() -> Reply {
        self.shell.counters.infoBaseline = InfoTotals(self.shell.counters)
        self.shell.redis.statistics.reset()
        return .ok
    }

    /// Formats a size in the human-readable style of Redis, such as `6.87M`.
    private static func short(_ bytes: UInt64) -> String {
        let units: [(Character, UInt64)] = [("G", 1 << 30), ("M", 1 << 20), ("K", 1 << 10)]
        guard let (letter, size) = units.first(where: { bytes >= $0.1 }) else { return "\(bytes)B" }
        let hundredths = bytes * 100 / size
        return "\(hundredths / 100).\(hundredths % 100 < 10 ? "0" : "")\(hundredths % 100)\(letter)"
    }

    private static func seconds(_ time: timeval) -> String {
        let millionths = String(time.tv_usec)
        return "\(time.tv_sec).\(String(repeating: "0", count: max(0, 6 - millionths.count)))\(millionths)"
    }

    // MARK: - Settings

    /// The Redis settings that clients check before they use a server, with Gyre's closest equivalents.
    private var settings: [(name: String, value: String)] {
        let limits = self.shell.limits
        let slowLog = self.shell.redis.slowLog
        let slowRequests = self.shell.node.options.slowThreshold.map { $0.nanoseconds / 1_000 }
        let slowMicroseconds: Int64 = slowLog.thresholdMicroseconds ?? slowRequests ?? -1
        return [
            ("appendonly", "yes"), ("cluster-enabled", self.shell.redis.isClusterNode ? "yes" : "no"),
            ("databases", String(Database.count)),
            ("maxclients", String(limits.connectionsMax)), ("maxmemory", "0"), ("maxmemory-policy", "noeviction"),
            ("notify-keyspace-events", self.shell.redis.notificationSetting), ("port", String(self.port)),
            ("proto-max-bulk-len", String(limits.resp.bulkBytesMax)), ("requirepass", ""), ("save", ""),
            ("slowlog-log-slower-than", String(slowMicroseconds)), ("slowlog-max-len", String(slowLog.lengthMax)),
            ("timeout", "0"), ("tracking-table-max-keys", String(self.shell.redis.trackingKeysMax)),
        ]
    }

    /// The settings whose names match one of the patterns.
    func settings(_ patterns: [ByteBuffer]) throws -> Reply {
        let settings = self.settings
        var shown = [Bool](repeating: false, count: settings.count)
        for bytes in patterns {
            let name = bytes.readableBytesView.map { (65...90).contains($0) ? $0 + 32 : $0 }
            let pattern = try GlobPattern(ByteBuffer(bytes: name))
            for place in settings.indices where pattern.matches(ByteBuffer(string: settings[place].name)) {
                shown[place] = true
            }
        }
        return .map(zip(settings, shown).filter(\.1).map { (.text($0.0.name), .text($0.0.value)) })
    }
}
