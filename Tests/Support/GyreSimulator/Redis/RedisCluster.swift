package import GyreBase
package import GyreCausality
import GyreExecutor
package import GyreMessages
import GyreNode
package import GyreRedis
package import GyreStorage
import NIOCore

/// A simulated cluster for tests of Redis commands. It runs in virtual time, and has only the faults that a test
/// injects.
package final class RedisCluster {
    /// A node's warning that a clock is wrong.
    package struct ClockWarning: Sendable {
        /// The node that logged it.
        package let node: Int
        /// The node whose clock is wrong; nil if the warning only says that the clocks disagree.
        package let subject: Int?
        /// How far the clock is ahead. Negative for a clock that is behind.
        package let aheadMilliseconds: Int64
    }

    let world: SimWorld

    /// The hash of everything that has happened so far.
    package var traceHash: TraceHash { self.world.hash }

    /// Starts the nodes. With three or more, N is 3, and R and W are 2. `spares` is the number of extra machines that
    /// can join later.
    package convenience init(
        nodes: Int = 1, spares: Int = 0, isStrict: Bool = false, limits: CollectionLimits = .large, seed: UInt64 = 1,
        collects: Bool = false
    ) throws {
        var plan = Self.plan(nodes: nodes, collects: collects)
        plan.spareCount = spares
        plan.isStrictRedis = isStrict
        plan.collectionLimits = limits
        try self.init(booting: plan, seed: seed)
        if isStrict { try self.world.awaitStrictness() }
    }

    private convenience init(booting plan: SimulationPlan, seed: UInt64) throws {
        self.init(try Self.world(plan, seed: seed))
        try self.world.boot()
        self.splitWork(false)
        // A node grants no locks until those of its previous incarnation have expired.
        try self.wait(.seconds(4))
    }

    init(_ world: SimWorld) { self.world = world }

    static func plan(nodes: Int, collects: Bool) -> SimulationPlan {
        var plan = SimulationPlan(nodeCount: nodes)
        (plan.replicas, plan.reads, plan.writes) = nodes < 3 ? (1, 1, 1) : (3, 2, 2)
        plan.speaksRedis = true
        plan.keepsPublishOrder = true
        if collects {
            plan.collect(every: .milliseconds(100))
            (plan.deletion.expiryDelay, plan.deletion.roundTimeout) = (.seconds(2), .seconds(10))
        }
        return plan
    }

    static func world(_ plan: SimulationPlan, seed: UInt64) throws -> SimWorld {
        let world = SimWorld(
            options: try SimulationOptions(seed: seed, nodes: plan.nodeCount, faults: []), plan: plan, keys: [],
            bucketRandom: SeededRandom(seed: seed))
        (world.told, world.redis.sealingRule) = (Told(), SealingRule())
        return world
    }

    private func host(_ node: Int) -> SimRedisHost {
        guard let host = self.world.nodes[node].incarnation?.redis else { preconditionFailure("node \(node) is down") }
        return host
    }

    /// Makes the Redis layer of each running node yield for 1 ms at every opportunity or, if `splits` is false, never.
    package func splitWork(_ splits: Bool = true) {
        for node in self.world.nodes { node.incarnation?.redis?.turnOdds = splits ? 1 : 0 }
    }

    /// Gives each running node a record cache that never misses.
    package func cacheAllRecords() {
        self.world.plan.cachesAllReads = true
        for node in self.world.nodes { self.world.giveRecordCache(to: node) }
    }

    /// Sets two sizes in bytes: the size from which a list is stored in segments, and the size of each segment.
    package func sealLists(from long: Int, every segment: Int) {
        (self.world.redis.sealingRule.longBytes, self.world.redis.sealingRule.segmentBytes) = (long, segment)
        for node in self.world.nodes {
            node.incarnation?.redis?.service.executor.sealingRule = self.world.redis.sealingRule
        }
    }

    /// Tells a node how much free space its disk has.
    package func setDiskRoom(_ room: DiskRoom, of node: Int) throws { try self.world.feed(node, .room(room)) }

    /// Connects a new client to a running node.
    package func connect(_ node: Int = 0) -> SimConnection { self.host(node).connect() }

    /// Sets how long a node takes for work on another thread, such as decoding a large value.
    package func setBackgroundDelay(_ delay: TimeSpan, of node: Int) { self.host(node).backgroundDelay = delay }

    /// Sends commands as one pipeline. Returns the received text when all of them have replies, or after a minute.
    @discardableResult
    package func ask(_ connection: SimConnection, _ commands: [String]) throws -> String {
        connection.send(commands)
        try self.world.run(until: self.now.advanced(by: .seconds(60))) { connection.isAnswered }
        return connection.take()
    }

    /// Sends a request directly to a node, as an HTTP or native client would, and waits for the response.
    package func ask(_ request: ClientRequest, at node: Int = 0) throws -> ClientResponse {
        var response: ClientResponse?
        self.host(node).ask(request, timeout: .seconds(3)) { response = $0 }
        try self.world.run(until: self.now.advanced(by: .seconds(60))) { response != nil }
        return response ?? .failed(.timeout)
    }

    /// Runs the cluster for up to `span`, or until `isDone` is true.
    package func wait(_ span: TimeSpan, until isDone: () -> Bool = { false }) throws {
        try self.world.run(until: self.now.advanced(by: span), isDone: isDone)
    }

    /// Advances the time by exactly `span`. In contrast, `wait` stops at the last event that is due.
    package func pass(_ span: TimeSpan) throws { try self.world.run(to: self.now.advanced(by: span)) }

    /// The virtual time.
    package var now: Instant { self.world.queue.now }
    /// The cluster time on the first node.
    package var clusterTime: WallTime { self.host(0).clusterTime }
    /// The memory that a node uses for its Redis clients, in bytes.
    package func memory(of node: Int) -> Int { self.host(node).memory.bytes }
    /// Adds to a node's memory use, as other Redis clients would.
    package func takeMemory(_ bytes: Int, of node: Int) { self.host(node).memory.count(bytes) }

    /// The bytes that the nodes have received from each other so far.
    package var peerBytes: Int { self.world.told?.peerBytes ?? 0 }
    /// The requests that the Redis layers have sent to their nodes since the last call, with their times.
    package func takeRequests() -> [(at: Instant, request: ClientRequest)] { self.world.told?.requests.takeAll() ?? [] }
    /// The messages that the Redis layers have sent to other nodes since the last call.
    package func takeRedisMessages() -> [(node: Int, message: RedisMessage)] {
        self.world.told?.redisMessages.takeAll() ?? []
    }
    /// Delivers a message to a node as if `sender` had sent it. The default sender is the node with the next index.
    package func receive(_ message: RedisMessage, at node: Int, from sender: Int? = nil) {
        let sender = sender ?? (node + 1) % self.world.nodes.count
        self.host(node).service.receive(message, from: self.id(of: sender))
    }

    /// The identity of a node.
    package func id(of node: Int) -> NodeID { self.world.nodes[node].id }

    /// Makes a node act as a Sentinel for the cluster `shop` until it stops. Its port is 7000 plus its index.
    package func beginSentinel(
        _ node: Int, host: String? = "h", syncs: Bool = true, clusterSupport: ClusterSupport = .off
    ) {
        let address = host.map { RedisAddress(host: $0, port: UInt16(7_000 + node)) }
        self.host(node).service.beginSentinel(
            SentinelSettings(cluster: "shop", address: address, syncs: syncs, clusterSupport: clusterSupport))
    }

    /// Tells the Redis layer of a node that it is about to stop.
    package func beginStopping(_ node: Int) {
        self.host(node).isStopping = true
        self.host(node).service.onStopping()
    }

    /// Tells a node to leave, and runs until it knows about the ring change.
    package func beginLeaving(_ node: Int) throws {
        _ = try self.ask(.admin(.ring(.leave(self.world.nodes[node].id, isForced: false))), at: node)
        try self.wait(.seconds(30)) { self.host(node).isRingChanging }
    }

    /// Begins a clean shutdown, which ends within `shutdownSpan`.
    package func shutDown(_ node: Int) throws { try self.world.shutDown(node) }
    package static let shutdownSpan = SimWorld.exitDelay

    /// Kills a node's process.
    package func kill(_ node: Int) throws { try self.world.stop(node, losingPower: false) }
    /// Cuts a node's power after it has handled `steps` messages and disk replies. Returns false, without cutting the
    /// power, if it handles fewer within `span`.
    package func cutPower(of node: Int, afterSteps steps: Int, within span: TimeSpan) throws -> Bool {
        let machine = self.world.nodes[node]
        let last = machine.steps + UInt64(steps)
        try self.world.run(until: self.now.advanced(by: span)) { machine.steps >= last }
        guard machine.steps >= last else { return false }
        try self.world.stop(node, losingPower: true)
        return true
    }

    /// Drops all messages between the nodes in `side` and the others. An empty list restores all links.
    package func isolate(_ side: [Int]) {
        for a in self.world.nodes.indices {
            for b in self.world.nodes.indices {
                self.world.links.setCut(side.contains(a) != side.contains(b), from: a, to: b)
            }
        }
    }

    /// Gives every message a latency of exactly `span`.
    package func setLatency(_ span: TimeSpan) {
        (self.world.links.rates.latencyLeast, self.world.links.rates.latencySpread) = (span, .zero)
    }

    /// The number of transaction records on a node's disk.
    package func transactionRecords(of node: Int) -> Int { self.world.nodes[node].disk.recovered.transactions.count }

    /// The number of syncs on a node's disk that included a record or a transaction's entry.
    package func dataSyncs(of node: Int) -> Int { self.world.nodes[node].disk.dataSyncs }

    /// The record that each owner of a key has on its disk.
    package func records(of name: ObjectName) -> [Siblings] {
        self.world.owners(of: name).map { self.world.nodes[$0].disk.siblings(name) }
    }

    /// Calls `body` for every write to any disk.
    package func onStaged(_ body: @escaping (StorageRequest, StorageOutcome) -> Void) {
        self.world.told?.onStaged = body
    }

    /// Makes a copy of all disks.
    package func copyDisks() { for node in self.world.nodes.indices { self.world.copyDisk(of: node) } }

    /// Replaces the disk of a stopped node with its copy.
    package func putBackDisk(of node: Int) { self.world.nodes[node].restoreCopy() }

    /// Whether a node runs on an outdated copy that it has kept, which only an operator can accept.
    package func isOutdated(_ node: Int) -> Bool {
        self.world.nodes[node].incarnation?.node.damage.mayHaveRevived ?? false
    }

    /// Restarts all nodes, with `format` if it is given. With `putBack`, they start from the saved copies of their
    /// disks.
    package func restart(format: FormatVersion? = nil, putBack: Bool = false) throws {
        for machine in self.world.members {
            try self.kill(machine.index)
            machine.format = format ?? machine.format
            if putBack { self.putBackDisk(of: machine.index) }
        }
        for machine in self.world.members { try self.start(machine.index) }
    }

    /// The names of all objects and tombstones on the disks.
    package var storedNames: [ObjectName] { self.world.storedNames }

    /// The extent of each node's change log.
    package var logs: [LogExtent] { self.world.members.map(\.disk.recovered.changes) }

    /// Sets how long nodes keep their change log after a reader's request. It applies to nodes that start later.
    package func keepLogs(for span: TimeSpan) { self.world.plan.regions.watchSpan = span }

    /// Sets the size limits of collections. They apply to nodes that start later.
    package func limitCollections(to limits: CollectionLimits) { self.world.plan.collectionLimits = limits }

    /// Whether any running node has adopted the current format.
    package var hasAdoptedCurrent: Bool {
        self.world.members.contains { $0.incarnation?.node.diskFormat == .current }
    }

    /// Moves the wall clocks of all nodes by `span`.
    package func moveClocks(by span: TimeSpan) {
        for node in self.world.nodes { node.wallOffset += span.wholeMilliseconds }
    }

    /// Moves the wall clock of one node by `span`.
    package func moveClock(of node: Int, by span: TimeSpan) {
        self.world.nodes[node].wallOffset += span.wholeMilliseconds
    }

    /// The warnings about clocks that nodes have logged since the last call.
    package func takeClockWarnings() -> [ClockWarning] {
        (self.world.told?.clockEvents.takeAll() ?? []).compactMap { node, event in
            switch event {
            case .clock(let subject, _, let ahead?):
                ClockWarning(node: node, subject: self.world.indexByID[subject], aheadMilliseconds: ahead)
            case .clocksDisagree(true): ClockWarning(node: node, subject: nil, aheadMilliseconds: 0)
            default: nil
            }
        }
    }

    /// Restarts a stopped node. If `format` is given, it becomes the node's newest supported format.
    package func start(_ node: Int, format: FormatVersion? = nil) throws {
        if let format { self.world.nodes[node].format = format }
        try self.world.start(node)
        self.host(node).turnOdds = 0
    }
}
