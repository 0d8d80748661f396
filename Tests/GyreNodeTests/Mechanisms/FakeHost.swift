import GyreBase
import GyreCausality
import GyreMembership
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

@testable import GyreNode

/// The first of three owners, without a `Node`. It records what a mechanism asks of it.
struct FakeHost: NodeContext {
    let me = NodeID(rawValue: 1)
    let peers = [NodeID(rawValue: 2), NodeID(rawValue: 3)]
    let otherRing: Ring? = nil
    let draining = false
    let isNoMember = false
    let ring: Ring
    let membership: Membership
    var now = Now(instant: Instant(nanoseconds: 0), wall: WallTime(milliseconds: 1_700_000_000_000))
    var options: NodeOptions
    var counters = NodeCounters()
    var forest: MerkleForest
    var unreachable: [NodeID] = []
    var hasHints = false
    var hasGap = false
    var mustYield = false
    var tagsHoldingRecords: [UInt64] = []
    var testDisk = TestDisk()

    var sent: [(to: NodeID, message: PeerMessage)] = []
    var answers: [ClientResponse] = []
    var events: [NodeEvent] = []
    var healed: [ObjectName] = []
    var begunExchanges: [(partition: Int, peer: NodeID, purpose: ExchangePurpose)] = []
    var endedExchanges: [(inSync: Bool, failure: ExchangeFailure?)] = []
    private var work: [DiskWork] = []
    private var requests: [StorageRequest] = []

    init() throws {
        let records = try (0..<3).map(TestCluster.record)
        var options = NodeOptions(quorum: try Quorum(replicas: 3, reads: 2, writes: 2, given: .all), cluster: "test")
        options.partitionCount = 16
        options.exchange.hasRounds = false
        self.options = options
        self.ring = try Ring(
            members: records.map { RingMember(node: $0.node, place: $0.node, weight: $0.weight, zone: $0.zone) },
            options: try RingOptions(partitionCount: 16, replicas: 3))
        self.membership = Membership(
            me: records[0], seeds: [], known: Array(records.dropFirst()), options: options.membership, now: .start)
        self.forest = MerkleForest(shape: try MerkleShape(partitionCount: 16), salt: MerkleSalt(cluster: "test"))
        self.forest.markEmpty()
    }

    func isReachable(_ node: NodeID) -> Bool { !self.unreachable.contains(node) }
    func isRemoved(_ node: NodeID) -> Bool { false }
    func isInGap(_ token: Token) -> Bool { self.hasGap }
    func isInFlight(_ tag: UInt64) -> Bool { self.tagsHoldingRecords.contains(tag) }

    mutating func send(_ node: NodeID, _ message: PeerMessage) { self.sent.append((node, message)) }
    mutating func say(_ node: NodeID, _ message: PeerMessage) { self.send(node, message) }
    mutating func answer(_ target: ReplyTarget, _ response: ClientResponse) { self.answers.append(response) }
    mutating func event(_ event: NodeEvent) { self.events.append(event) }
    mutating func store(_ request: StorageRequest) { self.requests.append(request) }
    mutating func beginHeal(_ name: ObjectName) { self.healed.append(name) }

    mutating func diskTag(_ work: DiskWork) -> StorageTag {
        self.work.append(work)
        return StorageTag(rawValue: UInt64(self.work.count - 1))
    }

    mutating func beginExchange(_ partition: Int, with peer: NodeID, for purpose: ExchangePurpose) -> Bool {
        self.begunExchanges.append((partition, peer, purpose))
        return true
    }

    /// Lets the disk answer the oldest request.
    mutating func nextDiskReply() -> (work: DiskWork, outcome: StorageOutcome)? {
        guard !self.requests.isEmpty else { return nil }
        let reply = self.testDisk.answer(self.requests.removeFirst())
        return (self.work[Int(reply.tag.rawValue)], reply.outcome)
    }

    mutating func advance(_ span: TimeSpan) {
        self.now = Now(instant: self.now.instant.advanced(by: span), wall: self.now.wall)
    }

    static func name(_ key: String) throws -> ObjectName {
        try ObjectName(bucket: ByteBuffer(string: "default"), key: ByteBuffer(string: key))
    }

    static func record(_ text: String) -> ByteBuffer {
        var siblings = Siblings()
        let version = Version(
            dot: Dot(node: NodeID(rawValue: 9), counter: 1), time: .zero, expiry: nil, metadata: .none,
            value: ByteBuffer(string: text))
        siblings.put(version, seen: .overwrite)
        return siblings.encoded
    }
}
