import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreNode
import GyreRedis
import GyreRing
import GyreStorage
import GyreWire
import NIOCore

/// A whole cluster with its clients, links, disks and clocks, driven by one event queue on one thread.
///
/// Each concern has its own random stream split from the seed, so that a new draw in one does not shift the others.
/// This is a class only because its nodes are noncopyable. It is confined to the thread that runs it.
final class SimWorld {
    /// How often a node gets a tick.
    static let tickInterval = TimeSpan.milliseconds(10)

    /// The fixed parameters of the run.
    let options: SimulationOptions
    /// The parameters drawn from the seed.
    var plan: SimulationPlan
    /// The scheduled events.
    var queue = EventQueue<WorldEvent>()
    /// The latencies and faults of the network.
    var links: LinkModel
    /// The open connections between nodes.
    var connections: Connections
    var nodes: [SimNode] = []
    /// The index of each machine in `nodes`.
    var indexByID: [NodeID: Int] = [:]
    private var indexByAddress: [PeerAddress: Int] = [:]
    /// Generates the clients' operations.
    var workload: Workload
    /// Every client operation so far.
    var operations: [ClientOperation] = []
    /// Checks all records and replies against the history of writes.
    var oracle: Oracle
    /// The random stream for faults.
    var faultRandom: SeededRandom
    /// The random stream for timings other than faults, such as those of handshakes and clients.
    var random: SeededRandom
    /// The random stream for the restarts of an upgrade.
    var upgradeRandom: SeededRandom
    /// The random stream for changes to bucket properties.
    var bucketRandom: SeededRandom
    /// The random stream for the latencies of clock messages.
    var clockRandom: SeededRandom
    /// The random stream for key listings.
    var listRandom: SeededRandom
    /// The bucket clear in progress, if any.
    var clearing: Clearing?
    var clearRandom: SeededRandom
    /// All races between clients so far.
    var races: [Race] = []
    var raceRandom: SeededRandom
    /// The sum of the `lockedByFew` counters of all stopped incarnations.
    var lockedByFewBefore: UInt64 = 0
    /// The history of the Redis clients.
    var redis: RedisHistory
    /// The clients of the strict workload.
    var strictClients: StrictClients?
    /// The backups of the backup workload.
    var backups: SimBackups?
    /// The random stream for switches between strict mode and available mode.
    var modeRandom: SeededRandom
    /// Holds and drops messages while a schedule runs.
    var messageFilter: MessageFilter?
    /// The state of the injected ballot bugs.
    var ballotBugs = BallotBugState()
    /// Prints what happens to one key.
    var trace: KeyTrace?
    /// Counts the messages between nodes during a trial.
    var tally: MessageTally?
    /// The operators' changes to users.
    var users: SimUsers
    /// Keys that some client has tried to delete.
    var keysDeleted: Set<Int> = []
    /// The merge of all acknowledged changes to each bucket.
    var acknowledgedBuckets: [BucketName: BucketRecord] = [:]
    /// The hash of everything that has happened in the run.
    var hash = TraceHash()
    /// The number of events processed.
    var events: UInt64 = 0
    /// How often each coverage mark was reached.
    var marks: [CoverageMark: UInt64] = [:]
    /// Whether clients keep sending requests.
    var isServing = false
    /// Whether fault injection is suspended while the clients keep running.
    var isCalm = false
    /// Counts network partitions, so that the scheduled end of an old one does not end a new one.
    var partitionNumber: UInt64 = 0
    /// The numbers of final reads that are still pending, and that were refused.
    var finalReads = (pending: 0, refused: 0)
    /// The operator requests that are not complete yet.
    var operatorRequests: [OperatorRequest] = []
    /// How often each ring change step was reached.
    var steps: [RingStep: UInt64] = [:]
    /// The ring change steps at which a node has crashed in this run.
    var stepsCrashed: [RingStep] = []
    var cancellations: SimCancellations

    /// The acknowledged writes of each key. `acknowledgedCopies` counts the disks that had each write when it was
    /// acknowledged.
    var acknowledged: [[Acknowledged]]
    var acknowledgedCopies: [UInt64: Int] = [:]
    /// The only node whose disk may be lost or corrupted in this run. The replicas cannot tolerate damage to more than
    /// one disk at a time.
    var victim: Int?
    /// For each key, how often a node has removed it after handing it over.
    var handedOver: [Int: Int] = [:]
    /// The keys whose records were corrupted on the disk of `victim`.
    var rotted: Set<Int> = []
    var salvages = SimSalvages()
    /// Whether `victim` has lost its whole disk.
    var hasLostDisk = false
    /// The messages that an injected bug has redirected.
    var redirections: [RedirectionKey: Redirection] = [:]
    /// The last write forwarded between each pair of nodes, which the injected bug `forwardAgain` resends.
    var handedOn: [[Int]: ByteBuffer] = [:]
    /// The last tombstone list that was sent, which the injected bug `collectUnasked` reuses for other nodes.
    var listed: (round: UInt64, marks: [TombstoneMark])?
    /// The responses and node events recorded for a scenario or test. Nil if they are not needed.
    var told: Told?
    /// Hooks for multi-region runs. `onLink` receives a node's link effects, and `onWritten` its disk writes.
    var onLink: ((Int, LinkEffect) throws(Violation) -> Void)?
    var onWritten: ((Int, StorageRequest, StorageOutcome) -> Void)?
    private var effects: [NodeEffect] = []
    var arrivals: [Instant] = []
    var duplicatedForwards = DuplicatedForwards()
    /// The arrival time of the last message in flight, for each sender and receiver.
    var lastArrivals: [Instant] = []

    /// Creates a world with the given plan. The clients' `keys` must be distinct, and 1 to 4,096 bytes long.
    init(options: SimulationOptions, plan: SimulationPlan, keys: [String], bucketRandom: SeededRandom) {
        self.options = options
        let root = SeededRandom(seed: options.seed)
        self.bucketRandom = bucketRandom
        self.listRandom = root.split("listings", index: 1)
        self.upgradeRandom = root.split("upgrade", index: 1)
        self.modeRandom = root.split("modes", index: 1)
        self.clockRandom = root.split("clocks")
        self.clearRandom = root.split("clears", index: 1)
        self.users = SimUsers(random: root.split("access", index: 1))
        self.cancellations = SimCancellations(random: root.split("cancellations", index: 1))
        var plan = plan
        plan.drawCancellations(options)
        self.plan = plan
        self.links = LinkModel(nodeCount: plan.machineCount, rates: LinkRates(), random: root.split("links"))
        self.connections = Connections(nodeCount: plan.machineCount)
        self.workload = Workload(plan: plan, keys: keys, random: root.split("workload"))
        self.oracle = Oracle(names: self.workload.names, nodeCount: plan.machineCount, clears: plan.clears)
        self.oracle.judgesClears = plan.clears && !plan.faults.contains(.clock)
        self.acknowledged = Array(repeating: [], count: keys.count)
        self.faultRandom = root.split("faults")
        self.random = root.split("world")
        self.raceRandom = root.split("races", index: 1)
        self.redis = RedisHistory(
            random: root.split("redis", index: 1), operationRandom: root.split("operations"),
            bitmap: BitmapHistory(random: root.split("bitmap")))
        self.lastArrivals = Array(repeating: .start, count: plan.machineCount * plan.machineCount)
        var identities = root.split("identities")
        for index in 0..<plan.machineCount {
            let number = UInt64(index)
            let disk = SimDisk(
                bug: options.plantedBug, syncMost: plan.syncMost, hintBytesMax: plan.hintBytesMax,
                random: root.split("disk", index: number))
            var clock = root.split("clock", index: number)
            let isWrong = plan.faults.contains(.clock) && plan.strict == nil
            let offsetMax = isWrong ? 60_000 : CutoffHistory.clockOffsetMax
            let offset = clock.within(-offsetMax...offsetMax)
            self.nodes.append(
                SimNode(
                    index: index, network: plan.network, id: NodeID(rawValue: identities.next() | 1), disk: disk,
                    wallOffset: offset,
                    isSpare: index >= plan.nodeCount, random: root.split("node", index: number)))
            self.nodes[index].format = plan.format
            self.indexByAddress[self.nodes[index].address] = index
        }
        self.indexNodes()
    }

    /// Processes events until none is due by `limit`, or until `isDone` is true.
    func run(until limit: Instant, isDone: () -> Bool = { false }) throws(Violation) {
        while !isDone(), let event = self.queue.next(until: limit) {
            self.events += 1
            self.hash.record(UInt64(bitPattern: self.queue.now.nanoseconds))
            try self.take(event)
        }
    }

    /// Processes all events up to `time`, and then advances the clock to `time`.
    func run(to time: Instant) throws(Violation) {
        try self.run(until: time)
        self.queue.pass(to: time)
    }

    /// Processes an event, or defers it if its process or disk is stalled.
    func take(_ event: WorldEvent) throws(Violation) {
        if self.hangs(event) || self.postpones(event) { return }
        switch event {
        case .tick(let node, let incarnation):
            guard self.nodes[node].incarnationNumber == incarnation, self.nodes[node].incarnation != nil else { return }
            self.queue.schedule(event, after: Self.tickInterval)
            try self.feed(node, .tick)
            self.nodes[node].incarnation?.redis?.service.onTick()
        case .frame(let from, let to, let connection, let bytes):
            try self.onFrame(from: from, to: to, connection: connection, bytes)
        case .connect(let from, let to, let incarnation): try self.onConnect(from, to, incarnation: incarnation)
        case .disconnect(let node, let other, let connection):
            guard self.nodes[node].incarnation != nil, self.connections.number(at: node, to: other) == connection else {
                return
            }
            self.connections.close(at: node, to: other)
            try self.feed(node, .peerDown(self.nodes[other].id))
        case .closed(let node, let other, let incarnation):
            try self.onClosed(at: node, to: other, incarnation: incarnation)
        case .diskRead(let node, let incarnation, let request, let rest):
            guard self.nodes[node].incarnationNumber == incarnation, self.nodes[node].incarnation != nil else { return }
            let reply = self.withQueryBug(self.nodes[node].disk.read(request), to: request)
            self.trace?.onDisk(request, reply.outcome, at: node)
            guard rest > .zero else { return try self.feed(node, .storage(reply)) }
            self.queue.schedule(.diskAnswer(node: node, incarnation: incarnation, reply), after: rest)
        case .diskAnswer(let node, let incarnation, let reply):
            guard self.nodes[node].incarnationNumber == incarnation, self.nodes[node].incarnation != nil else { return }
            try self.feed(node, .storage(reply))
        case .turnEnds(let node, let incarnation):
            if self.nodes[node].incarnationNumber == incarnation { try self.feed(node, .turnEnded) }
        case .diskWrite(let node, let incarnation): try self.onDiskWrite(node, incarnation: incarnation)
        case .diskSync(let node, let incarnation): try self.onDiskSync(node, incarnation: incarnation)
        case .request(let operation, let attempt, let node): try self.onRequest(operation, attempt, node: node)
        case .response(let operation, let response): try self.onResponse(operation, response)
        case .clientWakes(let client): self.onClientWakes(client)
        case .clientTimeout(let operation, let attempt): try self.onClientTimeout(operation, attempt: attempt)
        case .fault(let fault): try self.onFault(fault)
        case .strike(let fault, let node): try self.strike(fault, at: node)
        case .resume(let node, let incarnation):
            if self.nodes[node].incarnationNumber == incarnation { try self.resume(node) }
        case .cure(let node, let episode): if self.nodes[node].sicknessEpisode == episode { try self.cure(node) }
        case .pauseAgain(let node, let episode):
            if self.nodes[node].sicknessEpisode == episode { self.pauseAgain(node) }
        case .mend(let number):
            guard number == self.partitionNumber else { return }
            self.links.mendAll()
        case .start(let node): try self.start(node)
        case .rest(let node, let incarnation):
            if self.nodes[node].incarnationNumber == incarnation { try self.feed(node, .rest) }
        case .exit(let node, let incarnation): try self.onExit(node, incarnation: incarnation)
        case .operatorSpeaks(let request): try self.onOperator(request)
        case .race(let race, let runner): try self.onRace(race, runner)
        case .redisClient: self.onRedisClient()
        case .strictClient(let client, let turn): self.strictClients?.onWake(client, turn: turn)
        case .backup(let body): try body()
        case .modeSwitch: try self.onModeSwitch()
        case .redis(let node, let incarnation, let body):
            if self.nodes[node].incarnationNumber == incarnation, self.nodes[node].incarnation != nil { try body() }
        case .heal: self.isServing = false
        }
    }

    // MARK: - Nodes

    /// Gives `input` to a running node, and performs the resulting effects.
    func feed(_ index: Int, _ input: NodeInput) throws(Violation) {
        let machine = self.nodes[index]
        guard let incarnation = machine.incarnation else { return }
        let isTick = if case .tick = input { true } else { false }
        if !isTick { machine.steps += 1 }
        self.effects.removeAll(keepingCapacity: true)
        let hadOpenRounds = incarnation.node.hasOpenRounds
        incarnation.node.step(
            input, at: machine.clocks(at: self.queue.now), random: &incarnation.random, into: &self.effects)
        // `checkInvariants` visits every operation in flight. A trial has so many that it is checked only on ticks.
        if isTick || !self.plan.usesServerDefaults, let wrong = incarnation.node.checkInvariants() {
            throw Violation("INV 16", "on node \(index): \(wrong)")
        }
        if !hadOpenRounds, incarnation.node.hasOpenRounds {
            let span = TimeSpan.microseconds(self.random.within(0...200))
            self.queue.schedule(.turnEnds(node: index, incarnation: machine.incarnationNumber), after: span)
        }
        try self.carryOut(self.effects, of: index)
        if case .peerUp(let node, _) = input { machine.incarnation?.redis?.service.onPeerUp(node) }
        if case .peerDown(let node) = input { machine.incarnation?.redis?.service.onPeerDown(node) }
    }

    /// Starts a new incarnation of a node from the contents of its disk.
    func start(_ index: Int) throws(Violation) {
        let machine = self.nodes[index]
        guard machine.incarnation == nil, machine.role == .member, machine.sickness != .absence else { return }
        try self.checkCopy(of: machine)
        self.upgradeIfRefused(machine)
        machine.incarnationNumber += 1
        machine.startedAt = self.queue.now
        self.trace?.note("node \(index) starts")
        self.hash.record(UInt64(index) << 32 | machine.incarnationNumber)
        var recovered = machine.disk.recovered
        if self.salvages.awaitingStart.remove(index) != nil {
            recovered.mayHaveForgotten = true
            recovered.isAuthorUnused = true
        }
        // Make the node keep its author ID. With a new ID, reissued dots would not clash, which would hide the injected
        // bugs that reissue them.
        if self.options.plantedBug != nil { recovered.isAuthorUnused = true }
        var known: [MemberRecord] = []
        if let bytes = recovered.members {
            var reader = ByteReader(bytes)
            known = (try? MemberRecord.list(decoding: &reader)) ?? []
        }
        let seeds =
            machine.isLate
            ? self.members.filter { $0.index != index }.map(\.address)
            : [self.nodes[0].address, self.nodes[self.plan.nodeCount - 1].address].filter { $0 != machine.address }
        var labels: [MemberLabel] = []
        if machine.isHeld { labels.append(MemberLabel(name: MemberRecord.holdLabel, value: "yes")) }
        if machine.hasLinksOff { labels.append(MemberLabel(name: MemberRecord.linksOffLabel, value: "yes")) }
        if let old = machine.replaces {
            labels.append(MemberLabel(name: MemberRecord.replacesLabel, value: old.description))
        }
        var record = MemberRecord(
            node: machine.id, name: "n\(index + 1)", address: machine.address, labels: labels)
        record.note(format: self.announcedFormat(of: machine), disk: machine.diskFormat)
        do {
            var options = self.plan.nodeOptions(quorum: try self.settings(of: machine))
            // A spare machine that finds no peer could found its own cluster. That is allowed only if `plan.isGentle`
            // is set.
            options.membership.formsCluster = machine.isLate ? self.plan.isGentle && !machine.isHeld : !machine.isHeld
            let node = try Node(
                options: options, me: record, seeds: seeds, known: known, recovered: recovered,
                clusterID: machine.clusterID, authorSeed: machine.incarnationNumber,
                now: machine.clocks(at: self.queue.now))
            machine.incarnation = SimNode.Incarnation(
                node: node, random: machine.randomRoot.split("life", index: machine.incarnationNumber))
            if self.plan.cachesReads { self.giveRecordCache(to: machine) }
            if self.plan.speaksRedis { machine.incarnation?.redis = SimRedisHost(self, machine) }
        } catch {
            throw Violation("start", "node \(index) rejected its own settings: \(error)")
        }
        if self.options.plantedBug == nil { try self.checkRecoveredTrees(of: machine) }
        self.effects.removeAll(keepingCapacity: true)
        machine.incarnation?.node.start(at: machine.clocks(at: self.queue.now), into: &self.effects)
        try self.carryOut(self.effects, of: index)
        self.queue.schedule(.tick(node: index, incarnation: machine.incarnationNumber), after: Self.tickInterval)
        if machine.sickness == .fullDisk { try self.reportRoom(to: index) }
        if self.options.plantedBug == .closeGapEarly { try self.feed(index, .acceptLoss) }
    }

    /// Stops a node immediately. With `losingPower`, its disk may also lose unsynced writes.
    func stop(_ index: Int, losingPower: Bool) throws(Violation) {
        let machine = self.nodes[index]
        guard let incarnation = machine.incarnation else { return }
        self.lockedByFewBefore += incarnation.node.counters.lockedByFew
        self.redis.bank.bypassedBefore += incarnation.node.counters.transactionsBypassed
        machine.incarnation = nil
        machine.deferredEvents = nil
        self.trace?.note("node \(index) \(losingPower ? "loses power" : "is killed")")
        let remains = machine.disk.stop(losingPower: losingPower)
        let written = remains.written
        let kept = remains.kept
        try self.checkLostMerges(of: remains.lostMerges, at: index)
        if losingPower {
            if kept < written { self.marks[.powerCutLostStaged, default: 0] += 1 }
            if kept > 0, kept < written { self.marks[.powerCutTornQueue, default: 0] += 1 }
        } else if written > 0 {
            self.marks[.killKeptStaged, default: 0] += 1
        }
        let disk = machine.disk
        let lost = try self.oracle.onCrash(node: index, kept: kept, places: disk.engine.allPlaces) {
            disk.storedBody($0)
        }
        if lost > 0 { self.marks[.dotLost, default: 0] += UInt64(lost) }
        for other in self.nodes.indices where other != index {
            self.connections.close(at: index, to: other)
            let number = self.connections.number(at: other, to: index)
            guard number != 0 else { continue }
            // A killed process resets its connections; a machine without power leaves them half open.
            let span: TimeSpan =
                losingPower || !self.links.passes(from: index, to: other)
                ? .milliseconds(self.random.within(2_000...6_000)) : self.links.drawLatency()
            self.queue.schedule(.disconnect(at: other, from: index, connection: number), after: span)
        }
    }

    // MARK: - Effects

    private func carryOut(_ effects: [NodeEffect], of index: Int) throws(Violation) {
        for effect in effects {
            self.hash.record(effect)
            switch effect {
            case .send(let node, let message): try self.send(message, from: index, to: node)
            case .link(let effect): try self.onLink?(index, effect)
            case .store(let request): self.store(request, at: index)
            case .reply(let address, let response): try self.reply(address, response, from: index)
            case .persist(let members):
                var writer = ByteWriter()
                guard (try? MemberRecord.encode(members, into: &writer)) != nil else { continue }
                self.store(.keep(StorageTag(rawValue: 0), document: .members, writer.finish()), at: index)
            case .dial(let address):
                guard let target = self.indexByAddress[address], target != index else { continue }
                let latency =
                    self.links.drawLatency().nanoseconds + self.links.delay(from: index, to: target).nanoseconds
                let span = TimeSpan(nanoseconds: latency) * 2
                self.queue.schedule(
                    .connect(from: index, to: target, fromIncarnation: self.nodes[index].incarnationNumber), after: span
                )
            case .notePlace(let old): self.nodes[index].notePlace(of: old)
            case .keepFormat(let isCurrent): try self.keepFormat(isCurrent ? .current : .previous, at: index)
            case .keepClusterID(let id, let peers): self.keepClusterID(id, peers: peers, at: index)
            case .visit(let step): if try self.onStep(step, at: index) { return }
            case .event(.left):
                try self.onLeft(index)
                return
            case .event(let event):
                try self.onEvent(event, of: index)
                // The event may have stopped the node, whose later effects must not reach its next incarnation.
                if self.nodes[index].incarnation == nil { return }
            }
        }
    }

    private func store(_ request: StorageRequest, at index: Int) {
        let machine = self.nodes[index]
        let request = self.withBallotBug(self.misread(request, at: index), at: index)
        if request.isRead {
            // The result may be stale when it arrives, because the replies of a group of reads wait for the last one.
            let (before, rest) = machine.disk.drawRead()
            self.queue.schedule(
                .diskRead(node: index, incarnation: machine.incarnationNumber, request, rest: rest), after: before)
        } else if machine.disk.enqueue(request) {
            self.queue.schedule(
                .diskWrite(node: index, incarnation: machine.incarnationNumber), after: machine.disk.drawWrite())
        }
    }

    private func onEvent(_ event: NodeEvent, of index: Int) throws(Violation) {
        self.told?.onEvent(event, of: index)
        switch event {
        case .ring:
            self.trace?.onRing(at: index)
            try self.noteReplicas(at: index)
        case .member(_, .dead): self.marks[.declaredDead, default: 0] += 1
        case .dotClash(let token):
            throw Violation("INV 3", "node \(index) found two different values with the same dot at token \(token)")
        case .duplicateIdentity(let address):
            throw Violation("membership", "node \(index) wrongly believes that \(address) uses its identity")
        case .diskIsBehind: try self.onDiskIsBehind(at: index)
        case .corruptRecord: self.mark(.corruptFound)
        case .healed: self.mark(.corruptHealed)
        case .refilled: self.mark(.diskRefilled)
        case .gapsClosed: self.mark(.gapsClosed)
        case .clock(_, _, let ahead): if ahead != nil { self.mark(.clockNamed) }
        case .health(let health): if health.fault != nil { self.mark(.healthFaultReported) }
        case .changed(let change): self.nodes[index].incarnation?.redis?.service.onChange(change)
        case .stored(let name, let digest, let expiry):
            self.nodes[index].incarnation?.redis?.service.onStored(name, digest: digest, unindexedExpiry: expiry)
        case .collecting(let marks): self.nodes[index].incarnation?.redis?.service.onCollecting(marks)
        case .expired(let names): self.nodes[index].incarnation?.redis?.service.onExpired(names)
        case .published(let channel, let text):
            self.nodes[index].incarnation?.redis?.service.publishInRegion(text, on: channel)
        case .region, .member, .normal, .left, .drained, .slow, .clocksDisagree, .diskFull, .strictRedis, .keptStrict,
            .linkChanged,
            .accessMode,
            .user:
            break
        }
    }
}
