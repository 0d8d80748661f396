import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

/// One key of a Redis database in a `TestCluster`, with the requests and messages that concern it.
final class StrictKey {
    let cluster: TestCluster
    let name: ObjectName
    private let clusterID: ClusterID
    private let created: WallTime
    private var sequence: UInt64 = 0

    init(_ key: String = "k", bucket: String = "redis", in cluster: TestCluster) throws {
        self.cluster = cluster
        self.name = try ObjectName(bucket: ByteBuffer(string: bucket), key: ByteBuffer(string: key))
        let clusterID = cluster.nodes[0].node.clusterID
        self.clusterID = try #require(clusterID)
        self.created = cluster.now.wall
    }

    /// A key in a new cluster of `count` nodes, in which its database is strict.
    convenience init(count: Int = 3) throws {
        let cluster = try TestCluster(count: count)
        if count > 3 { try cluster.set(0, .sloppy(false), bucket: "redis") }
        cluster.advance(.seconds(2))
        try self.init(in: cluster)
    }

    // MARK: - Clients

    func nextID() -> RequestID {
        self.sequence += 1
        return RequestID(client: self.name.token.rawValue, sequence: self.sequence)
    }

    /// With the defaults, this is a plain `SET`.
    @discardableResult
    func put(_ text: String, at index: Int, seen: Seen = .overwrite, writes: QuorumSize = .standard) -> ClientResponse?
    {
        let value = ByteBuffer(string: text)
        let put = PutRequest(id: self.nextID(), name: self.name, seen: seen, value: value, writes: writes)
        return self.cluster.ask(index, .put(put))
    }

    @discardableResult
    func delete(at index: Int, seen: Seen = .overwrite) -> ClientResponse? {
        self.cluster.ask(index, .delete(DeleteRequest(id: self.nextID(), name: self.name, seen: seen)))
    }

    @discardableResult
    func get(at index: Int, reads: QuorumSize = .standard) -> ClientResponse? {
        self.cluster.ask(index, .get(GetRequest(name: self.name, reads: reads)))
    }

    /// Reads the key under its lock and then writes it, as `SET … XX` does.
    @discardableResult
    func replace(by text: String, at index: Int) -> ClientResponse? {
        let id = self.nextID()
        let read = self.cluster.ask(index, .get(GetRequest(name: self.name, lock: id)))
        let put = PutRequest(id: id, name: self.name, seen: .given(context(read)), value: ByteBuffer(string: text))
        return self.cluster.ask(index, .put(put))
    }

    // MARK: - Disks

    var owners: [Int] {
        guard case .location(let place) = self.cluster.ask(0, .admin(.locate(self.name))) else { return [] }
        return place.owners.compactMap { self.cluster.ids.firstIndex(of: $0) }
    }

    func record(at index: Int) -> Siblings? { self.cluster.nodes[index].disk.siblings(self.name) }

    /// The values on one disk, sorted.
    func stored(at index: Int) -> [String] {
        (self.record(at: index)?.versions ?? []).map { String(buffer: $0.value) }.sorted()
    }

    var storedEverywhere: [[String]] { self.cluster.nodes.indices.map { self.stored(at: $0) } }

    // MARK: - Peers

    /// A ballot that a node could issue so many milliseconds after this value was created.
    func ballot(_ milliseconds: UInt64) -> WriteBallot {
        WriteBallot(number: (self.created.milliseconds + milliseconds) * 1_000_000, proposer: 2)
    }

    /// The record of a write under `ballot` that has replaced `base`.
    func record(_ text: String, under ballot: WriteBallot, over base: Siblings = Siblings()) -> ByteBuffer {
        let dot = Dot(node: NodeID(rawValue: 1_000 + self.nextID().sequence), counter: 1)
        let time = HybridTime(wall: self.cluster.now.wall, logical: 0)
        var siblings = base
        siblings.put(
            Version(dot: dot, time: time, expiry: nil, metadata: .none, value: ByteBuffer(string: text)),
            seen: .overwrite)
        siblings.propose(ballot, of: self.clusterID, adding: dot)
        return siblings.encoded
    }

    /// Delivers a record as a hint or a repair of another node.
    func copy(_ record: ByteBuffer, to index: Int) {
        let sender = self.cluster.ids[(index + 1) % self.cluster.ids.count]
        self.cluster.deliver(index, .peer(sender, .replicate(tag: 0, name: self.name, record: record)))
    }

    /// A plain `SET` that has its ballot, as a node forwards it to an owner.
    func forwardedSet(_ text: String, under ballot: WriteBallot, tag: UInt64) -> PeerMessage {
        var put = PutRequest(id: self.nextID(), name: self.name, seen: .overwrite, value: ByteBuffer(string: text))
        put.proposal = WriteProposal(cluster: self.clusterID, ballot: ballot, isPlainSet: true)
        return .forward(tag: tag, timeoutMilliseconds: 1_000, .put(put))
    }
}

extension TestCluster {
    /// Disconnects these nodes from all others, and tells the others.
    func disconnect(_ lost: [Int]) {
        self.silent = Set(lost.map { self.ids[$0] })
        for index in self.nodes.indices where !lost.contains(index) {
            for node in lost { self.deliver(index, .peerDown(self.ids[node])) }
        }
    }

    /// Ends all network faults.
    func heal() {
        self.silent = []
        self.loses = { _ in false }
        self.connect()
    }

    /// Lets the stuck disks of these nodes answer.
    func resumeDisks(_ indices: [Int]) {
        for index in indices { self.nodes[index].diskStuck = false }
        for index in indices { self.flush(index) }
    }
}

extension ClientResponse? {
    var isStored: Bool { if case .stored = self { true } else { false } }
    var isNotFound: Bool { if case .notFound = self { true } else { false } }
    var isUnknown: Bool { if case .failed(.unknown) = self { true } else { false } }
    var isUnavailable: Bool { if case .failed(.unavailable) = self { true } else { false } }
}
