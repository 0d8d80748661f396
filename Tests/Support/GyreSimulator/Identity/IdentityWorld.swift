import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreStorage
import GyreWire
import NIOCore

/// The simulated world for `--faults addresses`: up to two clusters of the same name on one network.
///
/// `SimWorld` assumes one cluster, fixed addresses and symmetric connections. This world assumes none of them, and has
/// only the clients and checkers that concern cluster identity. It is confined to the thread that runs it.
///
/// This world does not model DNS, regions, the removal of members, `GyreClient`, or the queries that a server sends to
/// its peers before it starts its node.
final class IdentityWorld {
    /// The events that can be scheduled.
    enum Event {
        case start(IdentityMachine)
        /// An event for a process. It is ignored if the process has stopped.
        case process(IdentityMachine, IdentityMachine.Process, ProcessEvent)
        case link(DialledLink, LinkEvent)
        case action(IdentityPlan.Action)
        case fault(FaultClass)
        /// The network partition with this number ends.
        case mend(number: Int)
        case clientWakes
    }

    enum ProcessEvent {
        case tick
        case input(NodeInput)
        case diskRead(StorageRequest)
        case diskWrite
        case diskSync
    }

    private static let tickInterval = TimeSpan.milliseconds(10)
    private static let ticksPerSecond = 100

    let options: SimulationOptions
    let plan: IdentityPlan
    var queue = EventQueue<Event>()
    var links: LinkModel
    private(set) var machines: [IdentityMachine] = []
    /// The random stream for faults and downtimes.
    var faultRandom: SeededRandom
    /// The random stream for client actions.
    var clientRandom: SeededRandom
    /// The random stream for node IDs, and for the seeds of disks and nodes.
    private var nodeRandom: SeededRandom
    /// Whether faults occur.
    var isFaulty = false
    /// Whether clients write.
    var isServing = true
    /// Counts network partitions, so that the scheduled end of an old one does not end a new one.
    var partitionNumber = 0
    var writes: [ClientWrite] = []
    var writeIndices: [ObjectName: Int] = [:]
    /// The cluster that each node identity, past or present, was started for.
    private(set) var intendedClusters: [NodeID: IntendedCluster] = [:]
    /// For each cluster, the first cluster ID that one of its nodes synced to disk.
    var clusterIDs: [IntendedCluster: ClusterID] = [:]
    var hash = TraceHash()
    private var events: UInt64 = 0
    private var marks: [CoverageMark: UInt64] = [:]

    private init(options: SimulationOptions) {
        let root = SeededRandom(seed: options.seed)
        self.options = options
        self.plan = IdentityPlan(options: options)
        self.links = LinkModel(nodeCount: self.plan.machines.count, rates: LinkRates(), random: root.split("links"))
        self.faultRandom = root.split("faults")
        self.clientRandom = root.split("clients")
        self.nodeRandom = root.split("nodes")
        for (index, setup) in self.plan.machines.enumerated() {
            let id = self.drawIdentity(for: setup.cluster)
            self.machines.append(IdentityMachine(index: index, setup: setup, id: id, disk: self.drawDisk(for: setup)))
        }
    }

    /// Runs one seed to its end, or to the first violation.
    static func run(_ options: SimulationOptions) -> SimulationResult {
        let world = IdentityWorld(options: options)
        var violation: Violation?
        do throws(Violation) {
            try world.establishClusters()
            try world.playScenario()
            try world.heal()
            try world.checkOutcome()
        } catch {
            violation = error
        }
        return SimulationResult(
            seed: options.seed, traceHash: world.hash, events: world.events,
            virtualSeconds: Int(world.queue.now.nanoseconds / 1_000_000_000), plan: world.plan.summary,
            violation: violation, marks: world.marks, steps: [:], stepsCrashed: [])
    }

    private func establishClusters() throws(Violation) {
        try self.migrateDisks()
        let established = self.machines.filter(\.setup.isEstablished)
        for machine in established { self.start(machine, within: 0...300) }
        self.queue.schedule(.clientWakes, after: .zero)
        try self.awaitSettled(established, "after the start")
    }

    private func migrateDisks() throws(Violation) {
        let migrated = self.machines.filter(\.setup.isMigrated)
        let records = migrated.map { machine in
            MemberRecord(
                node: machine.id, name: machine.setup.name, address: machine.setup.address,
                labels: machine.setup.isHeld ? [MemberLabel(name: MemberRecord.holdLabel, value: "yes")] : [])
        }
        for machine in migrated {
            try machine.disk.storeClusterWithoutID(records, missedLastJoin: machine.setup.isHeld)
            self.mark(.upgraded)
            self.inventID(at: machine)
        }
    }

    private func playScenario() throws(Violation) {
        self.isFaulty = true
        var duration = TimeSpan.seconds(Int64(self.options.virtualSeconds))
        for (time, action) in self.plan.script {
            self.queue.schedule(.action(action), after: time)
            duration = max(duration, time)
        }
        for fault in self.plan.faults { self.scheduleFault(fault) }
        try self.run(for: duration)
    }

    /// Advances the clock by `span`, processing the events that become due.
    func run(for span: TimeSpan) throws(Violation) {
        let limit = self.queue.now.advanced(by: span)
        while let event = self.queue.next(until: limit) {
            self.events += 1
            self.hash.record(UInt64(bitPattern: self.queue.now.nanoseconds))
            try self.take(event)
        }
        self.queue.pass(to: limit)
    }

    func mark(_ mark: CoverageMark) { self.marks[mark, default: 0] += 1 }

    private func take(_ event: Event) throws(Violation) {
        switch event {
        case .start(let machine): try self.start(machine)
        case .process(let machine, let process, let event):
            if machine.process === process { try self.take(event, at: machine, process) }
        case .link(let link, let event): try self.take(event, on: link)
        case .action(let action): self.perform(action)
        case .fault(let fault): self.onFault(fault)
        case .mend(let number): if number == self.partitionNumber { self.links.mendAll() }
        case .clientWakes: try self.onClientWakes()
        }
    }

    private func take(
        _ event: ProcessEvent, at machine: IdentityMachine, _ process: IdentityMachine.Process
    ) throws(Violation) {
        switch event {
        case .tick:
            self.schedule(.tick, at: machine, after: Self.tickInterval)
            process.ticks += 1
            if process.ticks % Self.ticksPerSecond == 0 {
                self.continueDials(of: machine, process)
                self.dropSilentSeeds(of: machine, process)
            }
            try self.feed(machine, .tick)
        case .input(let input): try self.feed(machine, input)
        case .diskRead(let request): try self.feed(machine, .storage(machine.disk.read(request)))
        case .diskWrite:
            for (request, _, _) in machine.disk.writeQueue() { try self.checkStored(request, at: machine) }
            self.schedule(.diskSync, at: machine, after: machine.disk.drawSync())
        case .diskSync:
            let replies = machine.disk.sync()
            if machine.disk.isBusy { self.schedule(.diskWrite, at: machine, after: machine.disk.drawWrite()) }
            for reply in replies { try self.feed(machine, .storage(reply)) }
            try self.hurryFounding(at: machine)
        }
    }

    /// Schedules an event for the process that runs on `machine` now.
    func schedule(_ event: ProcessEvent, at machine: IdentityMachine, after span: TimeSpan) {
        if let process = machine.process { self.queue.schedule(.process(machine, process, event), after: span) }
    }

    // MARK: - Nodes

    func drawIdentity(for cluster: IntendedCluster?) -> NodeID {
        let id = NodeID(rawValue: self.nodeRandom.next() | 1)
        self.intendedClusters[id] = cluster
        return id
    }

    func drawDisk(for setup: IdentityPlan.Machine) -> SimDisk {
        SimDisk(
            bug: nil, syncMost: setup.syncMost, hintBytesMax: 1 << 30,
            random: SeededRandom(seed: self.nodeRandom.next()))
    }

    /// Starts a machine after a random delay, unless it is running by then.
    func start(_ machine: IdentityMachine, within milliseconds: ClosedRange<Int64>) {
        self.queue.schedule(.start(machine), after: .milliseconds(self.faultRandom.within(milliseconds)))
    }

    private func start(_ machine: IdentityMachine) throws(Violation) {
        guard machine.process == nil, !machine.isEvicted else { return }
        try self.checkChangeOfID(to: machine.clusterID, at: machine)
        let now = IdentityMachine.clocks(at: self.queue.now, startedAt: self.queue.now)
        let process: IdentityMachine.Process
        do {
            process = IdentityMachine.Process(
                node: try self.makeNode(for: machine, at: now), random: SeededRandom(seed: self.nodeRandom.next()),
                startedAt: self.queue.now)
        } catch {
            throw Violation("start", "node \(machine.index) refuses to start: \(error)")
        }
        machine.process = process
        self.schedule(.tick, at: machine, after: Self.tickInterval)
        var effects: [NodeEffect] = []
        process.node.start(at: now, into: &effects)
        try self.carryOut(effects, of: machine)
        try self.checkSeparation(of: machine)
    }

    private func makeNode(for machine: IdentityMachine, at now: Now) throws -> Node {
        let setup = machine.setup
        let majority = self.plan.replicas / 2 + 1
        var options = NodeOptions(
            quorum: try Quorum(replicas: self.plan.replicas, reads: majority, writes: majority), cluster: "simulated")
        options.partitionCount = 8
        options.exchange.interval = .seconds(10)
        options.replaceAfter = .seconds(5)
        options.ringChange.proposalDelay = self.plan.ringChangeTimeout
        options.membership.formsCluster = !setup.isHeld
        var labels: [MemberLabel] = []
        if setup.isHeld { labels.append(MemberLabel(name: MemberRecord.holdLabel, value: "yes")) }
        if let old = machine.replaces {
            labels.append(MemberLabel(name: MemberRecord.replacesLabel, value: old.description))
        }
        // Each name has its own zone, so that a node replaces only a dead node with its name. All others return.
        var record = MemberRecord(
            node: machine.id, name: setup.name, address: setup.address, zone: setup.name, labels: labels)
        record.note(format: .current, disk: machine.diskFormat)
        var recovered = machine.disk.recovered
        if self.options.plantedBug == .giveUpIDDespiteData { recovered.holdsObjects = false }
        var known: [MemberRecord] = []
        if let bytes = recovered.members {
            var reader = ByteReader(bytes)
            known = try MemberRecord.list(decoding: &reader)
        }
        return try Node(
            options: options, me: record, seeds: setup.seeds, known: known, recovered: recovered,
            clusterID: machine.clusterID, now: now)
    }

    /// Gives `input` to a running node, carries out its effects and checks its state.
    func feed(_ machine: IdentityMachine, _ input: NodeInput) throws(Violation) {
        guard let process = machine.process else { return }
        var effects: [NodeEffect] = []
        process.node.step(input, at: process.clocks(at: self.queue.now), random: &process.random, into: &effects)
        if let wrong = process.node.checkInvariants() {
            throw Violation("INV 16", "on node \(machine.index): \(wrong)")
        }
        // Skip the checks for a tick without effects, because it has changed neither the members nor the ring.
        if case .tick = input, effects.isEmpty { return }
        try self.checkSeparation(of: machine)
        try self.carryOut(effects, of: machine)
    }

    private func carryOut(_ effects: [NodeEffect], of machine: IdentityMachine) throws(Violation) {
        // The machine may crash between two effects.
        for effect in effects where machine.process != nil {
            self.hash.record(effect)
            switch effect {
            case .send(let node, let message): try self.send(message, from: machine, to: node)
            case .dial(let address): self.dial(address, from: machine)
            case .store(let request): self.store(request, at: machine)
            case .reply(let address, let response): self.onReply(response, to: address, from: machine)
            case .persist(let members):
                var writer = ByteWriter()
                do { try MemberRecord.encode(members, into: &writer) } catch {
                    throw Violation("wire", "node \(machine.index) has members that cannot be encoded: \(error)")
                }
                self.store(.keep(StorageTag(rawValue: 0), document: .members, writer.finish()), at: machine)
            case .notePlace(let old): machine.replaces = old
            case .keepFormat(let isCurrent): machine.diskFormat = isCurrent ? .current : .previous
            case .keepClusterID(let id, let peers):
                try self.checkChangeOfID(to: id, at: machine)
                machine.clusterID = id
                self.disconnect(machine, except: peers)
                self.mayCrashAfterID(machine)
            case .visit(let step): self.mayCrash(machine, at: step)
            case .event, .link: break
            }
        }
    }

    private func store(_ request: StorageRequest, at machine: IdentityMachine) {
        if request.isRead {
            self.schedule(.diskRead(request), at: machine, after: machine.disk.drawRead().before)
        } else if machine.disk.enqueue(request) {
            self.schedule(.diskWrite, at: machine, after: machine.disk.drawWrite())
        }
    }
}
