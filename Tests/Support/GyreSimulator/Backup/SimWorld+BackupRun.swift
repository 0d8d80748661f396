import GyreBase
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore

extension SimulationPlan {
    /// Draws a cluster for `--workload backup`, usually of three or six nodes with N = 3.
    init(backup options: SimulationOptions) {
        var random = SeededRandom(seed: options.seed).split("backup")
        var options = options
        options.nodes = options.nodes ?? [1, 2, 3, 3, 3, 3, 4, 6, 6, 6, 6, 6].randomElement(using: &random)
        self.init(options: options, random: &random)
        self.replicas = min([1, 2, 3, 3, 3, 3, 3, 3, 3, 5][Int(random.below(10))], self.nodeCount)
        if options.faults.contains(.replicas), self.nodeCount >= 3, !options.hasAllFaults || random.chance(1, in: 5) {
            self.drawReplicas(options, &random)
        }
        if options.faults.contains(.pause), random.chance(1, in: 2) { self.faults.append(.pause) }
        self.hasDefaultQuorum = true
        self.reads = self.replicas / 2 + 1
        self.writes = self.replicas / 2 + 1
        self.speaksRedis = true
        self.isStrictRedis = random.chance(1, in: 3)
        self.keepsOrder = false
        self.isGentle = false
        self.clientCount = 0
        self.keyCount = 0
        self.leaseBlock = 4_096
        self.partitionCount = min(self.partitionCount, 16)
        self.collect(every: .milliseconds(100))
        self.deletion.expiryDelay = .seconds(1)
        self.deletion.countMax = 64
        self.cachesReads = options.cachesReads
        self.batchesMessages = options.batchesMessages
        self.replacesConnections = random.chance(1, in: 4)
        // A backup is guaranteed to be consistent only while few nodes are down, so faults are rarer than in other
        // runs.
        self.faultInterval = .milliseconds(random.within(1_000...4_000) * Int64(max(1, self.faults.count)))
        self.thinkTime = .milliseconds([15, 40, 100][Int(random.below(3))])
        self.deliversHintsSlowly = random.chance(1, in: 3)
        if options.plantedBug == .backupWithoutHints { self.sharpenHints() }
    }

    /// Tunes the plan to expose `backupWithoutHints`. That bug loses only writes that fallback nodes have acknowledged,
    /// so the plan needs such writes.
    private mutating func sharpenHints() {
        self.nodeCount = max(6, self.nodeCount)
        self.replicas = 3
        self.reads = 2
        self.writes = 2
        self.isSloppy = true
        self.isStrictRedis = false
        self.hintBytesMax = 1 << 30
        self.deliversHintsSlowly = true
    }
}

/// The phases of a run of `--workload backup`.
extension SimWorld {
    /// How long a backup may take when there are no faults.
    private static let backupMax = TimeSpan.seconds(30)

    convenience init(backup options: SimulationOptions) {
        let random = SeededRandom(seed: options.seed).split("buckets")
        self.init(options: options, plan: SimulationPlan(backup: options), keys: [], bucketRandom: random)
    }

    func runBackups() throws(Violation) {
        let root = SeededRandom(seed: self.options.seed)
        let clients = BackupClients(self, random: root.split("clients"))
        let backups = SimBackups(self, clients, random: root.split("backups"))
        self.backups = backups
        try self.boot()
        try self.run(to: self.queue.now.advanced(by: Self.lockDelay))
        if self.plan.isStrictRedis { try self.awaitStrictness() }
        try clients.createKeys()

        self.isServing = true
        self.isCalm = true
        clients.start()
        try self.requireBackup("before the faults")
        self.isCalm = false
        self.links.rates = self.plan.links
        self.scheduleFaults()
        backups.repeatWhileServing()
        try self.run(to: self.queue.now.advanced(by: .seconds(Int64(self.options.virtualSeconds))))

        try self.converge()
        try self.run(until: self.queue.now.advanced(by: Self.backupMax), isDone: { !backups.isRunning })
        try self.requireBackup("after the faults ended")
    }

    /// Takes one backup, which must be consistent unless a record is corrupt.
    private func requireBackup(_ when: String) throws(Violation) {
        guard let backups = self.backups else { return }
        backups.begin()
        try self.run(until: self.queue.now.advanced(by: Self.backupMax), isDone: { !backups.isRunning })
        if backups.isRunning { throw Violation("INV 40", "a backup \(when) does not end") }
        if let failure = backups.lastFailure, self.marks[.recordRotted] == nil {
            throw Violation("INV 40", "a backup \(when) is not consistent: \(failure)")
        }
    }

    /// With a probability of 1 in `odds`, schedules a fault at a random node within `span`. Faults at random times
    /// would seldom coincide with a cut.
    func strikeDuringBackup(within span: TimeSpan, odds: UInt64) {
        let families = self.plan.faults.filter { [.crash, .power, .pause, .network].contains($0) }
        guard self.injectsFaults, self.faultRandom.chance(1, in: odds),
            let fault = families.randomElement(using: &self.faultRandom),
            let victim = self.members.randomElement(using: &self.faultRandom)
        else { return }
        let delay = TimeSpan(nanoseconds: self.faultRandom.within(0...span.nanoseconds))
        self.queue.schedule(.strike(fault, node: victim.index), after: delay)
    }

    /// Delays the `hold` message of a cut, so that the nodes open their views at different times while clients write.
    func spreadCut(_ message: PeerMessage) {
        guard case .cut(_, .hold) = message, let backups = self.backups else { return }
        let delay = backups.onHoldSent()
        self.arrivals = self.arrivals.map { $0.advanced(by: delay) }
    }

    /// The injected bug `resumeBeforeRelease`: a node resumes writes as soon as its view is open, but still confirms
    /// the `hold` message to the coordinator.
    func resumeEarly(_ message: PeerMessage, from index: Int, to coordinator: NodeID) {
        guard self.options.plantedBug == .resumeBeforeRelease, case .cut(let attempt, .holding(let view, _)) = message
        else { return }
        self.nodes[index].incarnation?.redis?.later { () throws(Violation) in
            // Use a different attempt number, so that the coordinator ignores the reply to this forged release.
            try self.feed(index, .peer(coordinator, .cut(attempt: ~attempt, .release(view: view))))
        }
    }

    /// Corrupts a record that all its owners have, so that no acknowledged write is lost.
    func rotReplicatedRecord(at index: Int) {
        let disk = self.nodes[index].disk
        guard let name = disk.engine.records.map(\.name).randomElement(using: &self.faultRandom),
            let record = disk.storedBody(name), disk.recovered.transactions.isEmpty
        else { return }
        let owners = self.allOwners(of: name, at: index)
        guard owners.count > 1, owners.allSatisfy({ self.nodes[$0].disk.storedBody(name) == record }) else { return }
        self.nodes[index].disk.rot(name, bit: self.faultRandom.next())
        self.mark(.recordRotted)
    }
}
