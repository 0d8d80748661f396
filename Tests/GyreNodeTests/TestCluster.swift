import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreNode
import GyreRing
import GyreStorage
import NIOCore

/// A disk that answers when told to.
struct TestDisk {
    private(set) var engine: MemoryEngine
    private(set) var kept: Set<StorageRequest.Document> = []
    /// Objects that listings have looked at.
    private(set) var objectsListed = 0
    /// Selects the requests that fail as if they had met a damaged block.
    var refuses: (StorageRequest) -> Bool = { _ in false }
    private(set) var refusals = 0

    init(hintBytesMax: UInt64 = 1 << 30) { self.engine = MemoryEngine(hintBytesMax: hintBytesMax) }

    mutating func answer(_ request: StorageRequest) -> StorageReply {
        if self.refuses(request) {
            self.refusals += 1
            return StorageReply(tag: request.tag, outcome: .refused(.corrupt))
        }
        if case .keep(_, let document, _) = request { self.kept.insert(document) }
        var replies: [StorageReply] = []
        self.engine.stage([request], into: &replies)
        self.engine.sync()
        if case .listed(let page) = replies[0].outcome { self.objectsListed += page.entries.count }
        return replies[0]
    }

    /// What is held under `name`, decoded; nil when there is nothing or nothing sound.
    func siblings(_ name: ObjectName) -> Siblings? { self.siblings(RecordPlace(name)) }

    /// What is kept of `name` for `target`.
    func hint(_ name: ObjectName, for target: NodeID) -> Siblings? {
        self.siblings(RecordPlace(name, hintFor: target))
    }

    mutating func corrupt(_ name: ObjectName) { self.engine.corrupt(name) }

    /// Makes the next start scan the store.
    mutating func loseTrees() { self.engine.loseTrees() }

    /// Removes all records without a trace. The lease stays, so the disk does not look like an old copy.
    mutating func loseRecords() {
        for place in self.engine.allPlaces { self.engine.set(place, to: nil) }
        self.engine.loseTrees()
    }

    private func siblings(_ place: RecordPlace) -> Siblings? {
        guard case .present(let record) = self.engine.storedRecord(place) else { return nil }
        return try? Siblings(encoded: record.body)
    }
}

/// One node with its disk and what it did.
final class TestNode {
    var node: Node
    var disk = TestDisk()
    var random: SeededRandom
    var answers: [(ReplyAddress, ClientResponse)] = []
    var events: [NodeEvent] = []
    /// What the node has sent to other regions.
    var sentToRegions: [PeerMessage] = []
    /// Storage requests the disk has not answered; nothing is answered while `diskStuck`.
    var pending: [StorageRequest] = []
    var diskStuck = false
    /// What a program must read to open the directory, as the node has noted.
    var diskFormat = FormatVersion.previous

    init(node: consuming Node, seed: UInt64) {
        self.node = node
        self.random = SeededRandom(seed: seed)
    }
}

/// Nodes that deliver to each other at once and in order, under a hand-driven clock.
final class TestCluster {
    let nodes: [TestNode]
    let ids: [NodeID]
    private let records: [MemberRecord]
    private let options: NodeOptions
    private(set) var now = Now(instant: Instant(nanoseconds: 0), wall: WallTime(milliseconds: 1_700_000_000_000))
    /// By node: how many milliseconds its wall clock is behind.
    var clocksBehind: [Int: UInt64] = [:]
    /// Nodes whose messages are swallowed in both directions, without anyone being told.
    var silent: Set<NodeID> = []
    /// Decides which further messages are lost.
    var loses: (PeerMessage) -> Bool = { _ in false }
    /// Messages sent between nodes so far, as text, for claims about order.
    var sent: [(from: NodeID, to: NodeID, message: PeerMessage)] = []
    /// Pairs of nodes without a connection because their cluster IDs differ. They try again with every tick.
    private var refused: [[Int]] = []
    /// Pairs whose connection one node closed when it took its cluster ID. Both hear of that with the next tick.
    private var closed: [[Int]] = []
    private var isConnected = false

    /// With a `founder` the nodes know nothing of each other and are not connected; the others have its address as their seed.
    /// One that is `held` was started to wait, and one that is `old` runs the program of 8569ea5. With `waits` the node after the founder is a second seed.
    /// One that is `rebuilding` has lost the disk of an earlier life.
    init(
        count: Int, replicas: Int = 3, reads: Int = 2, writes: Int = 2, founder: Int? = nil, held: Int? = nil,
        waits: Bool = false, requestLogMax: Int = 16_384, old: Int? = nil,
        expiryDelay: TimeSpan = DeletionOptions().expiryDelay, given: Quorum.Given = .all, rebuilding: Int? = nil,
        isRedisStrict: Bool? = nil, inFlightMax: Int? = nil, configure: (inout NodeOptions) -> Void = { _ in }
    ) throws {
        let records = try (0..<count).map { index in
            var record = try Self.record(index)
            if founder != nil { record.state = .joining }
            record.note(format: index == old ? .previous : .current, disk: .previous)
            if index == held { record.labels.append(MemberLabel(name: MemberRecord.holdLabel, value: "yes")) }
            if index == rebuilding {
                record.labels.append(MemberLabel(name: MemberRecord.replacesLabel, value: "\(NodeID(rawValue: 99))"))
            }
            return record
        }
        self.records = records
        self.ids = records.map(\.node)
        let quorum = try Quorum(replicas: replicas, reads: reads, writes: writes, given: given)
        var options = NodeOptions(quorum: quorum, cluster: "test")
        options.partitionCount = 16
        options.isRedisStrict = isRedisStrict
        options.requestLogMax = requestLogMax
        if let inFlightMax { options.inFlightMax = inFlightMax }
        options.deletion.expiryDelay = expiryDelay
        configure(&options)
        // Where nodes know each other, their cluster has formed in an earlier life.
        var recovered = RecoveredState()
        let clusterID = founder == nil ? ClusterID(rawValue: 7) : nil
        if founder == nil {
            let base = records.map { RingMember(node: $0.node, place: $0.node, weight: $0.weight, zone: $0.zone) }
            recovered.ring = RingState(version: 1, base: base, next: nil, clusterID: clusterID).document
        }
        var nodes: [TestNode] = []
        for record in records {
            options.membership.formsCluster = !record.isHeld
            let node = try Node(
                options: options, me: record,
                seeds: founder.map { [records[$0].address, records[waits ? ($0 + 1) % count : $0].address] } ?? [],
                known: founder == nil ? records.filter { $0.node != record.node } : [],
                recovered: recovered, clusterID: clusterID, now: self.now)
            nodes.append(TestNode(node: node, seed: record.node.rawValue))
        }
        self.nodes = nodes
        self.options = options
        for index in nodes.indices {
            self.run(index) { node, now, effects in node.start(at: now, into: &effects) }
            self.flush(index)
        }
        if founder == nil { self.connect() }
    }

    /// Links every node to every other one.
    func connect() {
        self.isConnected = true
        self.refused = []
        for a in self.nodes.indices {
            for b in self.nodes.indices where a < b && !self.shakeHands(a, b) { self.refused.append([a, b]) }
        }
        self.closed = []
        for a in self.nodes.indices {
            for b in self.nodes.indices where a != b && self.isOpen(a, b) {
                self.deliver(a, .peerUp(self.ids[b], self.records[b].address))
            }
        }
    }

    private func isOpen(_ a: Int, _ b: Int) -> Bool { !(self.refused + self.closed).contains([min(a, b), max(a, b)]) }

    /// Lets each node read the other's welcome; true if they then have the same cluster ID.
    private func shakeHands(_ a: Int, _ b: Int) -> Bool {
        for (dialler, listener) in [(a, b), (b, a)] where self.nodes[a].node.clusterID != self.nodes[b].node.clusterID {
            let welcome = Welcome(
                protocolVersion: FormatVersion.current.rawValue, cluster: "test", node: self.ids[listener],
                clusterID: self.nodes[listener].node.clusterID)
            self.deliver(dialler, .welcomed(self.records[listener].address, welcome))
        }
        return self.nodes[a].node.clusterID == self.nodes[b].node.clusterID
    }

    private func reconnect() {
        while let pair = self.closed.popLast() {
            self.refused.append(pair)
            self.deliver(pair[0], .peerDown(self.ids[pair[1]]))
            self.deliver(pair[1], .peerDown(self.ids[pair[0]]))
        }
        for pair in self.refused where !pair.contains(where: { self.silent.contains(self.ids[$0]) }) {
            guard self.shakeHands(pair[0], pair[1]) else { continue }
            self.refused.removeAll { $0 == pair }
            self.deliver(pair[0], .peerUp(self.ids[pair[1]], self.records[pair[1]].address))
            self.deliver(pair[1], .peerUp(self.ids[pair[0]], self.records[pair[0]].address))
        }
    }

    /// Ends a node of a cluster that has formed, and starts it from its disk. The others hear of its new connections only, as where it is
    /// dialled at another address before the old ones are known to be gone.
    func restart(_ index: Int, lacksEndings: Bool = false, connects: Bool = true) throws {
        var recovered = self.nodes[index].disk.engine.recovered
        recovered.hasEndings = !lacksEndings
        if recovered.ring == nil { recovered.ring = self.nodes[index].node.ringState.document }
        self.nodes[index].node = try Node(
            options: self.options, me: self.records[index], seeds: [],
            known: self.records.filter { $0.node != self.ids[index] }, recovered: recovered,
            clusterID: self.nodes[index].node.clusterID, now: self.now)
        self.run(index) { node, now, effects in node.start(at: now, into: &effects) }
        self.flush(index)
        for other in self.nodes.indices where other != index && connects {
            self.deliver(other, .peerUp(self.ids[index], self.records[index].address))
            self.deliver(index, .peerUp(self.ids[other], self.records[other].address))
        }
    }

    static func record(_ index: Int) throws -> MemberRecord {
        guard let address = PeerAddress(parsing: "127.0.0.1:\(7_000 + index)") else { throw DecodeError.truncated }
        return MemberRecord(
            node: NodeID(rawValue: UInt64(index + 1)), name: "n\(index + 1)", address: address, zone: "", weight: 1,
            state: .normal, recordVersion: 1, incarnation: 1, liveness: .alive, softwareVersion: "test", labels: [])
    }

    func deliver(_ index: Int, _ input: NodeInput) { self.deliver(index, [input]) }

    /// Delivers the inputs in one turn.
    func deliver(_ index: Int, _ inputs: [NodeInput]) {
        for input in inputs { self.take(index, input) }
        if self.nodes[index].node.hasOpenRounds { self.take(index, .turnEnded) }
        self.flush(index)
    }

    /// As `deliver`, but the disk is left waiting.
    private func take(_ index: Int, _ input: NodeInput) {
        self.run(index) { [random = self.nodes[index]] node, now, effects in
            node.step(input, at: now, random: &random.random, into: &effects)
        }
    }

    private func run(_ index: Int, _ body: (inout Node, Now, inout [NodeEffect]) -> Void) {
        var effects: [NodeEffect] = []
        let wall = self.now.wall.milliseconds - (self.clocksBehind[index] ?? 0)
        body(
            &self.nodes[index].node, Now(instant: self.now.instant, wall: WallTime(milliseconds: wall)), &effects)
        for effect in effects {
            switch effect {
            case .reply(let address, let response): self.nodes[index].answers.append((address, response))
            case .event(let event): self.nodes[index].events.append(event)
            case .store(let request):
                self.nodes[index].pending.append(request)
            case .send(let target, let message):
                self.sent.append((self.ids[index], target, message))
                guard let other = self.ids.firstIndex(of: target), !self.silent.contains(target),
                    !self.silent.contains(self.ids[index]), self.isOpen(index, other), !self.loses(message)
                else { continue }
                self.deliver(other, .peer(self.ids[index], message))
            case .keepFormat(let isCurrent): self.nodes[index].diskFormat = isCurrent ? .current : .previous
            case .keepClusterID(_, let peers):
                for other in self.nodes.indices
                where self.isConnected && other != index && !peers.contains(self.ids[other]) {
                    if self.isOpen(index, other) { self.closed.append([min(index, other), max(index, other)]) }
                }
            case .link(.send(_, let message)): self.nodes[index].sentToRegions.append(message)
            case .dial, .persist, .notePlace, .visit, .link: break
            }
        }
    }

    /// Lets the disk of a node answer all it was asked.
    func flush(_ index: Int) {
        while !self.nodes[index].diskStuck, !self.nodes[index].pending.isEmpty {
            let request = self.nodes[index].pending.removeFirst()
            let reply = self.nodes[index].disk.answer(request)
            self.take(index, .storage(reply))
        }
    }

    /// Makes every node answer all its reads from memory.
    func cacheAllRecords() {
        for member in self.nodes {
            member.node.readCache = { [unowned member] name, depth in
                CachedRead(member.disk.answer(.read(StorageTag(rawValue: 0), name, depth)).outcome)
            }
        }
    }

    /// Moves all clocks on, in ticks.
    func advance(_ span: TimeSpan) {
        let end = self.now.instant.advanced(by: span)
        while self.now.instant < end {
            let step = TimeSpan.milliseconds(10)
            self.now = Now(
                instant: self.now.instant.advanced(by: step),
                wall: WallTime(milliseconds: self.now.wall.milliseconds + 10))
            self.reconnect()
            for index in self.nodes.indices where !self.silent.contains(self.ids[index]) { self.deliver(index, .tick) }
        }
    }

    private var requests: UInt64 = 0

    /// Sends a request to a node and returns the answer, if it came at once.
    @discardableResult
    func ask(_ index: Int, _ request: ClientRequest, timeout: TimeSpan = .seconds(1)) -> ClientResponse? {
        self.requests += 1
        let address = ReplyAddress(connection: 1, request: self.requests)
        self.deliver(index, .client(address, request, timeout: timeout))
        return self.answer(index, to: address)
    }

    /// The answer to the newest request, if it has come.
    func latestAnswer(_ index: Int) -> ClientResponse? {
        self.answer(index, to: ReplyAddress(connection: 1, request: self.requests))
    }

    private func answer(_ index: Int, to address: ReplyAddress) -> ClientResponse? {
        self.nodes[index].answers.first { $0.0 == address }?.1
    }

    private var sequence: UInt64 = 0

    func put(_ text: String, _ key: String, seen: Seen, writes: QuorumSize = .standard) throws -> ClientRequest {
        self.sequence += 1
        return .put(
            PutRequest(
                id: RequestID(client: 1, sequence: self.sequence), name: try self.name(key), seen: seen,
                value: ByteBuffer(string: text), writes: writes))
    }

    func name(_ key: String) throws -> ObjectName {
        try ObjectName(bucket: ByteBuffer(string: "default"), key: ByteBuffer(string: key))
    }
}

/// The values of a found record, sorted.
func values(_ response: ClientResponse?) -> [String] {
    guard case .found(let record) = response, let siblings = try? Siblings(encoded: record) else { return [] }
    return siblings.versions.map { String(buffer: $0.value) }.sorted()
}

/// The context of a found record.
func context(_ response: ClientResponse?) -> VersionVector {
    switch response {
    case .found(let record): (try? Siblings(encoded: record))?.context ?? VersionVector()
    case .notFound(let context): context
    case .stored(let context, _, _): context
    default: VersionVector()
    }
}
