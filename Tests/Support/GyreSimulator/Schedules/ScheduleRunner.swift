import GyreBase
import GyreCausality
import GyreHistory
import GyreNode

/// The client history of a schedule, and the result of checking it.
package struct ScheduleOutcome: Sendable {
    /// One line for each operation, including the final reads.
    package let history: [String]
    /// The first invariant that was violated.
    package let violation: Violation?
}

/// Runs a schedule on real nodes, and checks the history of its clients.
package struct ScheduleRunner {
    /// The time that passes after each step. It is enough for a command whose messages all pass.
    private static let stepSpan = TimeSpan.milliseconds(10)
    /// How long `ask` waits for a reply.
    private static let replyMax = TimeSpan.seconds(10)

    private let world: SimWorld
    private let clients: StrictClients
    private let key: StrictKey

    /// Runs a schedule with the seed, the injected bug and the traced key of `options`.
    package static func run(
        _ schedule: Schedule, options: SimulationOptions, trace: @escaping (String) -> Void = { _ in }
    ) -> ScheduleOutcome {
        let runner = ScheduleRunner(schedule, options: options)
        var violation: Violation?
        do throws(Violation) {
            try runner.start()
            runner.world.trace = options.tracedKey.map { KeyTrace(runner.world, key: $0, write: trace) }
            for (name, index) in zip(Schedule.nodeNames, runner.world.messageFilter?.machines ?? []) {
                runner.world.trace?.note("\(name) is node \(index)")
            }
            for step in schedule.steps { try runner.perform(step) }
            try runner.check()
        } catch {
            violation = error
        }
        return ScheduleOutcome(history: runner.clients.history.operations.map { "\($0)" }, violation: violation)
    }

    private init(_ schedule: Schedule, options: SimulationOptions) {
        self.key = StrictKey(text: Schedule.key, kind: schedule.hasWeakPuts ? .mixedQuorums : .register)
        let strict = StrictPlan(
            groups: [[self.key, StrictKey(text: Schedule.otherKey, kind: .register)]], clientCount: 0, strikeOdds: 1,
            interruptionOdds: 1, outlastsLeases: false, requestTimeout: .seconds(3), startsSloppy: false)
        var plan = SimulationPlan(nodeCount: schedule.nodeCount)
        plan.strict = strict
        plan.speaksRedis = true
        plan.isStrictRedis = true
        plan.refusesWeakWrites = false
        plan.partitionCount = 8
        plan.syncMost = .microseconds(200)
        plan.exchangeInterval = .seconds(2)
        if schedule.collectsTombstones { plan.collect(every: .seconds(1)) }
        let random = SeededRandom(seed: options.seed)
        self.world = SimWorld(options: options, plan: plan, keys: [], bucketRandom: random)
        self.world.links.rates.latencyLeast = .microseconds(100)
        self.world.links.rates.latencySpread = .zero
        for machine in self.world.nodes { machine.wallOffset = 0 }
        self.clients = StrictClients(self.world, plan: strict, random: random.split("clients"))
        self.clients.history = StrictHistory(clocksAgree: schedule.hasTimelyBallots)
    }

    /// Starts the cluster, and names its nodes.
    private func start() throws(Violation) {
        try self.world.boot()
        try self.pass(SimWorld.lockDelay)
        try self.world.awaitStrictness()
        // Sort the owners into lock order. A node locks the key at itself and at the first other owner in this order.
        func rank(_ index: Int) -> UInt64 {
            StableHash.xxh3(self.world.nodes[index].id.rawValue, seed: self.key.name.token.rawValue)
        }
        let owners = self.world.owners(of: self.key.name).sorted { rank($0) < rank($1) }
        let others = self.world.nodes.indices.filter { !owners.contains($0) }
        self.world.messageFilter = MessageFilter(machines: owners + others)
    }

    private func perform(_ step: Schedule.Step) throws(Violation) {
        switch step {
        case .send(let request, let node, let awaitsReply):
            try self.send(request, to: node, awaitsReply: awaitsReply)
        case .rule(let rule):
            self.world.messageFilter?.rules.append(rule)
            return
        case .release(let rule):
            try self.release(rule)
        case .run(let span):
            return try self.pass(span)
        case .kill(let node):
            try self.world.stop(self.machine(node).index, losingPower: false)
        case .start(let node):
            try self.world.start(self.machine(node).index)
        case .wipe(let node):
            guard !self.world.hasLostDisk else { throw Violation("schedule", "only one disk can be lost") }
            try self.world.stop(self.machine(node).index, losingPower: false)
            try self.world.loseDisk(of: self.machine(node).index)
        case .pause(let node, let span):
            self.world.pause(self.machine(node).index, for: span)
        case .skip(let node, let span):
            self.world.skipTime(at: self.machine(node).index, by: span)
        case .stall(let node, let span):
            self.machine(node).diskResumesAt = self.world.queue.now.advanced(by: span)
        }
        try self.pass(Self.stepSpan)
    }

    private func send(_ request: Schedule.Request, to node: Int, awaitsReply: Bool) throws(Violation) {
        let name = Schedule.nodeNames[node]
        guard let host = self.machine(node).incarnation?.redis else {
            throw Violation("schedule", "a command is sent to \(name), which is down")
        }
        var isAnswered = false
        let client = "client at \(name)"
        switch request {
        case .commands(let commands) where commands.count == 1:
            self.clients.pipeline(commands, as: client, at: host) { isAnswered = true }
        case .commands(let commands):
            self.clients.transact(commands, requiring: nil, as: client, on: host.connect(), at: host) {
                isAnswered = true
            }
        case .weakPut:
            self.clients.put(self.key, as: client, at: host) { isAnswered = true }
        case .touch:
            host.connect().send([self.key.touch]) { _ in isAnswered = true }
        }
        guard awaitsReply else { return }
        try self.world.run(until: self.world.queue.now.advanced(by: Self.replyMax), isDone: { isAnswered })
    }

    private func release(_ rule: MessageRule) throws(Violation) {
        self.world.messageFilter?.rules.append(rule)
        for delayed in self.world.messageFilter?.takeDelayed(matching: rule) ?? []
        where self.world.nodes[delayed.to].incarnationNumber == delayed.receiverIncarnation {
            self.world.trace?.onMessage(delayed.message, from: delayed.from, to: delayed.to, hasArrived: true)
            try self.world.receive(delayed.message, from: delayed.from, as: delayed.sender, at: delayed.to)
        }
    }

    /// Ends all faults, lets the cluster converge, and reads the keys through every node. Held messages are lost.
    private func check() throws(Violation) {
        try self.world.checkHistory(self.clients)
        self.world.messageFilter = nil
        try self.world.converge()
        try self.world.awaitReplies(self.clients)
        try self.world.readAll(self.clients, through: self.world.members)
        try self.world.checkHistory(self.clients)
        if self.key.kind == .mixedQuorums { try self.clients.history.checkLastWrite(of: self.key) }
    }

    private func machine(_ node: Int) -> SimNode {
        guard let filter = self.world.messageFilter else { preconditionFailure("the nodes have no names yet") }
        return self.world.nodes[filter.machines[node]]
    }

    private func pass(_ span: TimeSpan) throws(Violation) {
        try self.world.run(to: self.world.queue.now.advanced(by: span))
    }
}
