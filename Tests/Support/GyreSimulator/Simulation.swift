import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreNode
import GyreRing
import GyreStorage
import NIOCore

/// Runs simulations. Each run has one seed, one world and one thread. Runs share no state, so a caller may run several
/// in parallel.
package enum Simulation {
    /// The time allowed for the nodes to agree on the ring, at the start and after the faults end.
    static let agreementMost = TimeSpan.seconds(30)
    /// The time allowed for pending ring changes to finish after the faults end.
    static let changesMost = TimeSpan.seconds(120)
    /// The time allowed for all hints to be delivered after the faults end.
    static let handoffMost = TimeSpan.seconds(30)
    /// The time allowed for anti-entropy to make all owners equal after the faults end.
    static let equalityMost = TimeSpan.seconds(110)

    /// Runs one seed to its end, or to the first violation. `trace` receives the lines about `options.tracedKey`.
    package static func run(
        _ options: SimulationOptions, trace: @escaping (String) -> Void = { _ in }
    ) -> SimulationResult {
        if options.faults.contains(.addresses) { return IdentityWorld.run(options) }
        if options.faults.contains(.marks) { return MarkWorld.run(options) }
        if options.regions > 1 { return RegionRun.run(options, trace: trace) }
        let world =
            switch options.workload {
            case .mixed, .ordered: SimWorld(options: options)
            case .strict: SimWorld(strict: options)
            case .backup: SimWorld(backup: options)
            }
        world.trace = options.tracedKey.map { KeyTrace(world, key: $0, write: trace) }
        var violation: Violation?
        do throws(Violation) {
            if let strict = world.plan.strict {
                try world.runStrict(strict)
            } else if options.workload == .backup {
                try world.runBackups()
            } else {
                try world.boot()
                try world.serve()
                try world.converge()
            }
        } catch {
            violation = error
        }
        world.hash.record(world.events)
        return SimulationResult(
            seed: options.seed, traceHash: world.hash, events: world.events,
            virtualSeconds: Int(world.queue.now.nanoseconds / 1_000_000_000), plan: world.plan.summary,
            violation: violation, marks: world.marks, steps: world.steps, stepsCrashed: world.stepsCrashed,
            stepsCanceled: world.cancellations.steps)
    }
}

/// The phases of a run: start, safety under faults, healing and convergence.
extension SimWorld {
    /// Starts all nodes and waits until they agree on the ring.
    func boot() throws(Violation) {
        if self.plan.startsWithoutID {
            let records = self.members.map { MemberRecord(node: $0.id, name: "n\($0.index + 1)", address: $0.address) }
            for machine in self.members { try machine.disk.storeClusterWithoutID(records) }
        }
        for index in self.members.map(\.index) {
            // Start the seeds promptly. A node that reaches no seed forms its own cluster, and the writes that it
            // acknowledges become unreadable when the two clusters merge.
            let isSeed = index == 0 || index == self.plan.nodeCount - 1
            let most = self.plan.opensEarly && isSeed ? 300 : self.plan.startSpread.wholeMilliseconds
            self.queue.schedule(.start(node: index), after: .milliseconds(self.random.within(0...most)))
        }
        if self.plan.opensEarly { try self.openEarly() }
        try self.awaitAgreement("after the start")
    }

    /// Starts the clients immediately. In half of the runs, also stops a node within two seconds and restarts it later.
    private func openEarly() throws(Violation) {
        self.letClientsIn()
        guard self.faultRandom.chance(1, in: 2) else { return }
        try self.run(until: self.queue.now.advanced(by: .milliseconds(self.faultRandom.within(0...2_000))))
        let victim = Int(self.faultRandom.below(UInt64(self.plan.nodeCount)))
        try self.stop(victim, losingPower: false)
        self.queue.schedule(.start(node: victim), after: .milliseconds(self.faultRandom.within(1...15_000)))
    }

    private func letClientsIn() {
        self.isServing = true
        for client in self.workload.clients.indices {
            self.queue.schedule(.clientWakes(client), after: self.workload.drawPause(client))
        }
    }

    /// Runs the clients while faults are injected.
    func serve() throws(Violation) {
        if !self.isServing { self.letClientsIn() }
        self.links.rates = self.plan.links
        self.scheduleFaults()
        if self.plan.races { self.scheduleRace() }
        if self.plan.speaksRedis { self.queue.schedule(.redisClient, after: .milliseconds(100)) }
        if self.plan.switchesMode { self.queue.schedule(.modeSwitch, after: .milliseconds(100)) }
        let span = TimeSpan.seconds(Int64(self.options.virtualSeconds))
        try self.run(until: self.queue.now.advanced(by: span))
    }

    /// Ends all faults, and checks that all owners converge and have every acknowledged write.
    func converge() throws(Violation) {
        try self.heal()
        try self.run(until: self.queue.now.advanced(by: .seconds(8)))
        try self.awaitRecovery()
        try self.awaitAgreement("after the faults ended")
        try self.awaitClusterID()
        if self.plan.setsBuckets { try self.convergeBuckets() }
        if self.plan.managesUsers { try self.convergeAccess() }
        try self.awaitHandoff()
        if self.plan.queries { try self.awaitIndexEntries() }
        try self.awaitEquality()
        let collected = self.marks[.tombstoneCollected]
        let hasExpiringValue = self.redisNames.contains { name in
            self.joined(name).versions.contains { $0.expiry != nil }
        }
        try self.readEverything()
        // Owners drop a tombstone or an expired value at different times, so wait for them to converge again.
        if hasExpiringValue || self.marks[.tombstoneCollected] != collected { try self.awaitEquality() }
        if let difference = self.firstDifference() { throw difference }
        if self.backups == nil { try self.checkRedis() }
        for name in self.workload.names {
            try self.checkOwners(of: name)
            let owners = self.owners(of: name)
            guard let first = owners.first else { throw Violation("INV 8", "\(name) has no owner") }
            let siblings = self.nodes[first].disk.siblings(name)
            try self.oracle.checkFinal(siblings, of: name)
            if let bytes = self.nodes[first].disk.storedBody(name) { self.hash.record(bytes) }
        }
    }

    /// INV 8: within bounded time, all live nodes agree on the placement of every partition.
    func awaitAgreement(_ when: String) throws(Violation) {
        let changes = self.plan.faults.contains(.membership) || self.plan.faults.contains(.replicas)
        let most = changes ? Simulation.changesMost : Simulation.agreementMost
        let limit = self.queue.now.advanced(by: most)
        try self.poll(until: limit, isDone: { self.isAgreed })
        if self.isAgreed { return }
        throw Violation("INV 8", "the nodes do not agree on the ring \(when): \(self.ringSummary)")
    }

    /// Each node's view of the ring, for the message of a violation.
    var ringSummary: String {
        let rings = self.nodes.map { machine in
            "\(machine.index) \(machine.role): "
                + (machine.incarnation.map {
                    "\(hexadecimal($0.node.ring.hash)) \($0.node.membership.me.state) version \($0.node.ringState.version)"
                        + " of \($0.node.ringState.base.count) next \($0.node.ringState.next?.count ?? 0)"
                        + " marks \($0.node.ringState.marks.map(\.stage.rawValue)) labels \($0.node.membership.me.labels.map(\.name))"
                        + " members \($0.node.membership.members.map { "\($0.name) \($0.state) \($0.liveness)" })"
                } ?? "down")
        }
        return "\(rings), requested changes \(self.operatorRequests)"
    }

    /// INV 33: the cluster has exactly one ID within bounded time. One that began without an ID needs a ring change.
    private func awaitClusterID() throws(Violation) {
        let hasOneID = {
            guard let id = self.witness?.clusterID else { return false }
            return self.members.allSatisfy { $0.clusterID == id && $0.incarnation?.node.ringState.clusterID == id }
        }
        try self.poll(until: self.queue.now.advanced(by: Simulation.agreementMost), isDone: hasOneID)
        guard hasOneID() else {
            let ids = self.members.map { "\($0.index): \($0.clusterID?.description ?? "none")" }
            throw Violation("INV 33", "the nodes do not agree on a cluster ID after the faults ended: \(ids)")
        }
        if self.plan.startsWithoutID { self.mark(.gainedClusterID) }
        try self.awaitAgreement("after the cluster got its ID")
    }

    /// INV 10: every hint is delivered within bounded time.
    private func awaitHandoff() throws(Violation) {
        let limit = self.queue.now.advanced(by: Simulation.handoffMost)
        let isDone = { self.nodes.allSatisfy { $0.disk.engine.hintBacklogs.isEmpty } }
        try self.poll(until: limit, isDone: isDone)
        guard !isDone() else { return }
        let left = self.nodes.map { "\($0.index): \($0.disk.engine.hintBacklogs.map(\.count))" }
        throw Violation("INV 10", "hints remain 30 s after the faults ended: \(left)")
    }

    /// INV 7: hints and anti-entropy make all owners equal within bounded time, without any reads.
    private func awaitEquality() throws(Violation) {
        let limit = self.queue.now.advanced(by: Simulation.equalityMost)
        while self.firstDifference() != nil, self.queue.now < limit {
            let next = min(limit, self.queue.now.advanced(by: .seconds(1)))
            try self.run(until: next)
        }
        if let difference = self.firstDifference() { throw difference }
    }

    var isAgreed: Bool {
        guard self.operatorRequests.isEmpty, let hash = self.witness?.incarnation?.node.ring.hash else { return false }
        let members = self.members
        return members.allSatisfy { machine in
            guard let incarnation = machine.incarnation else { return false }
            return incarnation.node.isServing && incarnation.node.ring.members.count == members.count
                && incarnation.node.ring.hash == hash && incarnation.node.ringState.version > 0
                && incarnation.node.ringState.next == nil
                && incarnation.node.membership.members.count { $0.state.ownsRanges } == members.count
                && members.allSatisfy { other in
                    other.index == machine.index
                        || incarnation.node.membership.isAlive(other.id)
                            && self.connections.isWhole(machine.index, other.index)
                }
        } && members.allSatisfy { $0.incarnation?.node.isRingSettled ?? false }
    }

    /// Reads every key with R = N through each of the `finalReaders`, which also triggers read repair.
    private func readEverything() throws(Violation) {
        let reads = UInt8(min(self.replicas, self.members.count))
        self.finalReads = (0, 0)
        for key in self.workload.names.indices {
            for node in self.finalReaders.map(\.index) {
                let request = GetRequest(name: self.workload.names[key], reads: .count(reads))
                var operation = ClientOperation(
                    client: nil, kind: .get, key: key, request: .get(request), node: node)
                operation.before = self.acknowledgedWrites(key)
                self.operations.append(operation)
                self.finalReads.pending += 1
                self.ask(self.operations.count - 1)
            }
        }
        try self.run(until: self.queue.now.advanced(by: .seconds(5)), isDone: { self.finalReads.pending == 0 })
        try self.run(until: self.queue.now.advanced(by: .seconds(1)))
    }

    /// The owners of an object in both the current and the next ring, as one node sees them during a ring change.
    func allOwners(of name: ObjectName, at index: Int) -> [Int] {
        var owners = self.owners(of: name, at: index)
        guard let other = self.nodes[index].incarnation?.node.otherRing else { return owners }
        for node in other.owners(of: other.partition(of: name.token)) {
            if let place = self.indexByID[node], !owners.contains(place) {
                owners.append(place)
            }
        }
        return owners
    }

    /// The owners of an object according to the node at `index`. Without an index, this uses `witness`, which assumes
    /// that all nodes agree.
    func owners(of name: ObjectName, at index: Int? = nil) -> [Int] {
        let machine = index.map { self.nodes[$0] } ?? self.witness
        guard let ring = machine?.incarnation?.node.ring, !ring.members.isEmpty else { return [] }
        return ring.owners(of: ring.partition(of: name.token)).compactMap { self.indexByID[$0] }
    }

    /// Returns the first violation of INV 7 (all owners store identical bytes) or INV 9 (only owners store a key).
    private func firstDifference() -> Violation? {
        for name in self.workload.names + self.redisNames {
            let owners = self.owners(of: name)
            guard let first = owners.first else { continue }
            for machine in self.members where !owners.contains(machine.index) && machine.disk.storedBody(name) != nil {
                return Violation(
                    "INV 9", "node \(machine.index) stores \(String(buffer: name.key)) but does not own it")
            }
            let expected = self.nodes[first].disk.storedBody(name)
            for owner in owners.dropFirst() where self.nodes[owner].disk.storedBody(name) != expected {
                let a = self.nodes[first].disk.siblings(name)
                let b = self.nodes[owner].disk.siblings(name)
                return Violation(
                    "INV 7",
                    "the replicas of \(String(buffer: name.key)) still differ after the faults ended "
                        + "(rejected reads: \(self.finalReads.refused)): node \(first) stores "
                        + "\(a.versions.map(\.dot)) with context \(a.context.entries), and node \(owner) stores "
                        + "\(b.versions.map(\.dot)) with context \(b.context.entries)"
                )
            }
        }
        return nil
    }

    private func checkOwners(of name: ObjectName) throws(Violation) {
        let owners = self.owners(of: name)
        guard Set(owners).count == min(self.replicas, self.members.count) else {
            throw Violation("INV 8", "\(String(buffer: name.key)) has the wrong number of owners: \(owners)")
        }
        for machine in self.members where !owners.contains(machine.index) && machine.disk.storedBody(name) != nil {
            throw Violation("INV 9", "node \(machine.index) stores \(String(buffer: name.key)) but does not own it")
        }
    }
}
