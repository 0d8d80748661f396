import GyreBase
import GyreNode

/// The client parameters that a seed draws for `--workload strict`.
struct StrictPlan: Sendable {
    /// The key groups that this run uses, a subset of `StrictKey.groups`.
    var groups: [[StrictKey]]
    var clientCount: Int
    /// A fault is injected during one request in `strikeOdds`.
    var strikeOdds: UInt64
    /// For one write in `interruptionOdds`, the messages to other nodes are withheld for about the request's timeout.
    var interruptionOdds: UInt64
    /// Whether an interrupted locked write is withheld for 2 to 4 s, which can outlast its lock's lease.
    /// timeout.
    var outlastsLeases: Bool
    /// The request timeout while faults are injected. A short timeout leaves many more writes unfinished.
    var requestTimeout: TimeSpan
    /// Whether the database starts in available mode, and becomes strict after clients have used it.
    var startsSloppy: Bool

    var summary: String {
        " strict=\(self.groups.map { $0[0].text }.joined(separator: ","))"
            + " timeout=\(self.requestTimeout.wholeMilliseconds)ms" + (self.startsSloppy ? " switch" : "")
    }
}

extension SimulationPlan {
    /// Draws a cluster whose Redis databases are strict, with majority quorums and no other clients.
    init(strict options: SimulationOptions) {
        let root = SeededRandom(seed: options.seed)
        var random = root.split("strict")
        var options = options
        options.nodes = options.nodes ?? [3, 3, 5, 5, 7].randomElement(using: &random)
        self.init(options: options, random: &random)
        // Lease many dots at once. No command may fail in a run without faults, but a burst of writes can use up a
        // small lease.
        if options.faults.isEmpty { self.leaseBlock = 4_096 }
        let replicas = [1, 2, 3, 3, 3, 3, 3, 5][Int(random.below(8))]
        self.replicas = min(replicas, self.nodeCount)
        if options.faults.contains(.replicas), !options.hasAllFaults || random.chance(1, in: 4) {
            self.drawReplicas(options, &random)
        }
        if options.faults.contains(.pause), random.chance(3, in: 4) { self.faults.append(.pause) }
        if options.drawsUpgrade(&random) {
            self.drawUpgrade(options, &random)
            self.startsWithoutID = random.chance(1, in: 3)
            self.upgradeInterval = .seconds(1)
        }
        self.hasDefaultQuorum = true
        self.reads = self.replicas / 2 + 1
        self.writes = self.replicas / 2 + 1
        self.speaksRedis = true
        self.keepsOrder = false
        self.isGentle = false
        self.clientCount = 0
        self.keyCount = 0
        self.collects = true
        self.deletion.expiryDelay = .seconds(1)
        self.cachesReads = options.cachesReads
        self.cachesAllReads = options.seed % 3 == 2
        self.batchesMessages = options.batchesMessages
        self.replacesConnections = random.chance(1, in: 4)
        // Requests cannot succeed without a majority, so faults are rarer than in other runs.
        self.faultInterval = .milliseconds(random.within(1_000...4_000) * Int64(max(1, self.faults.count)))
        self.thinkTime = .milliseconds([5, 20, 60][Int(random.below(3))])
        self.drawStrictClients(&random)
        // Omit the large hash in runs with an injected bug, so that the linearizability check must catch the bug.
        if options.seed % 3 == 1, options.plantedBug == nil { self.collectionLimits = LargeHash.limits }
    }

    /// Whether the ballots of all nodes follow the true time closely. A wrong clock or a restart puts a node's ballot
    /// counter ahead.
    var hasTimelyBallots: Bool { Set(self.faults).isSubset(of: [.network, .pause]) && !self.startsWithoutID }

    private mutating func drawStrictClients(_ random: inout SeededRandom) {
        let startsSloppy = self.redisHasFallbacks && random.chance(1, in: 6)
        self.isStrictRedis = self.redisHasFallbacks && !startsSloppy
        var groups = StrictKey.groups.shuffled(using: &random)
        // Omit the expiring key. When most clocks are wrong, the moment of expiry is arbitrary. If the database becomes
        // strict later, the checker would have to know when the key's initial value expires.
        if self.faults.contains(.clock) || startsSloppy || self.startsWithoutID {
            groups.removeAll { $0[0].kind == .expiring }
        }
        // Omit the keys that are written with W = 1. Such a write is lost with its disk, and its order depends on the
        // clocks.
        if !Set(self.faults).isDisjoint(with: [.clock, .disk, .membership]) {
            groups.removeAll { $0[0].kind == .mixedQuorums }
        }
        let isHasty = !self.faults.isEmpty && random.chance(1, in: 2)
        let strikeOdds: [UInt64] = isHasty ? [5, 20, 60] : [40, 150, 600]
        self.strict = StrictPlan(
            groups: Array(groups.prefix(Int(random.within(1...4)))), clientCount: Int(random.within(2...6)),
            strikeOdds: strikeOdds[Int(random.below(3))],
            interruptionOdds: isHasty ? [15, 60][Int(random.below(2))] : 400,
            outlastsLeases: random.chance(1, in: 2),
            requestTimeout: isHasty ? .milliseconds(50 + 5 * self.syncMost.wholeMilliseconds) : .seconds(3),
            startsSloppy: startsSloppy)
    }
}
