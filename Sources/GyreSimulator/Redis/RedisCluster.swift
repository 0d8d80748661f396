package import GyreBase
package import GyreCausality
import GyreData
package import GyreMessages
import GyreNode
import GyreRedis
package import GyreStorage
package import NIOCore

/// Simulated nodes that Redis clients talk to, in virtual time and without faults but those that are asked for: for tests of commands.
package final class RedisCluster {
    /// A node's warning that a clock is wrong.
    package struct ClockWarning: Sendable {
        /// The node that logged it.
        package let node: Int
        /// The node whose clock is wrong; nil if the warning only says that the clocks disagree.
        package let subject: Int?
        /// Negative for a clock that is behind.
        package let aheadMilliseconds: Int64
    }

    let world: SimWorld

    /// The hash of everything that has happened so far.
    package var traceHash: TraceHash { self.world.hash }

    /// Starts the nodes. With three or more, N is 3, and R and W are 2. With `isUpgraded` off, they are of the version before atomic commits.
    package convenience init(nodes: Int = 1, seed: UInt64 = 1, isUpgraded: Bool = true, collects: Bool = false) throws {
        var plan = Self.plan(nodes: nodes, collects: collects)
        if !isUpgraded { plan.format = .subscriptionCounts }
        try self.init(booting: plan, seed: seed)
    }

    /// Starts the nodes with programs that read at most `format`. The `spares` are machines that can `join` later.
    package convenience init(
        nodes: Int, format: FormatVersion, spares: Int = 0, isStrict: Bool = false,
        limits: CollectionLimits = .large, seed: UInt64 = 1
    ) throws {
        var plan = Self.plan(nodes: nodes, collects: false)
        plan.format = format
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
        // A node grants no locks until those of an earlier life have run out.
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

    /// Lets the nodes that run end a turn of 1 ms wherever they can, or nowhere.
    package func splitWork(_ splits: Bool = true) {
        for node in self.world.nodes { node.incarnation?.redis?.turnOdds = splits ? 1 : 0 }
    }

    /// Makes lists long from so many bytes on.
    package func sealLists(from long: Int, every segment: Int) {
        (self.world.redis.sealingRule.longBytes, self.world.redis.sealingRule.segmentBytes) = (long, segment)
        for node in self.world.nodes {
            node.incarnation?.redis?.service.executor.sealingRule = self.world.redis.sealingRule
        }
    }

    /// Tells a node how much room its disk has.
    package func setDiskRoom(_ room: DiskRoom, of node: Int) throws { try self.world.feed(node, .room(room)) }

    /// A new client of a node that runs.
    package func connect(_ node: Int = 0) -> SimConnection { self.host(node).connect() }

    /// Sets how long a node takes for work on another thread, such as decoding a large value.
    package func setBackgroundDelay(_ delay: TimeSpan, of node: Int) { self.host(node).backgroundDelay = delay }

    /// Sends commands in one piece, and returns what has come when all have their replies, or after a minute.
    @discardableResult
    package func ask(_ connection: SimConnection, _ commands: [String]) throws -> String {
        connection.send(commands)
        try self.world.run(until: self.now.advanced(by: .seconds(60))) { connection.isAnswered }
        return connection.take()
    }

    /// Asks a node as clients of other protocols do.
    package func ask(_ request: ClientRequest, at node: Int = 0) throws -> ClientResponse {
        var response: ClientResponse?
        self.host(node).ask(request, timeout: .seconds(3)) { response = $0 }
        try self.world.run(until: self.now.advanced(by: .seconds(60))) { response != nil }
        return response ?? .failed(.timeout)
    }

    /// Lets time pass.
    package func wait(_ span: TimeSpan, until isDone: () -> Bool = { false }) throws {
        try self.world.run(until: self.now.advanced(by: span), isDone: isDone)
    }

    /// Lets exactly so much time pass, whereas `wait` ends with the last event that is due.
    package func pass(_ span: TimeSpan) throws { try self.world.run(to: self.now.advanced(by: span)) }

    /// The virtual time.
    package var now: Instant { self.world.queue.now }
    /// What the cluster's clocks show.
    package var clusterTime: WallTime { self.host(0).clusterTime }
    /// The bytes that Redis clients make a node keep.
    package func memory(of node: Int) -> Int { self.host(node).memory.bytes }
    /// Adds to them, as other clients would.
    package func takeMemory(_ bytes: Int, of node: Int) { self.host(node).memory.count(bytes) }

    /// The bytes that the nodes have received from each other so far.
    package var peerBytes: Int { self.world.told?.peerBytes ?? 0 }
    /// What nodes were asked for Redis clients since the last call, and when.
    package func takeRequests() -> [(at: Instant, request: ClientRequest)] { self.world.told?.requests.takeAll() ?? [] }
    /// What nodes have sent each other for Redis clients since the last call.
    package func takePublished() -> [(node: Int, channel: ByteBuffer, message: ByteBuffer)] {
        self.world.told?.published.takeAll() ?? []
    }
    /// Hands a node a message as if another had sent it, by default the node with the next number.
    package func receive(_ message: ByteBuffer, on channel: ByteBuffer, at node: Int, from sender: Int? = nil) {
        let sender = sender ?? (node + 1) % self.world.nodes.count
        self.host(node).service.receive(message, on: channel, from: self.id(of: sender))
    }

    /// The identity of a node.
    package func id(of node: Int) -> NodeID { self.world.nodes[node].id }

    /// Lets a node answer as a Sentinel until it ends, for the cluster `shop`. Its port is 7000 and its number.
    package func beginSentinel(_ node: Int, host: String? = "h", syncs: Bool = true, isClusterNode: Bool = false) {
        let address = host.map { RedisAddress(host: $0, port: UInt16(7_000 + node)) }
        self.host(node).service.beginSentinel(
            SentinelSettings(cluster: "shop", address: address, syncs: syncs, isClusterNode: isClusterNode))
    }

    /// Tells the Redis layer of a node that it is about to stop.
    package func beginStopping(_ node: Int) {
        self.host(node).isStopping = true
        self.host(node).service.onStopping()
    }

    /// Tells a node to leave, and lets time pass until it knows of the change of the ring.
    package func beginLeaving(_ node: Int) throws {
        _ = try self.ask(.admin(.ring(.leave(self.world.nodes[node].id, isForced: false))), at: node)
        try self.wait(.seconds(30)) { self.host(node).isRingChanging }
    }

    /// Ends a node at once.
    package func kill(_ node: Int) throws { try self.world.stop(node, losingPower: false) }
    /// Cuts the power of a node after so many messages and answers of its disk; false, without a cut, if it has fewer within `span`.
    package func cutPower(of node: Int, afterSteps steps: Int, within span: TimeSpan) throws -> Bool {
        let machine = self.world.nodes[node]
        let last = machine.steps + UInt64(steps)
        try self.world.run(until: self.now.advanced(by: span)) { machine.steps >= last }
        guard machine.steps >= last else { return false }
        try self.world.stop(node, losingPower: true)
        return true
    }

    /// Drops all messages between these nodes and the others; none for no nodes.
    package func isolate(_ side: [Int]) {
        for a in self.world.nodes.indices {
            for b in self.world.nodes.indices {
                self.world.links.setCut(side.contains(a) != side.contains(b), from: a, to: b)
            }
        }
    }

    /// Lets every message take exactly so long.
    package func setLatency(_ span: TimeSpan) {
        (self.world.links.rates.latencyLeast, self.world.links.rates.latencySpread) = (span, .zero)
    }

    /// How many records of transactions the disk of a node has.
    package func transactionRecords(of node: Int) -> Int { self.world.nodes[node].disk.recovered.transactions.count }

    /// How often the disk of a node has synced for a record or a transaction's entry.
    package func dataSyncs(of node: Int) -> Int { self.world.nodes[node].disk.dataSyncs }

    /// What each owner of a key has on its disk.
    package func records(of name: ObjectName) -> [Siblings] {
        self.world.owners(of: name).map { self.world.nodes[$0].disk.siblings(name) }
    }

    /// Lets a checker hear what any disk writes.
    package func onStaged(_ body: @escaping (StorageRequest, StorageOutcome) -> Void) {
        self.world.told?.onStaged = body
    }

    /// Makes a copy of all disks.
    package func copyDisks() { for node in self.world.nodes.indices { self.world.copyDisk(of: node) } }

    /// Replaces the disk of a stopped node with its copy.
    package func putBackDisk(of node: Int) {
        if let copy = self.world.nodes[node].copy { self.world.nodes[node].disk = copy }
    }

    /// Ends all nodes and starts them again, with that format if there is one, and on the copies if they are `putBack`.
    package func restart(format: FormatVersion? = nil, putBack: Bool = false) throws {
        for machine in self.world.members {
            try self.kill(machine.index)
            machine.format = format ?? machine.format
            if putBack { self.putBackDisk(of: machine.index) }
        }
        for machine in self.world.members { try self.start(machine.index) }
    }

    /// Whether the first node may write a format, as far as other regions are concerned.
    package func regionsRead(_ format: FormatVersion) -> Bool {
        self.world.witness?.incarnation?.node.regionsRead(format) ?? false
    }

    /// All objects and tombstones on the disks.
    package var storedNames: [ObjectName] { self.world.storedNames }

    /// The change log of each node.
    package var logs: [LogExtent] { self.world.members.map(\.disk.recovered.changes) }

    /// Lets nodes that start from now on keep their log for so long after a reader has asked.
    package func keepLogs(for span: TimeSpan) { self.world.plan.regions.watchSpan = span }

    /// Lets the wall clocks of all nodes jump.
    package func moveClocks(by span: TimeSpan) {
        for node in self.world.nodes { node.wallOffset += span.wholeMilliseconds }
    }

    /// Lets the wall clock of one node jump.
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

    /// Starts a node again, with a program that reads at most `format` if one is given.
    package func start(_ node: Int, format: FormatVersion? = nil) throws {
        if let format { self.world.nodes[node].format = format }
        try self.world.start(node)
        self.host(node).turnOdds = 0
    }
}
