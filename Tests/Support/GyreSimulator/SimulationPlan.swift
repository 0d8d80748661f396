import GyreBase
import GyreCausality
import GyreNode

/// The cluster, the workload and the fault rates that one seed draws.
///
/// This is swarm testing (Groce et al., ISSTA 2012): runs that omit some features find more bugs than runs that use
/// every feature a little.
struct SimulationPlan: Sendable {
    /// The number of initial nodes.
    var nodeCount = 3
    /// The number of machines that may join later.
    var spareCount = 0
    /// The ring change steps at which a node may crash, once per step.
    var armedSteps: [RingStep] = []
    /// The ring change steps at which an operator cancels, once per step.
    var cancelingSteps: [RingStep] = []
    /// Whether the only disturbances are planned ring changes. Every client request must then be answered.
    var isGentle = false
    /// The delays before owners propose a ring change. No guarantee may depend on their values.
    var ringChange = RingChangeOptions()
    /// N, the number of replicas.
    var replicas = 3
    /// R, the read quorum.
    var reads = 2
    /// W, the write quorum.
    var writes = 2
    /// The values of N that operators may request, including the initial one. Empty if N never changes.
    var replicaChoices: [Int] = []
    /// Whether nodes are started without explicit R and W, so that both are always a majority of N.
    var hasDefaultQuorum = false
    /// Q, the number of partitions.
    var partitionCount = 16
    /// The period over which the nodes first start. If it is long, some nodes found the cluster before the others
    /// start.
    var startSpread = TimeSpan.milliseconds(300)
    /// Whether clients start while the cluster is being founded. A node may also crash during that time.
    var opensEarly = false
    /// The fault families that occur in this run.
    var faults: [FaultClass] = []
    /// The latencies and fault rates of the links while faults are injected.
    var links = LinkRates()
    /// The mean time between two faults of one family.
    var faultInterval = TimeSpan.seconds(5)
    /// The usual upper bound on the duration of a disk sync.
    var syncMost = TimeSpan.milliseconds(4)
    var clientCount = 6
    /// The number of keys that the clients use.
    var keyCount = 6
    /// The mean pause between two operations of one client.
    var thinkTime = TimeSpan.milliseconds(150)
    /// The percentage of operations that are gets.
    var getPercent: UInt64 = 40
    /// The percentage of operations that are deletes.
    var deletePercent: UInt64 = 8
    /// Whether fallback nodes replace unreachable owners (sloppy quorums).
    var isSloppy = true
    /// The size limit of each node's hint store.
    var hintBytesMax: UInt64 = 1 << 30
    /// Whether hints remain for seconds after their target has returned.
    var deliversHintsSlowly = false
    /// The size limits of collections in strict buckets.
    var collectionLimits = CollectionLimits.large
    /// How often each partition is compared with its other owners.
    var exchangeInterval = TimeSpan.seconds(10)
    /// The bucket of all keys.
    var bucket = "b"
    /// Whether the nodes can always determine the cluster time: clocks are wrong by at most minutes, and only one node
    /// is down at a time. Each write must then have a later timestamp than any write acknowledged before it began.
    var keepsOrder = true
    /// Whether clients occasionally change bucket properties.
    var setsBuckets = false
    /// Whether operators occasionally change users and permissions, and clients send requests as these users.
    var managesUsers = false
    /// See `NodeOptions.refusesWeakWrites`.
    var refusesWeakWrites = false
    /// Whether clients occasionally race for the same key.
    var races = false
    /// Whether the record cache answers half of the reads, within the step that issues them.
    var cachesReads = false
    /// Whether the record cache never misses, so that read rounds usually succeed.
    var cachesAllReads = false
    /// Whether messages that arrive together are handled in one step.
    var batchesMessages = false
    /// Whether Redis clients use counters, collections and transactions.
    var speaksRedis = false
    /// Whether the nodes are started with `--strict-redis on`.
    var isStrictRedis = false
    /// Whether an operator occasionally switches the Redis database between strict mode and available mode.
    var switchesMode = false
    /// The clients of `--workload strict`; nil in other runs.
    var strict: StrictPlan?
    /// Whether a new connection silently replaces one that still seems open, as happens when a node is dialled at
    /// several addresses.
    var replacesConnections = false
    /// Whether clients list the bucket now and then.
    var lists = false
    /// Whether values have index terms, and clients query the bucket.
    var queries = false
    /// Whether clients occasionally clear the bucket. They then send no other deletes.
    var clears = false
    /// The maximum downtime of a crashed node, in milliseconds. In long runs it can be minutes.
    var absenceMost: Int64 = 5_000
    /// Whether tombstones are collected. `deletion` configures small batches, so that collection takes several rounds.
    var collects = true
    var deletion = DeletionOptions()
    /// The format at which all nodes start.
    var format = FormatVersion.current
    /// Whether the nodes start from the migrated disks of a cluster that predates cluster IDs.
    var startsWithoutID = false
    /// The mean time between two restarts of an upgrade.
    var upgradeInterval = TimeSpan.seconds(5)
    /// The region's settings. `network` is the third octet of its nodes' addresses.
    var regions = RegionOptions()
    var network = 0
    /// Whether anti-entropy compares partitions periodically, without a trigger.
    var comparesInRounds = true
    /// Whether a refused hint triggers an anti-entropy comparison.
    var comparesMissedWrites = true
    /// The number of dots that a node leases at once. It is small, so that leases are renewed within a run.
    var leaseBlock: UInt64 = 64
    /// Whether the nodes use the server's default limits and intervals instead of those in this plan.
    var usesServerDefaults = false
    /// Overrides `NodeOptions.replaceAfter`.
    var replaceAfter: TimeSpan?
    /// Whether pub/sub messages between nodes arrive in the order in which they were sent, as they do over TCP.
    var keepsPublishOrder = false

    /// The number of machines, including spares.
    var machineCount: Int { self.nodeCount + self.spareCount }

    /// Every N that the run may have.
    var everyReplicas: [Int] { self.replicaChoices.isEmpty ? [self.replicas] : self.replicaChoices }

    /// R for the given N. It is computed here independently, so that the checkers do not rely on the nodes.
    func reads(at replicas: Int) -> Int { self.hasDefaultQuorum ? replicas / 2 + 1 : min(self.reads, replicas) }

    /// W for the given N.
    func writes(at replicas: Int) -> Int { self.hasDefaultQuorum ? replicas / 2 + 1 : min(self.writes, replicas) }

    /// Whether fallback nodes can serve the Redis database at some time in the run.
    var redisHasFallbacks: Bool { self.isRedisEverSloppy && self.everyReplicas.contains { self.machineCount > $0 } }

    /// Whether a minority of a key's owners can serve the Redis database, with fallback nodes or with a small quorum.
    var redisServesMinorities: Bool {
        let hasSmallQuorum = self.everyReplicas.contains { min(self.reads(at: $0), self.writes(at: $0)) * 2 <= $0 }
        return self.redisHasFallbacks || self.isRedisEverSloppy && hasSmallQuorum
    }

    private var isRedisEverSloppy: Bool {
        let isAlwaysStrict = self.isStrictRedis && !self.switchesMode && !self.startsWithoutID
        return self.isSloppy && !isAlwaysStrict
    }

    /// Whether N can be 1 in this run, in which case no disk may be lost.
    var hasSingleCopies: Bool { self.everyReplicas.contains(1) }

    /// Creates a fixed plan with no faults and one scripted client.
    init(nodeCount: Int) {
        self.nodeCount = nodeCount
        self.clientCount = 1
        self.collects = false
        self.refusesWeakWrites = true
    }

    /// Draws a plan.
    init(options: SimulationOptions, random: inout SeededRandom) {
        self.nodeCount = options.nodes ?? 1 + Int(random.below(7))
        self.replicas = [1, 3, 3, 3, 5][Int(random.below(5))]
        let most = UInt64(min(self.replicas, self.nodeCount))
        self.reads = 1 + Int(random.below(most))
        self.writes = 1 + Int(random.below(most))
        if random.chance(1, in: 2) {
            // In half of all runs, read and write quorums overlap, as they do in production clusters.
            self.reads = self.replicas / 2 + 1
            self.writes = self.replicas / 2 + 1
        }
        self.partitionCount = 8 << Int(random.below(4))
        self.faults = FaultClass.ofMachines.filter { random.chance(3, in: 4) && options.faults.contains($0) }
        if self.faults.contains(.network) { self.drawLinks(&random) }
        self.faultInterval = .milliseconds(random.within(1_000...8_000))
        self.syncMost = .microseconds([500, 4_000, 20_000][Int(random.below(3))])
        self.clientCount = Int(random.within(3...8))
        self.keyCount = Int(random.within(2...8))
        self.thinkTime = .milliseconds(random.within(80...200))
        self.getPercent = UInt64(random.within(25...60))
        self.deletePercent = UInt64(random.within(0...15))
        self.leaseBlock = [16, 64, 4_096][Int(random.below(3))]
        self.isSloppy = random.chance(3, in: 4)
        if random.chance(1, in: 6) { self.hintBytesMax = 400 }
        self.exchangeInterval = .seconds([5, 15, 30][Int(random.below(3))])
        self.collects = options.plantedBug.map { $0.isOfCollection || $0 == .keepSuspects } ?? true
        self.deletion.restInterval = .seconds(1)
        self.deletion.retryInterval = .milliseconds(300)
        self.deletion.roundTimeout = .seconds(10)
        self.deletion.countLeast = 3
        self.deletion.countMax = 3
        if options.plantedBug == .readBeforeSync { self.sharpen() }
        if let bug = options.plantedBug, bug.isOfCollection { self.sharpenCollection(bug) }
        if options.virtualSeconds >= 300, options.plantedBug == nil, random.chance(1, in: 3) {
            self.absenceMost = 180_000
            self.faultInterval = .seconds(random.within(20...60))
        }
        // Draw membership changes last, so that they do not change the earlier random choices.
        if options.faults.contains(.membership), random.chance(3, in: 4) { self.drawMembership(options, &random) }
        self.scaleToNodeCount()
        self.drawSicknesses(options)
    }

    /// Enables tombstone collection, with `interval` between rounds.
    mutating func collect(every interval: TimeSpan) {
        self.collects = true
        self.deletion.restInterval = interval
        self.deletion.retryInterval = interval
    }

    /// Draws a cluster that can tolerate losing a node, spare machines, and the ring change steps at which nodes crash.
    private mutating func drawMembership(_ options: SimulationOptions, _ random: inout SeededRandom) {
        self.faults.append(.membership)
        if options.nodes == nil { self.nodeCount = max(3, min(5, self.nodeCount)) }
        self.replicas = min(self.replicas, 3)
        self.reads = min(self.reads, self.replicas)
        self.writes = min(self.writes, self.replicas)
        self.spareCount = 2 + Int(random.below(4))
        let steps = RingStep.allCases.shuffled(using: &random)
        self.armedSteps = Array(steps.prefix(random.chance(1, in: 4) ? steps.count : Int(random.below(7))))
        if options.faults == [.membership], random.chance(1, in: 2) {
            self.isGentle = true
            self.armedSteps = []
        }
        guard random.chance(1, in: 4) else { return }
        self.ringChange.settleDelay = .milliseconds(random.within(0...50))
        self.ringChange.proposalDelay = .milliseconds(random.within(0...20))
        // Throttle the transfer of partitions, so that other events occur between its pages.
        self.ringChange.fetchRate = 2_000
        self.ringChange.fetchRateOfSeveral = 2_000
    }

    /// Draws a cluster whose N changes, and the ring change steps at which nodes crash.
    mutating func drawReplicas(_ options: SimulationOptions, _ random: inout SeededRandom) {
        self.faults.append(.replicas)
        if options.nodes == nil { self.nodeCount = max(3, min(5, self.nodeCount)) }
        // Often exclude N = 1, because disks can be lost only in runs where N is never 1.
        let most = max(2, min(5, self.nodeCount))
        let choices = Array((most > 2 && random.chance(1, in: 2) ? 2 : 1)...most).shuffled(using: &random)
        self.replicaChoices = Array(choices.prefix(2 + Int(random.below(3))))
        self.replicas = self.replicaChoices[0]
        self.hasDefaultQuorum = self.replicas <= 3 && (random.chance(2, in: 3) || options.plantedBug != nil)
        self.reads = self.hasDefaultQuorum ? self.replicas / 2 + 1 : min(self.reads, self.replicas)
        self.writes = self.hasDefaultQuorum ? self.replicas / 2 + 1 : min(self.writes, self.replicas)
        if options.faults.isSubset(of: [.membership, .replicas]), random.chance(1, in: 2) {
            self.isGentle = true
            self.armedSteps = []
            // Lease many dots at once. No write may be refused if `isGentle` is set, but a small lease can run out
            // during one slow sync.
            self.leaseBlock = 4_096
        } else if self.armedSteps.isEmpty {
            let steps = RingStep.allCases.shuffled(using: &random)
            self.armedSteps = Array(steps.prefix(random.chance(1, in: 4) ? steps.count : Int(random.below(7))))
        }
        // Limit hints and anti-entropy, which would repair the effect of a bug before a read could detect it.
        guard random.chance(1, in: 3) || options.plantedBug != nil, !self.isGentle else { return }
        (self.isSloppy, self.hintBytesMax, self.exchangeInterval) = (false, 0, .seconds(30))
        self.comparesMissedWrites = false
        self.keyCount = 24
    }

    /// Makes the run an upgrade from the previous format.
    mutating func drawUpgrade(_ options: SimulationOptions, _ random: inout SeededRandom) {
        self.faults.append(.upgrade)
        // An upgrade restarts nodes regardless of which others are down, which `isGentle` and `keepsOrder` do not
        // allow.
        self.isGentle = false
        self.keepsOrder = false
        self.format = .previous
        // Most upgrades finish while clients are still working, and some are still in progress when the run ends.
        let restarts = Int64(self.nodeCount) * random.within(1...4)
        self.upgradeInterval = .milliseconds(Int64(options.virtualSeconds) * 1_000 / restarts)
    }

    /// Adds queries, usually of an ordered bucket. Its many keys are written seldom, so that owners often differ in which ones exist.
    mutating func drawQueries(for bug: PlantedBug?, _ random: inout SeededRandom) {
        self.queries = true
        if random.chance(3, in: 4) { self.bucket += OrderedBucket.suffix }
        self.keyCount = Int(random.within(16...96))
        // With more than 1,024 partitions, a group spans several.
        if self.nodeCount <= 3, self.spareCount == 0, random.chance(1, in: 16) { self.partitionCount = 2_048 }
        // Without hints, an owner learns of a missed write only through read repair or anti-entropy.
        guard !self.isGentle, bug != nil || random.chance(1, in: 3) else { return }
        (self.isSloppy, self.hintBytesMax, self.exchangeInterval) = (false, 0, .seconds(30))
        self.comparesMissedWrites = false
    }

    /// Draws the mode of the Redis database. With majority quorums, it uses ballots while it has no fallbacks.
    mutating func drawRedisMode(for bug: PlantedBug?, _ random: inout SeededRandom) {
        guard self.speaksRedis else { return }
        // Use strict mode to expose bugs in atomic commit, because every `Bank` transfer must then be atomic.
        self.isStrictRedis = bug?.isOfBank ?? random.chance(1, in: 3)
        self.switchesMode = bug == nil && random.chance(1, in: 3)
    }

    /// Tunes the plan to expose `readBeforeSync`. Anti-entropy and hints repair its effects within seconds, so
    /// detection needs slow disks, few keys and frequent power cuts.
    private mutating func sharpen() {
        self.syncMost = .milliseconds(20)
        self.faultInterval = .milliseconds(1_000)
        self.keyCount = 2
        self.thinkTime = .milliseconds(30)
        self.getPercent = 60
        self.exchangeInterval = .seconds(30)
    }

    /// Tunes the plan to expose a bug in tombstone collection. Such a bug does harm only if an old write is in flight
    /// during a collection round.
    private mutating func sharpenCollection(_ bug: PlantedBug) {
        self.nodeCount = max(4, self.nodeCount)
        self.deletion.retryInterval = .milliseconds(50)
        self.faultInterval = .milliseconds(1_500)
        self.keyCount = 3
        self.thinkTime = .milliseconds(60)
        self.deletePercent = 30
        self.exchangeInterval = .seconds(5)
        switch bug {
        case .collectWithoutMarkers:
            // A collection round must end before an old message arrives. The round's messages wait for all earlier
            // messages on their link, so delay only a few messages, but for a long time.
            self.faults = [.network]
            self.replicas = 3
            self.reads = 2
            self.writes = 1
            self.links.reorderPerMille = 3
            self.links.reorderDelayMost = .seconds(10)
        case .markersOvertake:
            // Keep old messages in flight for seconds.
            self.faults = [.network]
            (self.replicas, self.reads, self.writes) = (3, 2, 1)
            self.links.reorderPerMille = 300
            self.links.reorderDelayMost = .seconds(3)
        case .collectUnasked:
            // Without hints, an owner learns of a missed delete only through anti-entropy.
            self.hintBytesMax = 0
            self.comparesMissedWrites = false
            self.exchangeInterval = .seconds(30)
        default: break
        }
    }

    private mutating func drawLinks(_ random: inout SeededRandom) {
        if random.chance(1, in: 2) { self.links.lossPerMille = random.below(60) }
        if random.chance(1, in: 2) { self.links.duplicatePerMille = random.below(60) }
        if random.chance(1, in: 2) { self.links.reorderPerMille = random.below(100) }
        self.links.latencySpread = .microseconds(random.within(200...3_000))
    }

    /// A one-line summary for display.
    var summary: String {
        let faults = self.faults.isEmpty ? "none" : self.faults.map(\.rawValue).joined(separator: ",")
        let formats = self.faults.contains(.upgrade) ? "\(self.format)->\(FormatVersion.current)" : "\(self.format)"
        let identity = self.startsWithoutID ? " without-id" : ""
        return
            "nodes=\(self.nodeCount)\(self.spareCount > 0 ? "+\(self.spareCount)" : "") n=\(self.replicas) r=\(self.reads) w=\(self.writes) "
            + "sloppy=\(self.isSloppy ? "on" : "off") partitions=\(self.partitionCount) clients=\(self.clientCount) "
            + "keys=\(self.keyCount) format=\(formats) faults=\(faults)\(identity)"
            + (self.setsBuckets ? " buckets" : "")
            + (self.managesUsers ? " users" : "")
            + (self.lists ? " lists" : "") + (self.clears ? " clears" : "") + (self.races ? " races" : "")
            + (self.speaksRedis ? " redis" : "")
            + (self.cachesReads ? " cached" : "") + (self.batchesMessages ? " batches" : "")
            + (self.isStrictRedis ? " strict-redis" : "") + (self.switchesMode ? " switches" : "")
            + (self.strict?.summary ?? "")
            + (self.replicaChoices.isEmpty
                ? "" : " replicas=\(self.replicaChoices.map(String.init).joined(separator: ","))")
            + (self.hasDefaultQuorum ? " majorities" : "")
            + (self.isGentle ? " gentle" : "") + (self.cancelingSteps.isEmpty ? "" : " cancels")
            + (self.keepsOrder ? " order" : "") + (self.replacesConnections ? " readdressed" : "")
            + (self.absenceMost > 5_000 ? " away" : "")
            + (self.startSpread > .seconds(1) ? " slowstart" : "") + (self.opensEarly ? " early" : "")
    }
}
