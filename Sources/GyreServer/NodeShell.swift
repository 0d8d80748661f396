import GyreAdmin
import GyreBase
import GyreExecutor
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

/// Runs one `Node`. It turns network input, storage replies and time into inputs, and performs the node's effects.
///
/// Confined to `loop`. The output of each turn of the loop is sent at the end of that turn, as one storage batch and
/// one write per connection. A process may run several shells, each on its own loop.
final class NodeShell {
    let loop: any EventLoop
    let limits: ShellLimits
    let identity: ShellIdentity
    let log: Logger
    let counters = ShellCounters()
    /// Rate-limits the log lines about bad connections.
    var notices: NoticeGate

    private(set) var node: Node
    private var random: SeededRandom
    var clock: ShellClock
    private var effects: [NodeEffect] = []
    private var isStepping = false
    private var inputsWaiting: [NodeInput] = []
    /// The queued inputs that `endTurn` is processing, in reverse order.
    private var inputsDue: [NodeInput] = []

    private let submit: ([StorageRequest]) -> Int
    /// Whether the store has no record of a key. It may wait for the disk, so only script threads call it.
    var lacksRecord: @Sendable (ObjectName) -> Bool = { _ in false }
    /// The bytes of large records that the record cache has returned since the last flush.
    private var longBytes = 0
    private var shedding = Shedding()
    private(set) var storageBatch: [StorageRequest] = []
    /// A storage batch is submitted before the turn ends once it has this many requests.
    private static let longBatch = 16
    private(set) var storageInFlight = 0

    var connections = ConnectionTable()
    /// Sends requests to the node for commands that may outlive their connection.
    private(set) lazy var calls = self.changeCallers { $0.insert(Caller.calls) { CallbackCaller(id: $0, shell: self) } }
    /// The state that all Redis clients share.
    private(set) lazy var redis = RedisService(
        self, memory: self.memory, requests: self.requests,
        timeouts: Timeouts(plain: self.limits.respTimeout, locked: self.limits.respUpdateTimeout),
        clientNumber: self.clientNumber)
    /// Throttles the reading of long Redis commands.
    private(set) lazy var longCommands = LongCommands(self)
    /// Created when the first script runs.
    private(set) lazy var scriptProcesses = ScriptProcesses(memory: self.memory.most)
    private(set) lazy var settings = LiveSettings(self)
    /// The last backup; nil without a data directory.
    var backupNote: BackupNote?
    private(set) lazy var usage = UsageMonitor(self)
    var regions = ShellRegions()
    /// The node and address that each inbound peer connection claims, by connection ID.
    var peerClaims: [UInt64: (node: NodeID, address: PeerAddress)] = [:]
    /// The peer connections that were open when this node got its cluster ID, so their handshake reply lacked the ID.
    var connectionsBeforeID: Set<UInt64> = []
    /// Each peer's latest marker of tombstone collection, held back until that peer's older connections have closed.
    var delayedMarkers: [(node: NodeID, message: PeerMessage)] = []
    /// The part of the memory budget that client requests use.
    let requests: Account
    /// The memory budget for client requests and responses.
    let memory: MemoryBudget
    var coming = ComingAnswers()
    /// Outbound links by address, including those that are still connecting.
    var linksByAddress: [PeerAddress: PeerLink] = [:]
    /// Outbound links that have completed their handshake, by node.
    var links = LinkTable()
    /// Addresses whose names could not be resolved at the last dial.
    var unresolved: Set<PeerAddress> = []
    /// Nodes of other clusters or regions that were dialed this second. Dialing them back would loop forever.
    var foreignNodes: Set<NodeID> = []
    var seedNames = SeedNames()
    /// Why the last dial of an address failed.
    var dialFaults: [PeerAddress: LinkFault] = [:]
    private var dirtyCallers: [Caller] = []
    private var dirtyLinks: [PeerLink] = []
    private(set) lazy var pieceWriter = PieceWriter(on: self.loop)
    private var flushIsScheduled = false

    private(set) var tickTask: RepeatedTask?
    private(set) var sampleTask: RepeatedTask?
    /// A random number, new for each incarnation. The request ID of a Redis write is this number and a counter.
    let clientNumber: UInt64
    var respConnections: UInt64 = 0
    var stop: StopState?
    /// When the node began to close Redis connections because it is leaving its cluster.
    var departingSince: Instant?
    private(set) lazy var orchestration = Orchestration(self)
    /// The health that was logged last.
    var loggedHealth: NodeHealth?
    private var metrics = ServerMetrics()
    let startedAt: WallTime
    let processNumber: UInt64
    /// When another process with this identity was last seen, and when it may next be dialed.
    var twinAt: Instant?
    var twinDialAt = Instant.start
    /// Whether the node takes part in its cluster, and since when.
    var presence: PresenceState
    /// Recent statistics, for code outside the loop.
    let board = StatsSnapshot()
    /// Returns the store's statistics. Called once a second.
    var storageFigures: (() -> EngineSample)?
    var repair = RepairState()
    /// Returns the free disk space. Called at every tick.
    var diskRoom: (() -> DiskRoom?)?
    /// The current certificate, or nil if TLS is off.
    let tls: ServerTLS?
    /// The audit log, or nil if it is disabled.
    let audit: AuditTrail?
    /// The node's users, cached here because every request checks them.
    var access = AccessTable()
    /// A copy of the users for code outside the loop.
    let accessSnapshot: AccessSnapshot
    /// The most recent denials, for `ACL LOG`.
    var denials = CircularBuffer<Denial>()
    /// Whether other machines can reach the node.
    let isReachedByOthers: Bool
    /// Whether every request must pass an access check before it reaches the node.
    var watchesAccess = false
    /// Peers that answered a TLS dial without TLS. The next dial to each uses plaintext.
    var plainPeers: Set<PeerAddress> = []
    /// Writes the metadata that the next start needs to the data directory.
    var notes: DirectoryNotes?
    /// Records the spans of traced requests. Nil if tracing is off on this node.
    private let tracer: FileTracer?
    /// The spans of requests between nodes. Nil without a tracer.
    let spans: PeerSpans?
    private var tickIsDue: Instant?
    private var longestDelay = TimeSpan.zero
    let ended: EventLoopPromise<Void>
    let serving: EventLoopPromise<Void>
    /// Whether the first sequence numbers for dots have been reserved on disk, or the node has stopped.
    var isServing = false
    /// Whether `serving` has been completed.
    var isReady = false

    /// Creates a shell, which does nothing until `start`.
    ///
    /// `submit` passes a batch of requests to the store and returns how many of the first ones it accepted. `lookUp`
    /// answers reads from memory and must not block on the disk. `ended` succeeds when a stop is complete, and fails if
    /// the disk fails. Trace contexts are propagated even without a `tracer`.
    init(
        node: consuming Node, identity: ShellIdentity, limits: ShellLimits, clock: ShellClock, random: SeededRandom,
        loop: any EventLoop, presence: PresenceState, ended: EventLoopPromise<Void>, log: Logger, tracer: FileTracer?,
        security: ShellSecurity = ShellSecurity(), memory: MemoryBudget? = nil,
        submit: @escaping ([StorageRequest]) -> Int,
        lookUp: @escaping (ObjectName, ReadDepth) -> CachedRead?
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
        self.node.readCache = { [unowned self] name, depth in
            let read = lookUp(name, depth)
            guard case .record(let record, _)? = read, record.readableBytes > ObjectRecord.largeBytes else {
                return read
            }
            return self.admitsCached(bytes: record.readableBytes) ? read : nil
        }
    }

    /// The time of the event being handled.
    var now: Now { self.clock.now }

    /// Whether the node accepts client reads and writes.
    var servesClients: Bool { self.node.servesClients }

    /// The number of the node's operations in flight.
    var inFlight: Int { self.node.inFlight }

    /// Whether to refuse a Redis command under load, given that `waiting` commands of its connection are pending.
    func sheds(behind waiting: Int) -> Bool {
        let (inFlight, most) = self.node.load()
        return self.shedding.refuses(inFlight: inFlight, of: most, waiting: waiting, at: self.now.instant)
    }

    /// Whether `readAlone` can succeed for this bucket.
    func readsOne(in bucket: ByteBuffer) -> Bool { !self.isStepping && self.node.readsOne(in: bucket) }

    /// Answers a get with R = 1 from the record cache. Returns nil if the get needs another node or the disk.
    func readAlone(_ name: ObjectName) -> ClientResponse? { self.node.readAlone(name, at: self.clock.now) }

    /// Calls `body` on the node, for operations that produce no effects.
    func withNode<Result>(_ body: (inout Node) -> Result) -> Result { body(&self.node) }

    /// The users that the node knows.
    var accessTable: AccessTable { self.node.accessTable }

    func member(_ node: NodeID) -> MemberRecord? { self.node.membership.record(of: node) }

    /// All members, including removed ones.
    var members: [MemberRecord] { self.node.membership.members }

    var name: String { self.node.membership.me.name }

    /// The cluster time, which decides when keys expire.
    var clusterTime: WallTime { self.node.clusterTime(at: self.now) }
    var removalTime: WallTime { self.node.removalTime(at: self.now) }
    var isTimeDisputed: Bool { self.node.isTimeDisputed }

    /// Whether a stop was requested, or the node is in the last phase of leaving its cluster.
    var isStopping: Bool { self.stop != nil || self.departingSince != nil }
    var isRingChanging: Bool { self.node.isRingChanging }

    /// Whether the node has stopped and answers no more requests.
    var isOver: Bool { self.stop?.isComplete ?? false }

    /// Starts the node and its timers. The future succeeds once the first sequence numbers for dots are reserved on
    /// disk, because any earlier put would be refused.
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

    /// Reads the clock. Call this once per event, before delivering the event's inputs.
    func readClock() { self.clock = self.clock.reading() }

    func leavesPromiseOpen(_ lock: RequestID) -> Bool { self.node.leavesPromiseOpen(lock) }
    func leaseLeft(of id: RequestID) -> TimeSpan { self.node.leaseLeft(of: id, at: self.now.instant) }

    func commitsAtomically(_ names: [ObjectName]) -> Bool { self.node.commitsAtomically(names) }
    func usesBallots(in bucket: ByteBuffer) -> Bool { self.node.usesBallots(in: bucket) }
    var hasAdoptedCurrent: Bool { self.node.hasAdoptedCurrent }
    func showsOne(_ name: ObjectName) -> Bool { self.node.showsOne(in: name.bucket) }

    /// Steps the node with `input` and performs the effects. If an effect calls this, the input is queued.
    func deliver(_ input: consuming NodeInput) {
        guard !self.isStepping else {
            self.inputsWaiting.append(input)
            return
        }
        self.isStepping = true
        // Reusing the buffer is safe, because `isStepping` prevents reentry until the step ends.
        var effects: [NodeEffect] = []
        swap(&effects, &self.effects)
        self.step(input, into: &effects)
        self.endTurn(&effects)
        swap(&effects, &self.effects)
    }

    private func step(_ input: NodeInput, into effects: inout [NodeEffect]) {
        // Use a local copy to avoid an exclusivity check on every access to the generator.
        var random = self.random
        self.node.step(input, at: self.clock.now, random: &random, into: &effects)
        self.random = random
    }

    /// Delivers a batch of replies from the store.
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
            // If the node has no cluster to join, this first tick makes it a normal member.
            self.deliver(.tick)
        }
        // Delay readiness only for a sole founder, which forms its cluster shortly. Others might wait indefinitely.
        guard !self.node.isFormingAlone else { return }
        self.isReady = true
        self.warnOfOpenness()
        self.serving.succeed()
    }

    private func onTick() {
        self.clock = self.clock.synchronized()
        if let due = self.tickIsDue { self.longestDelay = max(self.longestDelay, self.now.instant.since(due)) }
        defer { self.tickIsDue = self.now.instant.advanced(by: self.node.options.tickInterval) }
        // Check the disk space at every tick, because a fast disk can fill its reserved space within a second.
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
        self.coming.age()
        self.continueDials()
        self.checkCertificates()
        self.releaseMarkers()
        self.continuePresence()
        self.usage.sample()
        self.sampleRegions()
        self.backupNote?.monitor.onSecond(self)
        var sample = ServerSample(
            node: self.node.counters, connections: self.connections.count, requestBytes: self.requests.bytes,
            loopDelay: self.longestDelay)
        self.noteMembers()
        sample.shortfall = self.node.shortfall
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

    /// Performs the effects of a step, and then processes the inputs that were queued meanwhile.
    private func endTurn(_ effects: inout [NodeEffect]) {
        self.carryOut(&effects)
        while !self.inputsWaiting.isEmpty {
            swap(&self.inputsWaiting, &self.inputsDue)
            if self.inputsDue.count > 1 { self.inputsDue.withUnsafeMutableBufferPointer { $0.reverse() } }
            while let input = self.inputsDue.popLast() {
                self.step(input, into: &effects)
                self.carryOut(&effects)
            }
        }
        self.isStepping = false
        if self.node.hasOpenRounds { self.scheduleFlush() }
    }

    /// Performs and removes all `effects`. Reversing the array lets each be moved out instead of copied.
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
            // The node expects no reply to this write, so it has a tag that the node never issues.
            guard let document = MembersDocument.encoded(members) else { return }
            self.store(.keep(StorageTag(rawValue: .max), document: .members, document))
        case .dial(let address): self.dial(address)
        case .notePlace(let old): self.notePlace(of: old)
        case .keepFormat(let isCurrent): self.keepFormat(isCurrent: isCurrent)
        case .keepClusterID(let id, let peers): self.keepClusterID(id, peers: peers)
        case .link(let effect): self.carryOut(link: effect)
        case .visit: break
        case .event(let event): self.onEvent(event)
        }
    }

    /// Adds a request to this turn's storage batch.
    func store(_ request: consuming StorageRequest) {
        // Move the batch out, to avoid an exclusivity check on every access to the property.
        var batch: [StorageRequest] = []
        swap(&batch, &self.storageBatch)
        batch.append(request)
        let isLong = batch.count >= Self.longBatch
        swap(&batch, &self.storageBatch)
        // Let the store start on a long pipeline while the rest of it is still being read.
        if isLong { self.submitBatch() }
        self.scheduleFlush()
    }

    /// Limits the large records that the node takes from the record cache, because they stay in memory until the turn
    /// ends. If this returns false, the read goes to the throttled reader thread.
    private func admitsCached(bytes: Int) -> Bool {
        guard self.longBytes + bytes <= self.memory.readAheadBytes else { return false }
        self.longBytes += bytes
        self.scheduleFlush()
        return true
    }

    /// Schedules the output of `caller` to be written at the end of the turn.
    func markDirty(_ caller: Caller) {
        self.dirtyCallers.append(caller)
        self.scheduleFlush()
    }

    /// Schedules the output of `link` to be written at the end of the turn.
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
        if self.node.hasOpenRounds { self.deliver(.turnEnded) }
        self.flushIsScheduled = false
        self.longBytes = 0
        self.submitBatch()
        // Output that is added during these writes waits for the next turn.
        let links = self.dirtyLinks
        self.dirtyLinks.removeAll(keepingCapacity: true)
        for link in links { link.flush() }
        let callers = self.dirtyCallers
        self.dirtyCallers.removeAll(keepingCapacity: true)
        for caller in callers { caller.flush() }
    }

    private func submitBatch() {
        guard !self.storageBatch.isEmpty else { return }
        // If the queue is full, the rest is retried at a later tick. The node's own limits should prevent that.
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
