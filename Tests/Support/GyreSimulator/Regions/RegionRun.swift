import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore

/// Runs one seed with several regions. Each region has its own faults, and the links between them can be cut, slow,
/// one-way or reset.
final class RegionRun {
    /// The inputs for creating one region's world.
    private struct Draft {
        let options: SimulationOptions
        var plan: SimulationPlan
        let bucketRandom: SeededRandom
    }

    private let options: SimulationOptions
    private let worlds: [SimWorld]
    private let workload: RegionWorkload
    private let mirrors: [FeedMirror]
    private var random: SeededRandom
    /// For each key, the writes covered by tombstones that have been collected.
    private var dropped: [ObjectName: VersionVector] = [:]
    private var violation: Violation?

    private init(_ options: SimulationOptions) {
        var random = SeededRandom(seed: options.seed).split("regions")
        var drafts = (0..<options.regions).map { Self.draft($0, options, &random) }
        // A cluster that is founded at the current format cannot link to nodes of the previous one.
        if drafts.contains(where: { $0.plan.format == .previous }) {
            for region in drafts.indices where drafts[region].plan.format == .current {
                let options = drafts[region].options
                var upgradeRandom = SeededRandom(seed: options.seed).split("upgrade", index: 2)
                drafts[region].plan.drawUpgrade(options, &upgradeRandom)
            }
        }
        self.worlds = drafts.map {
            SimWorld(options: $0.options, plan: $0.plan, keys: ["unused"], bucketRandom: $0.bucketRandom)
        }
        self.workload = RegionWorkload(
            random: random.split("clients"), expires: !self.worlds.contains { $0.plan.faults.contains(.clock) })
        (self.options, self.random, self.mirrors) = (options, random, self.worlds.map(FeedMirror.init))
    }

    private static func draft(_ region: Int, _ all: SimulationOptions, _ random: inout SeededRandom) -> Draft {
        var options = all
        (options.seed, options.nodes) = (random.next(), all.nodes ?? [1, 3, 3, 4, 5][Int(random.below(5))])
        // Some regions get no faults. Nothing triggers anti-entropy there, so the change log alone must deliver every
        // write.
        let families = all.faults.subtracting([.upgrade]).sorted()
        options.faults = random.chance(1, in: 3) ? [] : Set(families.filter { _ in random.chance(2, in: 3) })
        // `linkWithoutMarker` needs a whole tombstone collection round to finish while one connection is stalled, so
        // inject no other faults.
        if all.plantedBug == .linkWithoutMarker { options.faults = [] }
        if options.nodes ?? 0 < 3 { options.faults.subtract([.membership, .replicas]) }
        var plan = SimulationPlan(options: options, random: &random)
        let replicas = plan.nodeCount < 3 ? 1 : plan.nodeCount > 3 && random.chance(1, in: 2) ? 2 : 3
        (plan.replicas, plan.reads, plan.writes) = (replicas, replicas / 2 + 1, replicas / 2 + 1)
        if options.faults.contains(.replicas), random.chance(1, in: 3) {
            plan.faults.append(.replicas)
            (plan.replicaChoices, plan.hasDefaultQuorum) = ([replicas, 5 - replicas], true)
        }
        (plan.partitionCount, plan.speaksRedis, plan.network, plan.comparesInRounds) = (8, true, region, false)
        plan.cachesReads = all.cachesReads
        plan.batchesMessages = all.batchesMessages
        plan.leaseBlock = 4_096
        plan.collect(every: .milliseconds(300))
        (plan.deletion.countLeast, plan.deletion.countMax, plan.deletion.expiryDelay) = (32, 256, .seconds(2))
        (plan.regions.name, plan.regions.pacedBytes) = (LinkedRegions.names[region], 512)
        if random.chance(1, in: 3), all.plantedBug != .passMissingRecord { plan.regions.logBytesMax = 300 }
        // Sometimes limit a link to a few postponed records, so that after a few failures anti-entropy must deliver the
        // rest.
        var outboxRandom = SeededRandom(seed: options.seed).split("outbox")
        if outboxRandom.chance(1, in: 3), all.plantedBug == nil { plan.regions.postponedMax = 4 }
        if all.virtualSeconds >= 3_600 { plan.faultInterval = .seconds(Int64(all.virtualSeconds / 20)) }
        var upgradeRandom = SeededRandom(seed: options.seed).split("upgrade")
        if all.drawsUpgrade(&upgradeRandom) { plan.drawUpgrade(options, &upgradeRandom) }
        // Reserve a spare machine for the node that joins in a `CopyTrial`.
        plan.spareCount = max(plan.spareCount, 1)
        return Draft(options: options, plan: plan, bucketRandom: random.split("buckets"))
    }

    static func run(_ options: SimulationOptions, trace: @escaping (String) -> Void) -> SimulationResult {
        let run = RegionRun(options)
        for world in run.worlds {
            let region = world.plan.regions.name
            world.trace = options.tracedKey.map { KeyTrace(world, key: $0) { trace("\(region) \($0)") } }
        }
        do throws(Violation) {
            let regions = try LinkedRegions(run.worlds)
            try run.serve(regions)
            try run.converge(regions)
            try run.tryCopies(regions)
        } catch { run.violation = run.violation ?? error }
        var hash = TraceHash()
        for world in run.worlds { hash.record(StableHash.xxh3("\(world.hash)")) }
        return SimulationResult(
            seed: options.seed, traceHash: hash, events: run.worlds.reduce(0) { $0 + $1.events },
            virtualSeconds: Int(run.worlds[0].queue.now.nanoseconds / 1_000_000_000),
            plan: run.worlds.map { "\($0.plan.regions.name): \($0.plan.summary) log=\($0.plan.regions.logBytesMax)" }
                .joined(separator: "; "),
            violation: run.violation, marks: run.worlds.reduce([:]) { $0.merging($1.marks, uniquingKeysWith: +) },
            steps: [:], stepsCrashed: [])
    }

    private func host(in region: Int) -> SimRedisHost? {
        self.worlds[region].members.randomElement(using: &self.random)?.incarnation?.redis
    }

    private func readFeeds() {
        for region in self.worlds.indices {
            if let host = self.host(in: region) { self.mirrors[region].read(at: host) }
        }
    }

    private func serve(_ regions: LinkedRegions) throws(Violation) {
        // Write some data before linking, because a cluster that already has data can become a region.
        for _ in 0..<20 where self.options.plantedBug == nil {
            if let host = self.host(in: 0) { self.workload.act(at: host) }
        }
        try regions.wait(.seconds(1))
        for region in self.worlds.indices.dropFirst() {
            if case .failed(let failure) = try regions.add(region, home: .activeActive) {
                throw Violation("INV 28", "cannot link the regions: \(failure)")
            }
        }
        try regions.wait(.seconds(self.options.plantedBug == nil ? 1 : 5))
        for world in self.worlds {
            world.onWritten = { [unowned self, unowned world] in self.check($1, $2, at: $0, in: world) }
            (world.isServing, world.links.rates) = (true, world.plan.links)
            world.scheduleFaults()
        }
        let seconds = Int64(self.options.virtualSeconds)
        let (end, isLongCut) = (
            regions.now.advanced(by: .seconds(seconds)), seconds >= 3_600 || self.random.chance(1, in: 5)
        )
        var faultAt = regions.now.advanced(by: .seconds(3))
        while regions.now < end, self.violation == nil {
            if regions.now >= faultAt, self.options.faults.contains(.network) {
                if isLongCut { regions.cut(1) } else { self.breakLinks(regions) }
                faultAt = regions.now.advanced(by: .milliseconds(self.random.within(500...9_000)))
            }
            if let host = self.host(in: Int(self.random.below(UInt64(self.worlds.count)))) {
                self.workload.act(at: host)
            }
            if self.random.chance(1, in: 6) { self.readFeeds() }
            try regions.wait(.milliseconds(self.random.within(1...max(120, seconds))))
        }
    }

    private func breakLinks(_ regions: LinkedRegions) {
        let kind = self.options.plantedBug == .linkWithoutMarker ? 3 : self.random.below(6)
        regions.cut(kind < 2 ? Int(self.random.below(UInt64(self.worlds.count))) : nil, isOneWay: kind == 1)
        for way in regions.ways where self.random.chance(1, in: 3) {
            if kind == 2 { way.frames = [(regions.now, nil)] }
            if kind == 3 || kind == 4 {
                way.stalledUntil = regions.now.advanced(by: .milliseconds(self.random.within(100...4_000)))
            }
        }
    }

    /// INV 29: once a tombstone is collected, no disk in any region has or receives a write that it covered.
    private func check(_ request: StorageRequest, _ outcome: StorageOutcome, at node: Int, in world: SimWorld) {
        func refuse(_ siblings: Siblings, of name: ObjectName, _ place: String) {
            guard
                let old = siblings.versions.first(where: { !$0.isEnded && self.dropped[name]?.covers($0.dot) ?? false })
            else { return }
            self.violation =
                self.violation
                ?? Violation(
                    "INV 29", "\(place) has \(old.dot) of \(name), although its tombstone was garbage-collected")
        }
        switch (request, outcome) {
        case (.remove(_, let objects), .removed(let gone)):
            for ((name, _), isGone) in zip(objects, gone)
            where isGone && world.owners(of: name, at: node).contains(node) {
                self.dropped[name, default: VersionVector()].merge(world.nodes[node].disk.siblings(name).context)
                for other in self.worlds { refuse(other.joined(name), of: name, other.plan.regions.name) }
            }
        case (.merge(_, let name, let record, _, _, _), .merged) where self.dropped[name] != nil:
            refuse((try? Siblings(encoded: record)) ?? Siblings(), of: name, "a merge in \(world.plan.regions.name)")
        default: break
        }
    }

    private func converge(_ regions: LinkedRegions) throws(Violation) {
        if let violation = self.violation { throw violation }
        regions.cut(nil)
        for world in self.worlds { try world.heal() }
        try self.upgradeRefusedNodes()
        try regions.wait(.seconds(8))
        try self.expect("INV 8", regions) {
            self.worlds.first { !$0.isAgreed }.map {
                "the nodes of \($0.plan.regions.name) do not agree on the ring: \($0.ringSummary)"
            }
        }
        // If all of a region's machines were replaced during a cut, the operator must supply their addresses.
        for region in self.worlds.indices where self.worlds[region].members.allSatisfy(\.isLate) {
            for other in self.worlds.indices where other != region { try regions.add(region, to: other) }
        }
        for region in self.worlds.indices where regions.removals(in: region).contains(where: { $0 != nil }) {
            throw Violation("copies", "region \(LinkedRegions.names[region]) unlinked itself for no reason")
        }
        // Forced leaves can shrink a region below W nodes. It then accepts no writes, from clients or from other
        // regions.
        guard self.worlds.allSatisfy({ $0.members.count >= $0.plan.writes(at: $0.replicas) }) else { return }
        // Periodic anti-entropy is still off, so the barrier passes only if the nodes have started the necessary
        // comparisons on demand.
        guard case .done = try regions.ask(.admin(.regionBarrier), in: 0) else {
            throw Violation(
                "INV 28",
                "the barrier across regions did not complete after the faults ended: "
                    + "\(self.worlds.indices.map(regions.links))"
            )
        }
        for region in self.worlds.indices where regions.awaitedRegions(in: region).contains(where: { $0 != nil }) {
            throw Violation("INV 28", "region \(LinkedRegions.names[region]) is not ready after a barrier")
        }
        for world in self.worlds { try self.workload.check(world) }
        let tuning = Tuning(slowThreshold: nil, pace: 100, antiEntropyInterval: .seconds(3), scrubPeriod: .seconds(60))
        for world in self.worlds { for machine in world.members { try world.feed(machine.index, .tune(tuning)) } }
        try self.expect("INV 28", regions, self.firstDifference)
        for region in self.worlds.indices {
            try self.workload.check(self.worlds[region])
            try self.workload.check(queue: regions.ask(["LRANGE q 0 -1"], in: region))
        }
        try self.expect("INV 30", regions) {
            self.mirrors.lazy.compactMap(\.firstStale).first
        }
        // Skip this check after clock faults, because a tombstone with a timestamp in the future is not collected.
        guard !self.worlds.contains(where: { $0.plan.faults.contains(.clock) }) else { return }
        try self.expect("INV 29", regions) {
            self.worlds.lazy.compactMap { world in world.storedNames.first { world.joined($0).isDroppable } }.first.map
            { "the tombstone of \($0) was never garbage-collected" }
        }
    }

    private func tryCopies(_ regions: LinkedRegions) throws(Violation) {
        var random = SeededRandom(seed: self.options.seed).split("copies")
        // The trial needs N members in each region, because simulated clients may wait for all N owners.
        let hasAllOwners = self.worlds.allSatisfy { $0.members.count >= $0.replicas }
        guard random.chance(1, in: 2), self.options.plantedBug == nil, hasAllOwners else { return }
        // Stop checking INV 29, because a restored region contains values whose tombstones were collected.
        for world in self.worlds { world.onWritten = nil }
        var trial = CopyTrial(regions, random: random)
        try trial.run()
    }

    /// Upgrades the nodes that are older than a format that some region has adopted. A region may adopt a format at any
    /// time after it has seen all nodes of the other regions support it.
    private func upgradeRefusedNodes() throws(Violation) {
        let adopted = self.worlds.flatMap(\.members).map(\.diskFormat).max() ?? .previous
        for world in self.worlds { try world.upgradeNodes(below: adopted) }
    }

    private func expect(_ invariant: String, _ regions: LinkedRegions, _ objection: () -> String?) throws(Violation) {
        for _ in 0..<240 {
            try self.upgradeRefusedNodes()
            if objection() == nil { return }
            self.readFeeds()
            try regions.wait(.milliseconds(500))
        }
        if let text = objection() { throw Violation(invariant, text) }
    }

    private func firstDifference() -> String? {
        Set(self.worlds.flatMap(\.storedNames)).sorted().first { name in
            Set(self.worlds.flatMap { world in world.owners(of: name).map { world.nodes[$0].disk.storedBody(name) } })
                .count
                > 1
        }.map { "the replicas of \($0) still differ after the faults ended" }
    }
}
