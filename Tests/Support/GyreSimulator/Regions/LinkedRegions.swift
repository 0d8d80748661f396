package import GyreBase
package import GyreCausality
import GyreMembership
package import GyreMessages
import GyreNode
import GyreWire
import NIOCore

/// Simulated clusters that share one virtual clock. The connections between them deliver in order, like TCP, with a
/// latency of 50 ms each way.
package final class LinkedRegions {
    /// The regions' names.
    package static let names = ["eu", "us", "ap"]

    /// One direction of a connection.
    final class Way {
        let (number, region, node, incarnation): (UInt64, Int, Int, UInt64)
        /// The sending region.
        let source: Int
        /// The frames in flight. A nil message closes the connection.
        var frames = CircularBuffer<(due: Instant, message: PeerMessage?)>()
        var stalledUntil = Instant.start
        var isOver = false

        init(_ number: UInt64, from source: Int, to region: Int, _ machine: SimNode) {
            (self.number, self.source, self.region, self.node, self.incarnation) = (
                number, source, region, machine.index, machine.incarnationNumber
            )
        }
    }

    /// The cluster of each region, followed by any copies that were started.
    package private(set) var clusters: [RedisCluster] = []
    /// The total size of all frames that carried stored records between regions.
    package private(set) var recordBytes = 0
    /// How often an executor was asked to replay a journal or to join siblings.
    package private(set) var replayCount = 0
    private(set) var now: Instant
    private(set) var ways: [Way] = []
    private var dials: [(due: Instant, region: Int, node: Int, incarnation: UInt64, address: PeerAddress)] = []
    private var cuts: Set<[Int]> = []
    private var lastNumber: UInt64 = 0
    var worlds: [SimWorld] { self.clusters.map(\.world) }

    init(_ worlds: [SimWorld]) throws(Violation) {
        for world in worlds { try world.boot() }
        self.now = worlds.map(\.queue.now).max() ?? .start
        for world in worlds { self.attach(world) }
        // A node grants no locks until those of its previous incarnation have expired.
        try self.wait(.seconds(4))
    }

    /// Creates unlinked regions with the given node counts. They have only the faults that a test injects.
    package convenience init(
        nodes: [Int], seed: UInt64 = 1, logBytes: UInt64 = 1 << 20, names: [String] = LinkedRegions.names,
        format: FormatVersion = .current, limits: CollectionLimits = .large, postponedMax: Int? = nil,
        hasDefaultIntervals: Bool = false, resendsTombstones: Bool = true
    ) throws {
        try self.init(
            nodes.enumerated().map { region, count in
                var plan = RedisCluster.plan(nodes: count, collects: true)
                (plan.regions.name, plan.regions.logBytesMax, plan.network) = (names[region], logBytes, region)
                plan.spareCount = 1
                plan.format = format
                plan.collectionLimits = limits
                if let postponedMax { plan.regions.postponedMax = postponedMax }
                if hasDefaultIntervals {
                    plan.deletion = DeletionOptions()
                    plan.exchangeInterval = ExchangeOptions().interval
                }
                if !resendsTombstones { plan.deletion.lingerDelay = nil }
                return try RedisCluster.world(plan, seed: seed &* 4 &+ UInt64(region))
            })
        for cluster in self.clusters { cluster.splitWork(false) }
    }

    /// Connects a world to the others, and returns its index.
    @discardableResult
    func attach(_ world: SimWorld) -> Int {
        let region = self.clusters.count
        self.clusters.append(RedisCluster(world))
        world.onLink = { [unowned self] node, effect throws(Violation) in
            try self.carryOut(effect, of: node, in: region)
        }
        return region
    }

    /// Links `region` to the region `asked`, as `gyre region add` does.
    @discardableResult
    package func add(_ region: Int, to asked: Int = 0, merges: Bool = false, home: HomeChoice? = nil) throws(Violation)
        -> ClientResponse
    {
        let world = self.worlds[region]
        let seed = world.witness ?? world.nodes[0]
        let change = RegionChange(
            region: world.plan.regions.name, seeds: [seed.address.description], isForced: merges, home: home)
        return try self.ask(.admin(.changeRegions(change)), in: asked)
    }

    /// Sends a request to the first running node of a region.
    package func ask(_ request: ClientRequest, in region: Int, timeout: TimeSpan = .seconds(60)) throws(Violation)
        -> ClientResponse
    {
        var response: ClientResponse?
        self.worlds[region].witness?.incarnation?.redis?.ask(request, timeout: timeout) { response = $0 }
        try self.wait(timeout) { response != nil }
        return response ?? .failed(.timeout)
    }

    /// Sends Redis commands to the first running node of a region, like `RedisCluster.ask`.
    @discardableResult
    package func ask(_ commands: [String], in region: Int) throws(Violation) -> String {
        guard let client = self.worlds[region].witness?.incarnation?.redis?.connect() else { return "" }
        defer { client.close() }
        client.send(commands)
        try self.wait(.seconds(60)) { client.isAnswered }
        return client.take()
    }

    /// The link statistics of the first running node of a region.
    package func links(of region: Int) -> [LinkFigures] {
        self.worlds[region].witness?.incarnation?.node.linkFigures ?? []
    }

    /// For each running node of a region, returns the remote region whose initial data the node is waiting for, or nil
    /// if there is none.
    package func awaitedRegions(in region: Int) -> [String?] {
        self.worlds[region].members.compactMap(\.incarnation).map { $0.node.regionAwaitedForReadiness }
    }

    /// Blocks messages from a region to the others and, unless `isOneWay`, in the opposite direction too. Nil restores
    /// all links.
    package func cut(_ region: Int?, isOneWay: Bool = false) {
        self.cuts = Set(
            self.clusters.indices.flatMap { other in
                region.map { isOneWay ? [[$0, other]] : [[$0, other], [other, $0]] } ?? []
            })
    }

    /// Stalls all current connections for `span`, as happens when a machine loses power.
    package func stallConnections(for span: TimeSpan) {
        for way in self.ways { way.stalledUntil = self.now.advanced(by: span) }
    }

    /// Runs all regions for up to `span`, or until `isDone` is true.
    package func wait(_ span: TimeSpan, until isDone: () -> Bool = { false }) throws(Violation) {
        let (end, worlds) = (self.now.advanced(by: span), self.worlds)
        while self.now < end, !isDone() {
            self.now = self.now.advanced(by: .milliseconds(5))
            for world in worlds { try world.run(to: self.now) }
            while let dial = self.dials.first, dial.due <= self.now {
                self.dials.removeFirst()
                if worlds[dial.region].nodes[dial.node].incarnationNumber == dial.incarnation {
                    try self.connect(dial.node, in: dial.region, to: dial.address)
                }
            }
            for way in self.ways where !way.frames.isEmpty { try self.deliver(way, in: worlds[way.region]) }
            self.ways.removeAll(where: \.isOver)
        }
    }

    private func connect(_ node: Int, in region: Int, to address: PeerAddress) throws(Violation) {
        let local = self.worlds[region]
        for (other, world) in self.worlds.enumerated()
        where self.cuts.isDisjoint(with: [[region, other], [other, region]]) {
            guard let machine = world.nodes.first(where: { $0.address == address && $0.incarnation != nil }) else {
                continue
            }
            self.lastNumber += 1
            self.ways += [
                Way(self.lastNumber, from: region, to: other, machine),
                Way(self.lastNumber, from: other, to: region, local.nodes[node]),
            ]
            try world.feed(machine.index, .link(.opened(self.lastNumber, dialled: nil)))
            return try local.feed(node, .link(.opened(self.lastNumber, dialled: address)))
        }
        try local.feed(node, .link(.failed(address, reason: "no answer")))
    }

    private func deliver(_ way: Way, in world: SimWorld) throws(Violation) {
        guard !self.cuts.contains([way.source, way.region]) else { return }
        while let frame = way.frames.first, frame.due <= self.now,
            self.now >= way.stalledUntil || self.overtakes(frame.message), !way.isOver
        {
            way.frames.removeFirst()
            way.isOver = frame.message == nil || world.nodes[way.node].incarnationNumber != way.incarnation
            guard world.nodes[way.node].incarnationNumber == way.incarnation else {
                return try self.carryOut(.close(way.number), of: way.node, in: way.region)
            }
            try world.feed(way.node, .link(frame.message.map { .received(way.number, $0) } ?? .closed(way.number)))
        }
    }

    private func carryOut(_ effect: LinkEffect, of node: Int, in region: Int) throws(Violation) {
        let (world, due) = (self.clusters[region].world, self.now.advanced(by: .milliseconds(50)))
        switch effect {
        case .dial(let address):
            self.dials.append(
                (self.now.advanced(by: .milliseconds(200)), region, node, world.nodes[node].incarnationNumber, address))
        case .findLargeCollection(let number):
            let names = world.members.flatMap { $0.incarnation?.node.storedLargeCollections().map(\.name) ?? [] }
            world.nodes[node].incarnation?.node.noteLargeCollection(names.min(), forLink: number)
        case .replay(let tag, let request):
            self.replayCount += 1
            world.nodes[node].incarnation?.redis?.replay(request, tag: tag)
        case .close(let number): self.way(number, from: region)?.frames.append((due, nil))
        case .send(let number, let message):
            guard let way = self.way(number, from: region) else { return }
            var (bytes, decoder) = (ByteBuffer(), FrameDecoder(handshakeDone: true))
            try? FrameEncoder.encode(message, into: &bytes)
            decoder.append(bytes)
            guard (try? decoder.next()) == .peer(message) else {
                throw Violation("wire", "\(message) differs after encoding and decoding")
            }
            world.hash.record(bytes)
            if message.recordsForRegion != nil { self.recordBytes += bytes.readableBytes }
            let place =
                self.overtakes(message) ? way.frames.prefix { self.overtakes($0.message) }.count : way.frames.count
            way.frames.insert(
                (due, self.tampered(message, on: way)), at: way.frames.index(way.frames.startIndex, offsetBy: place))
        }
    }

    func way(_ number: UInt64, from region: Int) -> Way? {
        self.ways.first { $0.number == number && $0.source == region }
    }
}

extension PeerMessage {
    /// The batch of records that the message carries to another region, if any.
    var recordsForRegion: (tag: UInt64, records: [NamedRecord])? {
        switch self {
        case .region(.changes(let tag, let records, _)): (tag, records)
        default: nil
        }
    }
}
