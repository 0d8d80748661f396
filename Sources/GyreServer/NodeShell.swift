import GyreBase
import GyreData
import GyreInquiries
import GyreMembership
import GyreMessages
import GyreNode
import GyreRedis
import GyreSecurity
import GyreStorage
import GyreTracing
import GyreWire
import Logging
import NIOCore
import Synchronization

/// The world around one `Node`: turns bytes, disk answers and time into inputs, and effects into bytes and disk work.
///
/// Confined to `loop`. Everything that one turn of the loop produces leaves at its end: one batch to the disk, one write
/// a connection. A process may run several shells, each on its own loop.
final class NodeShell {
    let loop: any EventLoop
    let limits: ShellLimits
    let identity: ShellIdentity
    /// The logger of the node, with its name.
    let log: Logger
    /// What happened so far.
    let counters = ShellCounters()
    /// Keeps a flood of bad connections from becoming a flood of lines.
    var notices: NoticeGate

    private(set) var node: Node
    private var random: SeededRandom
    var clock: ShellClock
    private var effects: [NodeEffect] = []
    private var isStepping = false
    private var inputsWaiting: [NodeInput] = []

    private let submit: ([StorageRequest]) -> Int
    private let lookUp: (ObjectName, ReadDepth) -> StorageOutcome?
    /// Copies a record that is in memory, and says whether it was; `cached` is the buffer for that.
    var copyCached: (ObjectName, inout ByteBuffer) -> Bool = { _, _ in false }
    private var cached = ByteBuffer()
    /// Whether the store has no record of a key. It may wait for the disk, so only script threads call it.
    var lacksRecord: @Sendable (ObjectName) -> Bool = { _ in false }
    /// Bytes of long records that memory has answered with since the last flush.
    private var longBytes = 0
    private var shedding = Shedding()
    private(set) var storageBatch: [StorageRequest] = []
    /// So many requests go to the disk before the turn ends.
    private static let longBatch = 16
    private(set) var storageInFlight = 0

    var connections = ConnectionTable()
    /// Asks the node on behalf of commands that outlive their connection.
    private(set) lazy var calls = self.changeCallers { $0.insert(Caller.calls) { CallbackCaller(id: $0, shell: self) } }
    /// What Redis clients share.
    private(set) lazy var redis = RedisService(
        self, memory: self.memory, requests: self.requests,
        timeouts: Timeouts(plain: self.limits.respTimeout, locked: self.limits.respUpdateTimeout),
        clientNumber: self.clientNumber)
    /// Whose long command is read when.
    private(set) lazy var longCommands = LongCommands(self)
    /// Started with the first script.
    private(set) lazy var scriptProcesses = ScriptProcesses(memory: self.memory.most)
    /// What the node was started with, and what was changed since.
    var settings: SettingsInForce?
    /// The last backup; nil without a data directory.
    var backupNote: BackupNote?
    var usage = ShellUsage()
    var regions = ShellRegions()
    /// Who each connection of a peer says it is, and where; never more than there are connections.
    var peerClaims: [UInt64: (node: NodeID, address: PeerAddress)] = [:]
    /// The connections of peers that were open when this node took its cluster ID. Their welcome did not carry that ID.
    var connectionsBeforeID: Set<UInt64> = []
    /// Markers that came while an older connection of their peer was still open: the last of each peer.
    var delayedMarkers: [(node: NodeID, message: PeerMessage)] = []
    /// What all clients' requests take of the memory.
    let requests: Account
    /// What clients make the node keep, requests and answers together.
    let memory: MemoryBudget
    var coming = ComingAnswers()
    /// Outbound links by address, from the dial on.
    var linksByAddress: [PeerAddress: PeerLink] = [:]
    /// Outbound links by node, from the welcome on.
    var links = LinkTable()
    /// Addresses whose names could not be resolved at the last dial.
    var unresolved: Set<PeerAddress> = []
    /// Nodes of other clusters or regions that were dialled in this second. They are not dialled back, which would never end.
    var foreignNodes: Set<NodeID> = []
    var seedNames = SeedNames()
    /// Whether the last ring had owners, and this node was not one of them.
    var wasOutsideRing = false
    /// Why the last dial of an address failed.
    var dialFaults: [PeerAddress: LinkFault] = [:]
    private var dirtyCallers: [Caller] = []
    private var dirtyLinks: [PeerLink] = []
    private(set) lazy var pieceWriter = PieceWriter(on: self.loop)
    private var flushIsScheduled = false

    private(set) var tickTask: RepeatedTask?
    private(set) var sampleTask: RepeatedTask?
    /// Names the writes of Redis clients together with a count; drawn anew in every life.
    let clientNumber: UInt64
    var respConnections: UInt64 = 0
    var stop: StopState?
    /// Since when Redis connections are closed because the node leaves its cluster.
    var departingSince: Instant?
    /// The health that was logged last.
    var loggedHealth: NodeHealth?
    private var metrics = ServerMetrics()
    let startedAt: WallTime
    let processNumber: UInt64
    /// When another process under this identity last showed itself, and when one may be dialled again.
    var twinAt: Instant?
    var twinDialAt = Instant.start
    /// Whether the node takes part in its cluster, and since when.
    var presence: PresenceState
    /// Where code outside the loop reads what happened in the last seconds.
    let board = StatsSnapshot()
    /// What the store has counted; asked for once a second.
    var storageFigures: (() -> EngineSample)?
    /// What is left on its disk; asked for at every tick.
    var diskRoom: (() -> DiskRoom?)?
    /// The certificate in force; nil where nothing is encrypted.
    let tls: ServerTLS?
    /// The audit log; nil where nobody wants one.
    let audit: AuditTrail?
    /// The users that the node knows, kept here since every request asks for them.
    var access = AccessTable()
    /// The same for code outside the loop.
    let accessSnapshot: AccessSnapshot
    /// What was refused last.
    var denials = CircularBuffer<Denial>()
    /// Whether other machines reach the node.
    let isReachedByOthers: Bool
    /// Whether a request has to be looked at before the node gets it.
    var watchesAccess = false
    /// Peers that answered an encrypted dial with something else, and so are dialled without encryption the next time.
    var plainPeers: Set<PeerAddress> = []
    /// Writes in the data directory what the next start has to know.
    var notes: DirectoryNotes?
    /// Keeps the spans of traced requests; nil when nobody wants them here.
    private let tracer: FileTracer?
    /// The spans of what nodes ask each other; nil without a tracer.
    let spans: PeerSpans?
    private var tickIsDue: Instant?
    private var longestDelay = TimeSpan.zero
    let ended: EventLoopPromise<Void>
    let serving: EventLoopPromise<Void>
    /// Whether the first dots were leased, or the end was reached.
    var isServing = false
    /// Whether `serving` was told.
    var isReady = false

    /// A shell that does nothing until `start`.
    ///
    /// `submit` hands requests to the disk, once a turn of the loop, and says how many of the first ones it took. `lookUp` answers those reads
    /// that need no disk, and must not wait for one. `ended` is fulfilled when a stop is complete and failed when the disk
    /// fails. Traces of requests are carried on without `tracer` too.
    init(
        node: consuming Node, identity: ShellIdentity, limits: ShellLimits, clock: ShellClock, random: SeededRandom,
        loop: any EventLoop, presence: PresenceState, ended: EventLoopPromise<Void>, log: Logger, tracer: FileTracer?,
        security: ShellSecurity = ShellSecurity(), memory: MemoryBudget? = nil,
        submit: @escaping ([StorageRequest]) -> Int,
        lookUp: @escaping (ObjectName, ReadDepth) -> StorageOutcome? = { _, _ in nil }
    ) {
        self.node = node
        self.identity = identity
        self.limits = limits
        self.memory = memory ?? MemoryBudget(most: limits.memoryMax)
        self.requests = Account(most: limits.requestBytesMax, of: self.memory)
        self.clock = clock
        self.startedAt = clock.now.wall
        self.presence = presence
        var random = random
        self.clientNumber = random.next()
        self.processNumber = random.next()
        self.random = random
        self.loop = loop
        self.log = log
        self.submit = submit
        self.lookUp = lookUp
        self.tracer = tracer
        self.tls = security.tls
        self.audit = security.audit
        self.accessSnapshot = security.board
        self.isReachedByOthers = security.isReachedByOthers
        self.spans = tracer.map(PeerSpans.init)
        self.notices = NoticeGate(perSecondMax: limits.noticesPerSecondMax)
        self.ended = ended
        self.serving = loop.makePromise()
        var effects: [NodeEffect] = []
        effects.reserveCapacity(64)
        self.effects = effects
    }

    /// The time of the event being handled.
    var now: Now { self.clock.now }

    /// Whether clients' reads and writes are taken.
    var servesClients: Bool { self.node.servesClients }

    /// Operations of the node that are under way.
    var inFlight: Int { self.node.inFlight }

    /// Whether there is no room for a Redis command behind `waiting` others of its connection.
    func sheds(behind waiting: Int) -> Bool {
        let (inFlight, most) = self.node.load()
        return self.shedding.refuses(inFlight: inFlight, of: most, waiting: waiting, at: self.now.instant)
    }

    /// Whether `readAlone` is worth a try.
    func readsOne(in bucket: ByteBuffer) -> Bool { !self.isStepping && self.node.readsOne(in: bucket) }

    /// The answer to a get with R = 1 that needs neither another node nor the disk.
    func readAlone(_ name: ObjectName) -> ClientResponse? {
        self.node.readAlone(name, at: self.clock.now) { self.copyCached(name, &self.cached) ? self.cached : nil }
    }

    /// Asks the node something that leads to no effect.
    func withNode<Result>(_ body: (inout Node) -> Result) -> Result { body(&self.node) }

    /// The users that the node knows.
    var accessTable: AccessTable { self.node.accessTable }

    /// What is known of a member.
    func member(_ node: NodeID) -> MemberRecord? { self.node.membership.record(of: node) }

    /// All members, removed ones too.
    var members: [MemberRecord] { self.node.membership.members }

    /// What people call this node.
    var name: String { self.node.membership.me.name }

    /// What peers must read, because it is on disks.
    var diskFormat: FormatVersion { self.node.diskFormat }

    /// What the cluster's clocks show: what values live by.
    var clusterTime: WallTime { self.node.clusterTime(at: self.now) }
    var removalTime: WallTime { self.node.removalTime(at: self.now) }
    var isTimeDisputed: Bool { self.node.isTimeDisputed }

    /// Whether the node is about to end: a stop was asked for, or it takes the last step out of its cluster.
    var isStopping: Bool { self.stop != nil || self.departingSince != nil }
    var isRingChanging: Bool { self.node.isRingChanging }

    /// Whether the end was reached, after which nothing is answered any more.
    var isOver: Bool { self.stop?.isComplete ?? false }

    /// The first step of the node's life, and its timers. The future is fulfilled when the first dots are leased: a client
    /// that is let in before would have its put refused.
    func start() -> EventLoopFuture<Void> {
        self.loop.preconditionInEventLoop()
        self.clock = self.clock.synchronized()
        self.refreshAccess()
        self.node.waitForClients(true)
        self.isStepping = true
        var effects: [NodeEffect] = []
        self.node.start(at: self.now, localClient: self.clientNumber, into: &effects)
        self.endTurn(&effects)
        self.publishClusterTime()
        let bound = NIOLoopBound(self, eventLoop: self.loop)
        let interval = TimeAmount.nanoseconds(self.node.options.tickInterval.nanoseconds)
        self.tickTask = self.loop.scheduleRepeatedTask(initialDelay: .zero, delay: interval) { _ in bound.value.onTick()
        }
        self.sampleTask = self.loop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { _ in
            bound.value.onSecond()
        }
        return self.serving.futureResult
    }

    // MARK: - Inputs

    /// Reads the clock; wanted once per event, before the inputs that it brings.
    func readClock() { self.clock = self.clock.reading() }

    /// For how long the key that was locked under `id` may still be written.
    func leavesPromiseOpen(_ lock: RequestID) -> Bool { self.node.leavesPromiseOpen(lock) }
    func leaseLeft(of id: RequestID) -> TimeSpan { self.node.leaseLeft(of: id, at: self.now.instant) }

    func commitsAtomically(_ names: [ObjectName]) -> Bool { self.node.commitsAtomically(names) }
    func usesBallots(in bucket: ByteBuffer) -> Bool { self.node.usesBallots(in: bucket) }
    func strictnessFigures() -> StrictnessFigures { self.node.strictnessFigures() }
    func mergesByRules(_ name: ObjectName) -> Bool { self.node.mergesByRules(in: name.bucket) }

    /// Lets the node take one input in and carries its effects out. Safe to call from within an effect: the input waits.
    func deliver(_ input: consuming NodeInput) {
        guard !self.isStepping else {
            self.inputsWaiting.append(input)
            return
        }
        self.isStepping = true
        // The buffer is in nobody else's hands meanwhile, since no input is taken in before the end.
        var effects: [NodeEffect] = []
        swap(&effects, &self.effects)
        self.step(input, into: &effects)
        self.endTurn(&effects)
        swap(&effects, &self.effects)
    }

    private func step(_ input: NodeInput, into effects: inout [NodeEffect]) {
        // In place, every access to the generator would be checked.
        var random = self.random
        self.node.step(input, at: self.clock.now, random: &random, into: &effects)
        self.random = random
    }

    /// The disk has answered; one call a batch.
    func onStorage(_ replies: [StorageReply]) {
        self.readClock()
        self.storageInFlight -= replies.count
        for reply in replies { self.deliver(.storage(reply)) }
        if !self.isReady { self.noticeServing() }
    }

    private func noticeServing() {
        guard self.node.isServing else { return }
        if !self.isServing {
            self.isServing = true
            // The first look at the time makes a node that has nobody to join a normal member.
            self.deliver(.tick)
            self.board.givesRiakContexts.store(self.node.allMembersRead(.riakContexts), ordering: .relaxed)
        }
        // The first node of a cluster serves in a moment, and says so then; all others wait for somebody, who may never come.
        guard !self.node.isFormingAlone else { return }
        self.isReady = true
        self.warnOfOpenness()
        self.serving.succeed()
    }

    private func onTick() {
        self.clock = self.clock.synchronized()
        if let due = self.tickIsDue { self.longestDelay = max(self.longestDelay, self.now.instant.since(due)) }
        defer { self.tickIsDue = self.now.instant.advanced(by: self.node.options.tickInterval) }
        // Once a second would be too late: a fast disk takes more than the whole reserve in that time.
        if let room = self.diskRoom?() { self.deliver(.room(room)) }
        self.deliver(.tick)
        if self.node.isDeparting, self.dismissRedisClients() { self.node.waitForClients(false) }
        self.redis.onTick()
        self.returnMemoryIfScarce()
        self.publishClusterTime()
        if !self.isReady { self.noticeServing() }
        if !self.flushIsScheduled { self.submitBatch() }
        let overdue = self.changeCallers { [now = self.now.instant] in $0.takeHandshakesOverdue(at: now) }
        for connection in overdue { connection.handshakeTimedOut() }
        self.continueStop()
    }

    private func onSecond() {
        self.readClock()
        self.board.givesRiakContexts.store(self.node.allMembersRead(.riakContexts), ordering: .relaxed)
        self.coming.age()
        self.continueDials()
        self.checkCertificates()
        self.releaseMarkers()
        self.continuePresence()
        self.sampleUsage()
        self.sampleRegions()
        self.backupNote?.monitor.onSecond(self)
        var sample = ServerSample(
            node: self.node.counters, connections: self.connections.count, requestBytes: self.requests.bytes,
            loopDelay: self.longestDelay)
        sample.health = self.node.health
        sample.slowPeers = self.node.slowPeers.count
        sample.keptBytes = self.memory.used
        sample.keptBytesMax = self.memory.most
        sample.storage = self.storageFigures?()
        sample.spans = self.tracer?.figures
        sample.certificate = self.tls.map { ($0.expires, $0.renewal.due, $0.failures) }
        sample.auditDropped = self.audit?.log.figures.dropped ?? 0
        self.spans?.expire(at: self.now.instant)
        self.longestDelay = .zero
        self.board.add(StatsSample(self.counters, sample, at: self.now.wall))
        self.metrics.sample(self.counters, sample)
        self.noticeDamage(sample.storage?.damage)
        let suppressed = self.notices.beginSecond()
        if suppressed > 0 { self.log.notice("log messages suppressed", metadata: ["count": "\(suppressed)"]) }
    }

    // MARK: - Effects

    /// Carries out what a step led to, and takes in what was delivered meanwhile.
    private func endTurn(_ effects: inout [NodeEffect]) {
        self.carryOut(&effects)
        var next = 0
        while next < self.inputsWaiting.count {
            // Moved out, which is cheaper than a copy.
            var input = NodeInput.tick
            swap(&input, &self.inputsWaiting[next])
            next += 1
            if next * 2 >= self.inputsWaiting.count {
                self.inputsWaiting.removeFirst(next)
                next = 0
            }
            self.step(input, into: &effects)
            self.carryOut(&effects)
        }
        self.isStepping = false
    }

    /// Empties `effects`. Each is moved out at the end of the array, which is cheaper than copying it.
    private func carryOut(_ effects: inout [NodeEffect]) {
        if effects.count > 1 { effects.withUnsafeMutableBufferPointer { $0.reverse() } }
        while let effect = effects.popLast() { self.carryOut(effect) }
    }

    private func carryOut(_ effect: consuming NodeEffect) {
        switch consume effect {
        case .reply(let address, let response):
            self.connections[address.connection]?.reply(response, to: address.request)
        case .send(let node, let message): self.send(message, to: node)
        case .store(let request): self.store(request)
        case .persist(let members):
            // The node waits for no answer to this one; its tag is none of the node's.
            guard let document = MembersDocument.encoded(members) else { return }
            self.store(.keep(StorageTag(rawValue: .max), document: .members, document))
        case .dial(let address): self.dial(address)
        case .notePlace(let old): self.notePlace(of: old)
        case .keepFormat(let format): self.keepFormat(format)
        case .keepClusterID(let id, let peers): self.keepClusterID(id, peers: peers)
        case .link(let effect): self.carryOut(link: effect)
        case .visit: break
        case .event(let event): self.onEvent(event)
        }
    }

    /// Hands the disk a request at the end of the turn; a read that memory answers need not go there.
    func store(_ request: consuming StorageRequest) {
        if self.answerFromMemory(request) { return }
        // Taken out meanwhile: changed in place over a call, the property would be checked at every access.
        var batch: [StorageRequest] = []
        swap(&batch, &self.storageBatch)
        batch.append(request)
        let isLong = batch.count >= Self.longBatch
        swap(&batch, &self.storageBatch)
        // The disk begins with a long pipeline while the rest of it is still read.
        if isLong { self.submitBatch() }
        self.scheduleFlush()
    }

    private func answerFromMemory(_ request: StorageRequest) -> Bool {
        guard case .read(let tag, let name, let depth) = request, let outcome = self.lookUp(name, depth) else {
            return false
        }
        if case .record(let record, _) = outcome, record.readableBytes > ObjectRecord.largeBytes {
            // No socket takes anything before the turn ends, so the rest goes by the reader's thread, which waits for this one.
            guard self.longBytes + record.readableBytes <= self.memory.readAheadBytes else { return false }
            self.longBytes += record.readableBytes
            self.scheduleFlush()
        }
        self.deliver(.storage(StorageReply(tag: tag, outcome: outcome)))
        return true
    }

    /// Notes that `caller` has output; it leaves at the end of the turn.
    func markDirty(_ caller: Caller) {
        self.dirtyCallers.append(caller)
        self.scheduleFlush()
    }

    /// Notes that `link` has output; it leaves at the end of the turn.
    func markDirty(_ link: PeerLink) {
        self.dirtyLinks.append(link)
        self.scheduleFlush()
    }

    private func scheduleFlush() {
        guard !self.flushIsScheduled else { return }
        self.flushIsScheduled = true
        // Tasks run after all sockets that were ready in this turn, so this is where the turn ends.
        self.loop.assumeIsolated().execute { self.flush() }
    }

    func flush() {
        self.flushIsScheduled = false
        self.longBytes = 0
        self.submitBatch()
        // What becomes dirty while writing waits for the next turn.
        let links = self.dirtyLinks
        self.dirtyLinks.removeAll(keepingCapacity: true)
        for link in links { link.flush() }
        let callers = self.dirtyCallers
        self.dirtyCallers.removeAll(keepingCapacity: true)
        for caller in callers { caller.flush() }
    }

    private func submitBatch() {
        guard !self.storageBatch.isEmpty else { return }
        // What a full queue has no room for goes at one of the next ticks; the node's own limits keep that from happening.
        let taken = self.submit(self.storageBatch)
        guard taken > 0 else { return }
        self.storageInFlight += taken
        self.counters.storageBatches &+= 1
        self.counters.storageRequests &+= UInt64(taken)
        var next: [StorageRequest] = []
        next.reserveCapacity(taken)
        next += self.storageBatch[taken...]
        self.storageBatch = next
    }
}
