import GyreBase
import GyreCausality
import GyreExecutor
import GyreMembership
import GyreMessages
import GyreNode
import GyreRedis
import GyreRing
import GyreStorage
import NIOCore

/// Hosts the Redis layer for one incarnation of a simulated node. Each request to the node runs as a separate event.
final class SimRedisHost: RedisHost {
    /// The reserved connection number for the node's replies to the Redis layer.
    static let connection = UInt64.max - 2
    private static let memoryBytes = 256 << 20

    unowned let world: SimWorld
    private unowned let machine: SimNode
    private let incarnation: UInt64
    private var random: SeededRandom
    private var turns: SeededRandom
    /// One in this many checks of `isTurnOver` returns true. Zero means never.
    var turnOdds: UInt64 = 4
    /// How long work on another thread takes.
    var backgroundDelay = TimeSpan.milliseconds(5)
    private var waiting: [UInt64: (ClientResponse) -> Void] = [:]
    /// The locks that were requested but skipped because of an injected bug.
    private var skippedLocks: Set<RequestID> = []
    private var requests: UInt64 = 0
    private var connections: UInt64 = 0
    /// The scripts that are running, the oldest first.
    var scriptSessions: [(session: ScriptSession, since: Instant)] = []
    /// The number of script sequences that the host has been asked to run.
    var scriptSequenceCount = 0
    let memory = Account(most: SimRedisHost.memoryBytes, of: nil)
    private(set) lazy var service = RedisService(
        self, memory: self.memory, requests: Account(most: Self.memoryBytes / 2, of: self.memory),
        timeouts: Timeouts(plain: .seconds(self.world.plan.usesServerDefaults ? 10 : 3), locked: .seconds(3)),
        clientNumber: self.random.next())

    init(_ world: SimWorld, _ machine: SimNode) {
        (self.world, self.machine, self.incarnation) = (world, machine, machine.incarnationNumber)
        self.random = machine.randomRoot.split("redis", index: machine.incarnationNumber)
        self.turns = machine.randomRoot.split("turns", index: machine.incarnationNumber)
        self.service.executor.sealingRule = world.redis.sealingRule
    }

    /// Runs `body` after `span`, unless this incarnation has ended by then.
    func later(_ span: TimeSpan = .zero, _ body: @escaping () throws(Violation) -> Void) {
        self.world.queue.schedule(.redis(node: self.machine.index, incarnation: self.incarnation, body), after: span)
    }

    private func feed(_ input: NodeInput) {
        self.later { () throws(Violation) in try self.world.feed(self.machine.index, input) }
    }

    /// Carries out `LinkEffect.replay`.
    func replay(_ request: ReplayRequest, tag: UInt64) {
        self.later { self.service.executor.replay(request) { self.feed(.link(.replayed(tag, $0))) } }
    }

    func connect() -> SimConnection {
        self.connections += 1
        return SimConnection(self, number: self.connections)
    }

    /// Delivers the node's response to a request.
    func take(_ response: ClientResponse, to request: UInt64) { self.waiting.removeValue(forKey: request)?(response) }

    // MARK: - Store

    private var clocks: Now { self.machine.clocks(at: self.world.queue.now) }

    var instant: Instant { self.clocks.instant }
    var lastFlush: Instant? { self.machine.incarnation?.node.lastFlush }
    var lastLargeTransaction: Instant? { self.machine.incarnation?.node.lastLargeTransaction }
    var clusterTime: WallTime { self.machine.incarnation?.node.clusterTime(at: self.clocks) ?? self.clocks.wall }
    var removalTime: WallTime {
        self.machine.incarnation?.node.removalTime(at: self.clocks) ?? WallTime(milliseconds: 0)
    }
    var isTimeDisputed: Bool { self.machine.incarnation?.node.isTimeDisputed ?? false }

    var isTurnOver: Bool { self.turnOdds > 0 && self.turns.below(self.turnOdds) == 0 }
    func goOnLater(_ body: @escaping () -> Void) { self.later(.milliseconds(1), body) }

    func ask(_ request: ClientRequest, timeout: TimeSpan, then: @escaping (ClientResponse) -> Void) {
        var request = request
        var timeout = timeout
        if let strict = self.world.plan.strict, self.world.injectsFaults, !self.world.plan.faults.isEmpty {
            timeout = min(timeout, strict.requestTimeout)
        }
        // If disks can be lost, only a write on all owners is sure to survive, so write to all of them. The strict and
        // backup workloads rely on majorities alone.
        let faults = self.world.plan.faults
        let isMixed = self.world.plan.strict == nil && self.world.backups == nil
        let asksAll = isMixed && (faults.contains(.disk) || faults.contains(.membership))
        switch request {
        case .write(.put(let put))
        where self.world.options.plantedBug == .headBeforeSegment && put.name.bucket == SegmentID.bucket:
            self.later(.milliseconds(300)) {
                self.feed(.client(ReplyAddress(connection: Self.connection, request: 0), .put(put), timeout: timeout))
            }
            return then(.stored(context: VersionVector(), acks: 0, needed: 0))
        case .write(.put(var put)) where asksAll:
            (put.writes, put.primaryWrites) = (.all, .matching)
            request = .put(put)
        case .write(.delete(var delete)) where asksAll:
            (delete.writes, delete.primaryWrites) = (.all, .matching)
            request = .delete(delete)
        case .get(var get) where self.world.options.plantedBug == .watchWithoutLocks:
            guard let lock = get.lock, RedisHistory.registers.contains(String(buffer: get.name.key)) else { break }
            self.skippedLocks.insert(lock)
            get.lock = nil
            request = .get(get)
        default: break
        }
        self.requests += 1
        self.waiting[self.requests] = then
        self.world.told?.requests.append((self.world.queue.now, request))
        self.feed(.client(ReplyAddress(connection: Self.connection, request: self.requests), request, timeout: timeout))
    }

    func ask(_ request: TransactionRequest, then: @escaping (Failure?) -> Void) {
        if case .confirm = request, self.world.options.plantedBug == .readWithoutProbe { return then(nil) }
        self.requests += 1
        self.waiting[self.requests] = { then(.of($0)) }
        self.feed(.transaction(ReplyAddress(connection: Self.connection, request: self.requests), request))
    }

    func readRound(_ names: [ObjectName], each: @escaping (Int, ClientResponse) -> Void) {
        if self.world.options.plantedBug == .snapshotFromOneReplica {
            for (place, name) in names.enumerated() {
                self.ask(.get(GetRequest(name: name, reads: .one)), timeout: .seconds(1)) { each(place, $0) }
            }
            return
        }
        let gets = names.indices.map { place in
            self.requests += 1
            self.waiting[self.requests] = { each(place, $0) }
            return RoundGet(names[place], for: ReplyAddress(connection: Self.connection, request: self.requests))
        }
        self.feed(.readRound(gets))
    }

    func commitsAtomically(_ names: [ObjectName]) -> Bool {
        if [.commitKeyByKey, .watchWithoutLocks].contains(self.world.options.plantedBug) { return false }
        // In backup runs, always commit atomically or fail, because a backup could contain part of a transaction that
        // runs key by key.
        if self.world.backups != nil { return true }
        let isAtomic = self.machine.incarnation?.node.commitsAtomically(names) ?? false
        if !isAtomic, names.contains(where: Bank.has), self.world.plan.redisServesMinorities {
            self.world.redis.bank.mayBeUnbalanced = true
        }
        return isAtomic
    }

    func collectionLimits(in bucket: ByteBuffer) -> CollectionLimits {
        self.machine.incarnation?.node.collectionLimits(in: bucket) ?? .ordinary
    }

    func defaultTTL(in bucket: ByteBuffer) -> UInt64? { self.machine.incarnation?.node.defaultTTL(in: bucket) }

    func takeExpiredHashes() -> [ObjectName] { self.machine.incarnation?.node.takeExpiredHashes() ?? [] }

    func usesBallots(in bucket: ByteBuffer) -> Bool {
        // For the injected bug `readWithoutProbe`, claim that the bucket uses no ballots. The executor then validates
        // multi-key reads with a probe, which the bug skips.
        if self.world.options.plantedBug == .readWithoutProbe { return false }
        return self.machine.incarnation?.node.usesBallots(in: bucket) ?? false
    }

    var majority: Int { self.machine.incarnation?.node.quorum.majority ?? 1 }

    /// The node's index in the world.
    var index: Int { self.machine.index }

    var hasAdoptedCurrent: Bool { self.machine.incarnation?.node.hasAdoptedCurrent ?? false }

    func showsOne(_ name: ObjectName) -> Bool {
        self.machine.incarnation?.node.showsOne(in: name.bucket) ?? false
    }

    func mayHaveKeys(in bucket: ByteBuffer) -> Bool { self.machine.incarnation?.node.mayHaveKeys(in: bucket) ?? false }
    func isFirstOwner(of name: ObjectName) -> Bool { self.machine.incarnation?.node.isFirstOwner(of: name) ?? false }
    var sealingTable: SealingTable? { self.machine.incarnation?.node.sealingTable }
    func safeWrites(like name: ObjectName) -> QuorumSize {
        self.machine.incarnation?.node.safeWrites(like: name) ?? .all
    }
    func hasSlowOwner(_ name: ObjectName) -> Bool { self.machine.incarnation?.node.hasSlowOwner(name) ?? false }
    func needsSlowOwner(_ names: [ObjectName]) -> Bool { self.machine.incarnation?.node.needsSlowOwner(names) ?? false }

    func hasQuorum(for name: ObjectName, writes: QuorumSize) -> Bool {
        self.machine.incarnation?.node.hasQuorum(for: name, writes: writes) ?? false
    }

    func doAside<Result: Sendable>(_ work: @escaping @Sendable () -> Result, then: @escaping (Result) -> Void) {
        self.later(self.backgroundDelay) { then(work()) }
    }

    func freeAside(_ value: some Sendable) {}

    func countNotAtomic() { self.feed(.notAtomic) }
    func release(_ lock: RequestID) { self.feed(.release(lock)) }
    func renew(_ lock: RequestID) { self.feed(.renew(lock)) }

    func leavesPromiseOpen(_ lock: RequestID) -> Bool { self.machine.incarnation?.node.leavesPromiseOpen(lock) ?? true }

    func leaseLeft(of lock: RequestID) -> TimeSpan {
        let now = self.instant
        if self.skippedLocks.contains(lock) { return .seconds(1) }
        return self.machine.incarnation?.node.leaseLeft(of: lock, at: now) ?? .zero
    }

    // MARK: - RedisHost

    private var peers: [SimNode] {
        self.world.nodes.filter { self.world.connections.number(at: self.machine.index, to: $0.index) != 0 }
    }

    var nodeID: NodeID { self.machine.id }
    var peerCount: Int { self.peers.count }
    var isStopping = false
    var isRingChanging: Bool { self.machine.incarnation?.node.isRingChanging ?? false }
    var servesClients: Bool { self.machine.incarnation?.node.servesClients ?? false }
    var shedsClients: Bool { self.machine.incarnation?.node.health.shedsClients ?? false }
    var isIsolated: Bool { self.machine.incarnation?.node.health.fault == .isolated }
    var isNormalMember: Bool { self.machine.incarnation?.node.membership.me.state == .normal }
    var nodesNeeded: Int { self.machine.incarnation?.node.neededToList(Database.buckets[0]) ?? 1 }

    func hasLink(to node: NodeID) -> Bool {
        guard let index = self.world.indexByID[node] else { return false }
        return self.world.connections.number(at: self.machine.index, to: index) != 0
    }

    func isMember(_ node: NodeID) -> Bool {
        self.machine.incarnation?.node.membership.record(of: node)?.state != .removed
    }

    var ringMembers: [NodeID] { self.machine.incarnation?.node.ring.members.map(\.node) ?? [] }
    var memberCount: Int { self.machine.incarnation?.node.ring.members.count ?? 0 }
    var routingStamp: UInt64 { self.machine.incarnation?.node.routingStamp ?? 0 }
    func canReach(_ node: NodeID) -> Bool { self.machine.incarnation?.node.canReach(node) ?? false }
    func isPrompt(_ node: NodeID) -> Bool { self.machine.incarnation?.node.isPrompt(node) ?? false }
    func reachableOwners(of name: ObjectName) -> [NodeID] {
        self.machine.incarnation?.node.reachableOwners(of: name) ?? []
    }

    func schedule(after span: TimeSpan, _ body: @escaping () -> Void) -> () -> Void {
        var isCancelled = false
        self.later(span) { if !isCancelled { body() } }
        return { isCancelled = true }
    }

    func send(_ message: RedisMessage, to node: NodeID?) {
        self.world.told?.redisMessages.append((self.machine.index, message))
        let candidates = node.map { [$0] } ?? self.peers.map(\.id)
        for peer in candidates where self.hasLink(to: peer) {
            self.later { () throws(Violation) in
                try self.world.send(.redis(message), from: self.machine.index, to: peer)
            }
        }
    }

    var isLinked: Bool { self.machine.incarnation?.node.isLinked ?? false }

    func failure(toList bucket: ByteBuffer) -> Failure? { self.machine.incarnation?.node.failure(toList: bucket) }

    func refusal(ofWritesTo bucket: ByteBuffer) -> Failure? {
        self.machine.incarnation?.node.refusal(ofWritesTo: bucket)
    }

    func sendToRegions(_ message: ByteBuffer, on channel: ByteBuffer) {
        self.feed(.link(.publish(channel: channel, message: message)))
    }

    func reportChanges(for span: TimeSpan) { self.feed(.notify(span)) }
    func reportStoredChanges(_ isOn: Bool) { self.feed(.reportStored(isOn)) }
    func bounded(_ response: ClientResponse) -> ClientResponse { response }
    func expect(values: Int, inPlaceOf old: Int) {}
    func record(_ operation: OperationKind, _ response: ClientResponse?, isError: Bool, bytes: Int, took span: TimeSpan)
    {}
    func warn(_ message: String, reason: String) {}

    // MARK: - Scripts

    func lacksRecord(of name: ObjectName) -> Bool {
        guard let ring = self.machine.incarnation?.node.ring, case .absent = self.machine.disk.engine.storedRecord(name)
        else {
            return false
        }
        return ring.owners(of: ring.partition(of: name.token)).contains(self.nodeID)
    }

    func hash(ofScript body: ByteBuffer) -> String {
        String(repeating: hexadecimal(StableHash.xxh3(body)), count: 40).prefix(40).lowercased()
    }
}
