public import GyreBase
import GyreCausality
public import GyreMembership
import GyreMerkle
import GyreMessages
public import GyreRing
public import GyreStorage
import NIOCore

/// One node of the cluster. It coordinates puts and gets, stores its share of the ring, and tracks the other members.
///
/// `Node` is a pure state machine that reads no clock, file or socket. The server and the simulator pass it
/// `NodeInput`s and perform the `NodeEffect`s that it appends. It is not shared between threads.
///
/// Invariants:
///
/// - An operation in flight is in exactly one table, and ends by its deadline.
/// - A dot is issued only once, and only below the leased ceiling.
/// - An update is sent to other replicas only after the local disk has reported it durable.
public struct Node: ~Copyable {
    /// The node's settings. Only `tune` changes them.
    public internal(set) var options: NodeOptions
    /// This node's ID.
    public let me: NodeID
    /// The cluster's members and their liveness.
    public internal(set) var membership: Membership
    /// The assignment of partitions to owners. Reads use this ring.
    public internal(set) var ring: Ring
    /// The second ring during a ring change. Writes go to the owners in both rings.
    public internal(set) var otherRing: Ring?
    /// Whether there is an `otherRing`. A comparison with nil would copy the ring.
    var hasOtherRing: Bool { if case .some = self.otherRing { true } else { false } }
    /// The number of completed ring changes.
    public var ringEpoch: UInt64 { self.ringChange.state.version }
    /// Whether this node may store and send what the previous release cannot read. Cached from its member record.
    public internal(set) var hasAdoptedCurrent: Bool
    /// Event counts since startup, for status and metrics.
    public internal(set) var counters = NodeCounters()
    /// Answers a read from memory as the disk would answer it now, or returns nil. It must not block or call the node.
    public var readCache: (ObjectName, ReadDepth) -> CachedRead? = { _, _ in nil }

    /// The time of the current step, on the local monotonic clock and in cluster time.
    var now: Now
    /// The effects of the current step, in order. The shell owns this buffer and lends it to the node for each step.
    var effects: [NodeEffect] = []
    /// The replies from `readCache` that the current step has yet to handle.
    var cachedReplies = CircularBuffer<StorageReply>()
    var peers: Peers
    var monitor: HealthMonitor
    var clocks: Clocks
    var dots: DotSource
    var authors: AuthorState
    var puts: SlotTable<PutOperation>
    var gets: SlotTable<GetOperation>
    var readRounds: SlotTable<ReadRound>
    /// The rounds that are sent when the turn ends. Each has another partner.
    var openRounds: [ReadRound] = []
    /// The keys of gets that ended before the local disk answered, by the get's tag.
    var lateReads: [UInt64: ObjectName] = [:]
    var forwards: SlotTable<ForwardOperation>
    var forwarding = ForwardingState()
    var lists: SlotTable<ListOperation>
    let queries: Queries<Node>
    /// The tags of the queries that continue at the end of the step.
    var readyQueries: [UInt64] = []
    /// Whether the conditions for using ordered buckets were met once, after which they stay met.
    var hasUsedOrderedBuckets = false
    /// Whether this node has refused a record that a node of the previous release stores in such a bucket.
    var hasRefusedOrderedRecords = false
    var explains: SlotTable<ExplainOperation>
    var inspections: SlotTable<InspectOperation>
    var locks: LockTable
    var ballots: BallotState
    var transactions: TransactionState
    var clears: SlotTable<ClearOperation>
    /// Responses to the requests of clear operations. They are processed at the end of the step.
    var clearAnswers: [ClearAnswer] = []
    /// The progress of clears and backups, as shown to operators.
    public internal(set) var clientJobs = ClientJobs()
    var diskWork: SlotTable<DiskWork>
    var writes = WriteLoad()
    var requestLog: RequestLog
    var buckets: GossipedTable<BucketTable>
    var strictness: StrictnessState
    var access: AccessState
    var identity: ClusterIdentity
    var ringChange: RingChangeState
    let tombstones: TombstoneCollector<Node>
    var expiry = ExpiryScan()
    var notices = ExpiryNotices()
    let handoff: HintedHandoff<Node>
    var backlogs = Backlogs()
    let trees: MerkleTrees<Node>
    let checkpoints = Checkpoints<Node>()
    let gaps = Gaps<Node>()
    var usage: UsageState
    let exchanges: Exchanges<Node>
    let repairs: Repairs<Node>
    var heals: SlotTable<HealOperation>
    /// The keys whose corrupt records are being replaced on disk. They are tracked because a second replacement of the
    /// same record could change the author ID needlessly.
    var healedKeysInFlight: Set<ObjectName> = []
    let cuts: BackupCuts<Node>
    let regions: RegionState
    var changeLog: ChangeLogState
    /// Requests to the change feed that wait for members.
    var feeds: [FeedOperation] = []
    var status = StatusQueue()
    var disk = DiskSpace()
    /// Requests that wait until the cluster has formed, or for a step of a ring change.
    var early: [EarlyRequest] = []
    var startup: StartupQueue
    /// The traces that operations in flight belong to.
    var traces = TraceTable()
    var draining = false
    private var drained = false
    private var membershipTick = Instant.start
    var membershipEffects: [MembershipEffect] = []
    /// A reusable buffer for the indices found by a search of an operation table.
    var found: [Int] = []
    /// A field of type `Any` makes the compiler pass the node by address. Otherwise each non-mutating call copies the
    /// node, and the compiler's ownership checks of those copies take 80% of this module's build time.
    private let byAddress: Any = ()

    /// Creates a node from the state recovered from its disk. The node does nothing until `start` is called.
    ///
    /// - Parameters:
    ///   - me: This node's member record.
    ///   - seeds: The addresses used to find the cluster. Empty for a single-node cluster.
    ///   - known: The members that an earlier incarnation stored on disk.
    ///   - recovered: The state read from the disk.
    ///   - clusterID: The ID recorded in the data directory.
    ///   - authorSeed: A random number for new author IDs, which must not come from the disk.
    /// - Throws: `NodeOptionsError` or `RingError` if a setting is out of range. `BucketDocumentError` or
    ///   `AccessDocumentError` if the stored bucket properties or users cannot be read.
    public init(
        options: NodeOptions, me: MemberRecord, seeds: [PeerAddress], known: [MemberRecord],
        recovered: RecoveredState, clusterID: ClusterID? = nil, authorSeed: UInt64 = 0, now: Now
    ) throws {
        try options.validate()
        let ring = try Self.emptyRing(for: options)
        let shape = try MerkleShape(partitionCount: options.partitionCount)
        let series = OriginSeries(id: StableHash.xxh3(me.node.rawValue, now.wall.milliseconds, seed: authorSeed))
        let (buckets, access) = try Self.gossipedTables(of: recovered, options, series: series)
        let strictness = try StrictnessState(
            document: recovered.strictness, cluster: clusterID, option: options.isRedisStrict)
        var ringChange = try RingChangeState(document: recovered.ring, ring: ring)
        var known = known
        if try ClusterIdentity.isStale(ringChange.state, noted: clusterID, holdsObjects: recovered.holdsObjects) {
            ringChange.discardRing()
            known.removeAll { $0.node != me.node }
        }
        let open = try Self.openTransactions(of: recovered)
        let regionDocument = try RegionDocument(recovered.regions, region: options.regions.name)
        let me = me.describing(recovered, options, hasClusterID: clusterID != nil)
        self.options = options
        self.now = now
        self.me = me.node
        self.hasAdoptedCurrent = me.hasAdoptedCurrent
        self.membership = Membership(
            me: me, seeds: seeds, known: known, options: options.membershipWithSeedRule, now: now.instant)
        self.ring = ring
        self.buckets = buckets
        self.strictness = strictness
        self.access = access
        self.identity = ClusterIdentity(id: clusterID, hasStoredObjects: recovered.holdsObjects)
        self.ringChange = ringChange
        self.peers = Peers(reachable: [me.node])
        self.startup = StartupQueue(of: me.node, at: now.instant)
        self.monitor = HealthMonitor(at: now.instant)
        self.clocks = Clocks(of: me.node, at: now, expiryDelay: options.deletion.expiryDelay)
        self.dots = DotSource(
            author: recovered.author ?? me.node, floor: recovered.counterFloor, block: options.leaseBlock)
        // The hash is unique to this run of the node, because the dot counter floor or the start time differs each run.
        let incarnation = StableHash.xxh3(recovered.counterFloor, seed: now.wall.milliseconds)
        self.regions = RegionState(
            regionDocument, incarnation: incarnation, floor: recovered.counterFloor, options: options.regions)
        self.changeLog = ChangeLogState(recovered, regionDocument, options.regions, at: now.instant)
        self.tombstones = TombstoneCollector(incarnation: incarnation)
        self.puts = SlotTable(kind: .put, incarnation: incarnation)
        self.gets = SlotTable(kind: .get, incarnation: incarnation)
        self.readRounds = SlotTable(kind: .get, incarnation: ~incarnation)
        self.forwards = SlotTable(kind: .forward, incarnation: incarnation)
        self.lists = SlotTable(kind: .list, incarnation: incarnation)
        self.queries = Queries(incarnation: ~incarnation)
        self.explains = SlotTable(kind: .explain, incarnation: incarnation)
        self.inspections = SlotTable(kind: .inspection, incarnation: incarnation)
        self.clears = SlotTable(kind: .clear, incarnation: incarnation)
        self.diskWork = SlotTable(kind: .diskWork, incarnation: incarnation)
        self.locks = LockTable(incarnation: incarnation, from: Self.firstGrant(recovered, known, options, at: now))
        let salt = StableHash.xxh3(incarnation, seed: me.node.rawValue)
        self.handoff = HintedHandoff(recovered, options, me: me.node, incarnation: incarnation, client: salt)
        self.exchanges = Exchanges(incarnation: incarnation, options: options.exchange)
        self.repairs = Repairs(mustRebuild: me.replaces != nil && !recovered.isRefilled && options.trees.isOn)
        self.heals = SlotTable(kind: .heal, incarnation: incarnation)
        self.trees = MerkleTrees(options: options.trees, shape: shape, salt: MerkleSalt(cluster: options.cluster))
        self.usage = UsageState(shape: shape)
        self.authors = AuthorState(seed: authorSeed ^ salt)
        self.cuts = BackupCuts(incarnation: salt)
        self.requestLog = RequestLog(
            entriesMax: options.requestLogMax, age: options.requestLogAge, ageLeast: options.resendMost * 2)
        self.transactions = TransactionState(incarnation: salt, at: now.instant)
        self.ballots = BallotState(counter: .init(document: recovered.ballots, incarnation: salt, at: now.instant))
        self.recover(recovered, transactions: open)
    }

    /// When the locks that an earlier run may have granted have expired.
    private static func firstGrant(
        _ recovered: RecoveredState, _ known: [MemberRecord], _ options: NodeOptions, at now: Now
    ) -> Instant {
        let mayHaveGrantedLocks = recovered.counterFloor > 1 && !known.isEmpty
        return mayHaveGrantedLocks ? now.instant.advanced(by: options.lockFarewell) : .start
    }

    private static func gossipedTables(of recovered: RecoveredState, _ options: NodeOptions, series: OriginSeries)
        throws -> (GossipedTable<BucketTable>, AccessState)
    {
        let buckets = try BucketTable(document: recovered.buckets)
        let access = try AccessTable(document: recovered.access, leastMode: options.leastAccess)
        return (GossipedTable(buckets, series: series), AccessState(access, series: series))
    }

    private static func emptyRing(for options: NodeOptions) throws -> Ring {
        let ringOptions = try RingOptions(partitionCount: options.partitionCount, replicas: options.quorum.replicas)
        return try Ring(members: [], options: ringOptions)
    }

    private static func openTransactions(of recovered: RecoveredState) throws -> [(
        id: TransactionID, record: TransactionRecord
    )] {
        guard let open = try? recovered.transactions.map({ try TransactionRecord.read(key: $0.key, value: $0.value) })
        else { throw TransactionRecordError() }
        return open
    }

    /// Resumes the work recorded on disk.
    private mutating func recover(
        _ recovered: RecoveredState, transactions open: [(id: TransactionID, record: TransactionRecord)]
    ) {
        self.recoverAuthor(recovered)
        self.ringChange.isLost = recovered.mustRestoreRing
        if recovered.mustRequireLogin { self.restoreAccessMode() }
        self.recoverTrees(recovered)
        self.recoverTransactions(open)
    }

    /// Whether the node has reserved dots on disk, so that it can coordinate puts. It may not know the ring yet.
    public var isServing: Bool { self.dots.isLeased }

    /// Whether the node accepts reads and writes: the cluster has formed, and this node is an active member of it.
    public var servesClients: Bool { mutating get { !self.isNoMember } }

    /// Returns the number of operations in flight, and the limit on that number.
    public mutating func load() -> (inFlight: Int, most: Int) { (self.inFlight, self.options.inFlightMax) }

    /// Takes the first step of an incarnation: leases dots and builds the ring from the known members. `localClient` is
    /// the client ID of requests that originate in this process, which are never sent twice.
    public mutating func start(at now: Now, localClient: UInt64? = nil, into effects: inout [NodeEffect]) {
        swap(&self.effects, &effects)
        defer { swap(&self.effects, &effects) }
        self.now = now
        self.requestLog.exempt = localClient
        self.turnLog()
        self.storeRestoredAccessMode()
        self.storeIncarnation()
        self.storeStandbyAuthor()
        self.leaseDots()
        if self.membership.me.replaces != nil, !self.repairs.mustRebuild { self.retireReplaced() }
        self.resumeInRing()
        self.confirmAlone()
        self.onMembersChanged()
        self.continueBacklogs()
        if !self.cachedReplies.isEmpty { self.finishInput() }
    }

    /// Processes one input and appends the resulting effects.
    ///
    /// - Parameters:
    ///   - now: The monotonic time, which never decreases, and the wall time.
    ///   - random: This node's random number generator.
    ///   - effects: A reusable buffer. Effects are appended in the order in which they must be performed.
    public mutating func step(
        _ input: NodeInput, at now: Now, random: inout SeededRandom, into effects: inout [NodeEffect]
    ) {
        swap(&self.effects, &effects)
        defer { swap(&self.effects, &effects) }
        let first = self.effects.count
        self.now = self.clocks.cluster.read(now)
        if let pause = self.monitor.noteStep(at: now.instant) { self.peers.watch.excuse(pause) }
        switch input {
        case .client(let address, let request, let timeout):
            self.receive(request, .client(address), timeout: timeout)
        case .tracedClient(let address, let request, let timeout, let trace):
            self.traces.incoming = trace
            self.receive(request, .client(address), timeout: timeout)
            self.traces.incoming = nil
        case .readRound(let gets): self.beginSnapshot(gets)
        case .turnEnded: self.sendOpenRounds()
        case .release(let id): self.release(id)
        case .renew(let id): self.renew(id)
        case .transaction(let address, let request): self.onTransactionRequest(request, .client(address))
        case .notAtomic: self.counters.transactionsNotAtomic += 1
        case .peer(let node, let message): self.onPeer(node, message, random: &random)
        case .batch(let node, let messages): self.onPeer(node, messages, random: &random)
        case .link(let input): self.onLink(input, random: &random)
        case .storage(let reply): self.onStorageUnlessHeld(reply)
        case .room(let room):
            self.disk.room = room
            let isFull = room.refusesPuts(already: self.disk.isFull)
            if isFull != self.disk.isFull { self.event(.diskFull(isFull)) }
            self.disk.isFull = isFull
        case .tick:
            self.onTick(random: &random)
        case .welcomed(let address, let welcome): self.onWelcome(welcome, at: address)
        case .seedsResolved(let addresses): self.membership.addSeeds(addresses, at: self.now.instant)
        case .peerAccepted(let node): self.clocks.handshakes[node] = self.now.instant
        case .peerUp(let node, let address): self.onPeerUp(node, address, random: &random)
        case .peerRefused(let address):
            self.withMembership { membership, _, _ in membership.onRefused(by: address) }
        case .peerDown(let node): self.onPeerDown(node, random: &random)
        case .notify(let span): self.notify(for: span)
        case .reportStored(let isOn): self.reportStored(isOn)
        case .tune(let tuning): self.tune(tuning)
        case .rest:
            self.storeMemberLeases(isLast: true)
            self.checkpoints.finish(&self)
        case .lostValues(let tokens): self.verify(tokens)
        case .acceptLoss: self.gaps.acceptLoss(at: self.now.instant)
        case .drain:
            guard !self.draining else { return }
            self.draining = true
            self.cuts.closeAllViews(&self)
            self.writeLog()
            self.answerEarly()
            self.continueAuthor()
            self.withMembership { membership, _, out in membership.stop(into: &out) }
        }
        self.finishInput()
        if !self.traces.isEmpty { self.traces.mark(&self.effects, from: first) }
    }

    /// Does the work that an input has left, and handles each reply from the record cache as an input of its own.
    mutating func finishInput() {
        while true {
            self.finishStep()
            if self.cuts.hasWork { self.finishCutWork() }
            guard !self.cachedReplies.isEmpty else { return }
            self.monitor.countInput()
            self.onStorageUnlessHeld(self.cachedReplies.removeFirst())
        }
    }

    /// Does the work that handlers have left for the end of the step.
    mutating func finishStep() {
        repeat {
            if !self.forwarding.released.isEmpty { self.sendReleasedWrites() }
            if self.regions.hasWork { self.workForRegions() }
            if self.transactions.hasWork { self.settleTransactions() }
            if !self.locks.writes.isEmpty { self.endLockedWrites() }
            if !self.clearAnswers.isEmpty { self.continueClears() }
            if !self.ballots.deferred.isEmpty { self.continueBallots() }
            if !self.readyQueries.isEmpty { self.resumeQueries() }
        } while self.transactions.hasWork || !self.ballots.deferred.isEmpty || !self.locks.writes.isEmpty
            || !self.clearAnswers.isEmpty || !self.forwarding.released.isEmpty || !self.readyQueries.isEmpty
        if self.draining { self.noticeDrained() }
    }

    private mutating func noticeDrained() {
        guard !self.drained, !self.hasWaitingClients else { return }
        self.drained = true
        self.event(.drained)
    }

    private mutating func onTick(random: inout SeededRandom) {
        // After this process was paused, messages from peers may still be unread, so their silence proves nothing.
        if self.now.instant.since(self.clocks.lastTick) >= QuietPeers.most / 2 { self.peers.quiet = QuietPeers() }
        self.continueHealth()
        self.continueStartup()
        self.sendStopNotices()
        self.cuts.onTick(&self)
        self.answerStatusWithoutDisk()
        self.expireOperations()
        if !self.traces.isEmpty { self.traces.retain(self.traces.tags.filter { self.keepsTrace($0) }) }
        self.requestLog.expire(at: self.now.instant)
        self.leaseDots()
        self.continueAuthor()
        self.handoff.onTick(&self)
        self.continueBacklogs()
        self.exchanges.onTick(after: self.now.instant.since(self.clocks.lastTick), &self)
        self.clocks.lastTick = self.now.instant
        self.clocks.watch.look(at: self.now)
        self.tellClocks()
        self.reportTimeDispute()
        self.storeMemberLeases()
        self.trees.onTick(&self)
        self.checkpoints.onTick(&self)
        self.gaps.onTick(&self)
        self.inheritRequests()
        self.repairs.onTick(random: &random, &self)
        self.handoff.compareMissedWrites(&self)
        self.gossipBuckets(random: &random)
        self.continueStrictness()
        self.gossipAccess(random: &random)
        self.continueRing(random: &random)
        self.adoptCurrentFormatIfAllowed()
        self.continueConversion()
        self.continueTransactions(random: &random)
        self.collectExpired()
        self.noticeExpired()
        self.closeOpenPromises()
        self.continueUsage()
        // This must precede `tombstones.onTick`, so that records reach other regions before a round's marker.
        self.continueRegions()
        self.tombstones.onTick(&self)
        guard self.now.instant >= self.membershipTick else { return }
        self.membershipTick = self.now.instant.advanced(by: self.options.membershipTickInterval)
        self.withMembership { membership, now, out in
            membership.tick(at: now, random: &random, into: &out)
        }
    }

    /// Sends a message to a peer.
    @inline(__always)
    mutating func send(_ node: NodeID, _ message: PeerMessage) { self.effects.append(.send(node, message)) }

    /// Reports an event to the shell.
    mutating func event(_ event: NodeEvent) { self.effects.append(.event(event)) }

    /// Delivers `response` to the client, peer or internal operation that made the request.
    mutating func answer(_ target: ReplyTarget, _ response: ClientResponse) {
        switch target {
        case .nobody: break
        case .lock(let tag): self.locks.writes.append((tag, response))
        case .clear(let tag, let place):
            self.clearAnswers.append(ClearAnswer(tag: tag, place: place, response: response))
        case .query(let tag, let place):
            if self.queries.onRead(response, tag, place: place) { self.resumeQueryLater(tag) }
        case .region(let tag, let place): self.onInboxAnswer(tag, place, response)
        case .survey(let number): self.regions.connections[number]?.survey?.onResponse(response)
        case .setQueue(let number): self.ballots.deferred.append(.batchEnded(number, response))
        case .verification(let tag):
            let record: ByteBuffer? = if case .found(let record) = response { record } else { nil }
            self.ballots.deferred.append(.verified(tag, record))
        case .client(let address):
            if case .failed(.diskFull) = response { self.counters.diskFull += 1 }
            self.effects.append(.reply(address, response))
        case .peer(let node, let tag):
            if case .failed(let failure) = response { self.noteRefusal(failure, ofForward: tag, from: node) }
            self.send(node, .forwarded(tag: tag, response))
        }
    }

    /// Whether `node` is alive and connected, so that a request sent to it is likely to be answered.
    func isReachable(_ node: NodeID) -> Bool {
        for candidate in self.peers.reachable where candidate.rawValue == node.rawValue { return true }
        return false
    }
}
