import GyreBase
import GyreCausality
import GyreHistory
import GyreMembership
import GyreMessages
import GyreNode

/// A run in which a spare node takes over from one of four owners, and the old node returns. The history of the strict
/// keys must be linearizable.
package final class TakeoverTrial {
    let world: SimWorld
    let clients: StrictClients
    let keys = ["k", "j"].map { StrictKey(text: $0, kind: .register) }
    private(set) var roles = TakeoverRoles()
    /// The machines that were started to take over.
    private(set) var spares: [Int] = []

    /// Starts the owners and `spareCount` other nodes. These are on hold, or with `isAutomatic`, start only when the old
    /// node is dead, and take over by themselves.
    package init(seed: UInt64, spareCount: Int = 1, isAutomatic: Bool = false) throws {
        let strict = StrictPlan(
            groups: [self.keys, [StrictKey(text: "counter", kind: .counter)]], clientCount: 3, strikeOdds: 1,
            interruptionOdds: 1, outlastsLeases: false, requestTimeout: .seconds(3), startsSloppy: false)
        var plan = SimulationPlan(nodeCount: 4)
        plan.spareCount = spareCount
        plan.replaceAfter = isAutomatic ? .seconds(2) : nil
        plan.strict = strict
        plan.speaksRedis = true
        plan.isStrictRedis = true
        plan.partitionCount = 8
        plan.syncMost = .milliseconds(1)
        plan.thinkTime = .milliseconds(60)
        let random = SeededRandom(seed: seed)
        let options = try SimulationOptions(seed: seed, nodes: plan.nodeCount, faults: [])
        self.world = SimWorld(options: options, plan: plan, keys: [], bucketRandom: random)
        self.world.isCalm = true
        self.clients = StrictClients(self.world, plan: strict, random: random.split("clients"))
        self.clients.history = StrictHistory(clocksAgree: false)
        self.world.strictClients = self.clients
        try self.world.boot()
        try self.world.awaitStrictness()
        self.spares = Array(plan.nodeCount..<plan.machineCount)
        for _ in self.spares where !isAutomatic { try self.world.join(isHeld: true) }
        try self.pass(SimWorld.lockDelay)
        self.assignRoles()
    }

    private func assignRoles() {
        let name = self.keys[0].name
        func rank(_ index: Int) -> UInt64 { StableHash.xxh3(self.id(index).rawValue, seed: name.token.rawValue) }
        let owners = self.world.owners(of: name).sorted { rank($0) < rank($1) }
        let others = self.world.nodes.indices.filter { !owners.contains($0) }
        self.roles = TakeoverRoles(
            first: owners[0], second: owners[1], old: owners[2], other: others[0], new: self.spares[0])
        self.world.messageFilter = MessageFilter(machines: Array(self.world.nodes.indices))
        self.world.ballotBugs.takeover = TakeoverFaults(roles: self.roles)
    }

    /// Begins a takeover on every spare node at once while clients run, and restarts the old node after `delay`. With
    /// `crashes`, a random node loses power at a random moment. Returns whether the old node has kept its position.
    package func returnOldNode(afterMilliseconds delay: Int64, crashes: Bool) throws -> Bool {
        self.world.isServing = true
        self.clients.start()
        try self.pass(.milliseconds(300))
        try self.killOldNode()
        try self.beginTakeover()
        self.world.queue.schedule(.start(node: self.roles.old), after: .milliseconds(delay))
        if crashes {
            try self.pass(.milliseconds(self.world.faultRandom.within(0...delay + 200)))
            let candidates = self.spares + [self.roles.first, self.roles.other]
            try self.restart(candidates[Int(self.world.faultRandom.below(UInt64(candidates.count)))])
        }
        try self.pass(.milliseconds(delay) + SimWorld.lockDelay)
        // A write that only a minority has is lost when its owners are down in turn.
        for index in [self.roles.first, self.roles.second] {
            try self.restart(index)
            try self.pass(SimWorld.lockDelay + .seconds(1))
        }
        self.world.isServing = false
        try self.finish()
        return self.world.nodes[self.roles.old].role == .member
    }

    // MARK: - Steps

    func id(_ index: Int) -> NodeID { self.world.nodes[index].id }

    /// The record that the machine `observer` has of the machine `index`.
    func record(of index: Int, at observer: Int) -> MemberRecord? {
        self.world.nodes[observer].incarnation?.node.membership.record(of: self.id(index))
    }

    func pass(_ span: TimeSpan) throws(Violation) {
        try self.world.run(to: self.world.queue.now.advanced(by: span))
    }

    func wait(until what: String, _ isDone: () -> Bool) throws(Violation) {
        let limit = self.world.queue.now.advanced(by: .seconds(60))
        while !isDone() {
            guard self.world.queue.now < limit else { throw Violation("takeover", "timed out waiting until \(what)") }
            try self.pass(SimWorld.tickInterval)
        }
    }

    private func restart(_ index: Int) throws(Violation) {
        try self.world.stop(index, losingPower: true)
        self.world.queue.schedule(.start(node: index), after: .milliseconds(300))
    }

    func killOldNode() throws(Violation) {
        try self.world.stop(self.roles.old, losingPower: false)
        // This starts the spare nodes that take over by themselves.
        while try self.world.join() != nil {}
        try self.wait(until: "the old node is dead") {
            self.spares.allSatisfy { self.record(of: self.roles.old, at: $0)?.liveness == .dead }
        }
    }

    func beginTakeover() throws(Violation) {
        let old = self.id(self.roles.old)
        for index in self.spares where self.world.nodes[index].isHeld {
            self.world.submit(.once(index, .takeOver(self.id(index), of: old)), after: .zero)
        }
        try self.wait(until: "the takeover has begun") { self.spares.contains { self.world.nodes[$0].replaces == old } }
    }

    /// Ends all faults, admits the spare nodes, lets the cluster converge, and checks the history.
    func finish() throws(Violation) {
        try self.world.checkHistory(self.clients)
        self.world.messageFilter = nil
        self.world.ballotBugs.takeover = nil
        try self.world.heal()
        try self.wait(until: "the takeover has ended") {
            self.spares.allSatisfy { self.record(of: $0, at: $0)?.isTakingOver == false }
        }
        if self.spares.contains(where: { self.record(of: self.roles.old, at: $0)?.state == .removed }) {
            try self.world.stop(self.roles.old, losingPower: false)
            // The hints of its failed writes are never delivered.
            try self.world.loseDisk(of: self.roles.old)
            self.world.nodes[self.roles.old].role = .gone
        }
        for index in self.spares where self.world.nodes[index].isHeld { self.world.submit(.admit(index)) }
        // This allows the time that ring changes need.
        self.world.plan.faults = [.membership]
        try self.world.converge()
        try self.world.awaitReplies(self.clients)
        try self.world.readAll(self.clients, through: self.world.members)
        try self.world.checkHistory(self.clients)
    }
}
