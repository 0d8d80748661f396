import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreNode
import GyreRing
import GyreStorage
import NIOCore
import Testing

private func address(_ number: Int) -> PeerAddress { PeerAddress(host: "10.0.0.\(number)", port: 7_400) }
private func node(_ number: Int) -> NodeID { NodeID(rawValue: UInt64(number)) }
private func owners(_ numbers: Int...) -> [RingMember] { numbers.map { RingMember(node: node($0)) } }
private let shop = ClusterID(rawValue: 7)
private let staging = ClusterID(rawValue: 8)

/// Node 1 with a disk that answers at once. The test plays its peers.
private final class Subject {
    var node: Node
    private(set) var effects: [NodeEffect] = []
    private var disk = TestDisk()
    private var random = SeededRandom(seed: 1)
    private var now = Now(instant: .start, wall: WallTime(milliseconds: 1_700_000_000_000))

    init(
        seeds: [Int] = [], replicas: Int = 3, ring: RingState? = nil, clusterID: ClusterID? = nil, known: [Int] = [],
        holdsObjects: Bool = false, hasSharedSeedName: Bool = false
    ) throws {
        var options = NodeOptions(quorum: try Quorum(replicas: replicas, reads: 1, writes: 1), cluster: "test")
        options.partitionCount = 16
        options.hasSharedSeedName = hasSharedSeedName
        var recovered = RecoveredState()
        recovered.ring = ring?.document
        recovered.holdsObjects = holdsObjects
        var me = Self.record(1)
        me.state = .joining
        self.node = try Node(
            options: options, me: me, seeds: seeds.map(address), known: known.map(Self.record), recovered: recovered,
            clusterID: clusterID, now: self.now)
        var effects: [NodeEffect] = []
        self.node.start(at: self.now, into: &effects)
        self.carryOut(effects)
    }

    static func record(_ number: Int) -> MemberRecord {
        var record = MemberRecord(node: NodeID(rawValue: UInt64(number)), name: "n\(number)", address: address(number))
        record.state = .normal
        record.note(format: .current, disk: .previous)
        return record
    }

    var clusterID: ClusterID? { self.node.clusterID }
    var ring: RingState { self.node.ringState }
    var members: [NodeID] { self.node.membership.members.map(\.node) }
    var state: MemberState { self.node.membership.me.state }
    var awaitedSeeds: [PeerAddress] { self.node.awaitedSeeds }

    func deliver(_ input: NodeInput) {
        var effects: [NodeEffect] = []
        self.node.step(input, at: self.now, random: &self.random, into: &effects)
        let violation = self.node.checkInvariants()
        #expect(violation == nil)
        self.carryOut(effects)
    }

    func advance(milliseconds: Int) {
        for _ in 0..<milliseconds / 10 {
            self.now = Now(
                instant: self.now.instant.advanced(by: .milliseconds(10)),
                wall: WallTime(milliseconds: self.now.wall.milliseconds + 10))
            self.deliver(.tick)
        }
    }

    /// Node `peer` answers a dial of its address. Returns why the link stays closed.
    func dial(_ peer: Int, id: ClusterID?, missingOwner: String? = nil) -> ClusterMismatch? {
        let welcome = Welcome(
            protocolVersion: FormatVersion.current.rawValue, cluster: "test", node: Self.record(peer).node,
            clusterID: id,
            missingOwner: missingOwner)
        self.deliver(.welcomed(address(peer), welcome))
        return self.node.mismatch(with: welcome)
    }

    /// A new node `peer` answers at the address `at` and sends its record.
    func meet(_ peer: Int, at: Int? = nil) {
        let record = Self.record(peer)
        self.deliver(.peerUp(record.node, address(at ?? peer)))
        self.deliver(.peer(record.node, .membership(.state([record]))))
    }

    private func carryOut(_ effects: [NodeEffect]) {
        self.effects += effects
        for case .store(let request) in effects { self.deliver(.storage(self.disk.answer(request))) }
    }
}

@Suite("The seeds that a founding needs")
struct SeedRuleTests {
    @Test(arguments: [[9], [1, 2], [1, 2, 3], [2, 3]])
    func aNodeWhoseSeedsAreSilentStaysJoining(seeds: [Int]) throws {
        let subject = try Subject(seeds: seeds)
        subject.advance(milliseconds: 10_000)
        #expect(subject.ring == RingState())
        #expect(subject.state == .joining)
        #expect(subject.awaitedSeeds == seeds.filter { $0 != 1 }.map(address))
    }

    @Test func halfOfTheSeedsAreNotEnough() throws {
        let subject = try Subject(seeds: [1, 2, 3, 4])
        subject.meet(2)
        #expect(subject.state == .joining)
        #expect(subject.awaitedSeeds == [address(3), address(4)])
        subject.meet(3)
        #expect(subject.state == .normal)
        #expect(subject.awaitedSeeds.isEmpty)
    }

    @Test func twoNamesOfOneNodeCountOnce() throws {
        let subject = try Subject(seeds: [1, 2, 12, 3, 4])
        subject.meet(2)
        subject.meet(2, at: 12)
        #expect(subject.state == .joining)
    }

    @Test(arguments: [([1, 2, 3], true), ([2, 1, 3], false)])
    func withOneReplicaOnlyTheFirstSeedFoundsAlone(seeds: [Int], founds: Bool) throws {
        let subject = try Subject(seeds: seeds, replicas: 1)
        subject.advance(milliseconds: 5_000)
        #expect((subject.ring.clusterID != nil) == founds)
        #expect(subject.awaitedSeeds == (founds ? [] : [address(2)]))
    }

    @Test(arguments: [false, true])
    func aSharedNameThatLeadsOnlyToThisNodeFoundsNothing(isShared: Bool) throws {
        let subject = try Subject(seeds: [11], hasSharedSeedName: isShared)
        subject.deliver(.peerUp(node(1), address(11)))
        subject.advance(milliseconds: 5_000)
        #expect((subject.ring.version == 0) == isShared)
    }

    @Test func addressesThatANameGainsBecomeSeeds() throws {
        let subject = try Subject(seeds: [11], hasSharedSeedName: true)
        subject.deliver(.peerUp(node(1), address(11)))
        subject.deliver(.seedsResolved([address(1), address(2)]))
        #expect(subject.awaitedSeeds == [address(2)])
        #expect(subject.dial(2, id: shop) == nil)
    }
}

@Suite("How a node gets its cluster ID")
struct ClusterIdentityTests {
    private let committed = RingState(version: 4, base: owners(1, 2), next: nil)

    @Test func aFounderSyncsTheIDBeforeItsLastMark() throws {
        let subject = try Subject()
        subject.advance(milliseconds: 200)
        let synced = subject.effects.firstIndex { if case .keepClusterID = $0 { true } else { false } }
        let marked = try subject.effects.firstIndex { effect in
            guard case .store(.keep(_, .ring, let document)) = effect else { return false }
            var reader = ByteReader(document)
            return try RingState(decoding: &reader).stage(of: node(1)) == .moved
        }
        #expect(try #require(synced) < #require(marked))
        #expect(subject.clusterID != nil && subject.clusterID == subject.ring.clusterID)
    }

    /// The server announces that it is ready when `isFormingAlone` ends.
    @Test func aSingleFounderIsFormingUntilItsRingIsCommitted() throws {
        let subject = try Subject()
        for _ in 0..<20 {
            let isFormingAlone = subject.node.isFormingAlone
            #expect(isFormingAlone == (subject.ring.version == 0))
            subject.advance(milliseconds: 10)
        }
    }

    @Test func aNewNodeTakesTheIDOfASeedAndForgetsOtherNodes() throws {
        let subject = try Subject(seeds: [2, 3])
        subject.meet(3)
        #expect(subject.dial(4, id: staging) == staging.map { .notAdopted(peer: $0) })
        #expect(subject.dial(2, id: shop) == nil)
        #expect(subject.members == [node(1)])
        #expect(subject.dial(3, id: staging) != nil)
        #expect(subject.clusterID == shop)
    }

    @Test func aNodeWithARingTakesTheIDOfAnOwnerButNotOfASeed() throws {
        let subject = try Subject(seeds: [5], ring: self.committed, known: [2])
        #expect(subject.dial(5, id: staging) != nil)
        #expect(subject.dial(2, id: shop) == nil)
        #expect(subject.ring == self.committed)
        #expect(subject.members == [node(1), node(2)])
    }

    @Test func aNodeWithAnIDRefusesEveryOtherPeer() throws {
        let subject = try Subject(seeds: [2], clusterID: shop)
        let own = try #require(shop)
        #expect(subject.dial(2, id: staging) == .different(own: own, peer: try #require(staging)))
        #expect(subject.dial(2, id: nil) == .peerHasNone(own: own))
        #expect(subject.dial(2, id: shop) == nil)
    }

    @Test func aNodeWithAnIDAndNoRingFoundsNothing() throws {
        let subject = try Subject(clusterID: shop)
        subject.advance(milliseconds: 5_000)
        #expect(subject.ring == RingState())
    }

    @Test(arguments: [shop, nil])
    func anEmptyNodeWithoutSeedsRejoinsTheClusterThatMissesIt(id: ClusterID?) throws {
        let subject = try Subject()
        subject.advance(milliseconds: 500)
        #expect(subject.dial(2, id: id) != nil)
        #expect(subject.dial(2, id: id, missingOwner: "n5") != nil)
        #expect(subject.dial(2, id: id, missingOwner: "n1") == nil)
        subject.advance(milliseconds: 5_000)
        #expect(subject.clusterID == id)
        #expect(subject.ring == RingState())
        #expect(subject.node.diskFormat == .previous)
    }

    @Test func aNodeWithoutSeedsThatTookAWriteStaysApart() throws {
        let subject = try Subject(replicas: 1)
        subject.advance(milliseconds: 500)
        let name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k"))
        let put = PutRequest(
            id: RequestID(client: 1, sequence: 1), name: name, seen: .blind, value: ByteBuffer(string: "v"))
        subject.deliver(.client(ReplyAddress(connection: 1, request: 1), .put(put), timeout: .seconds(1)))
        subject.advance(milliseconds: 2_000)
        #expect(subject.dial(2, id: shop, missingOwner: "n1") != nil)
        #expect(subject.ring.version == 1)
    }

    @Test func theStoredRingRestoresALostID() throws {
        let subject = try Subject(ring: RingState(version: 1, base: owners(1), next: nil, clusterID: shop))
        #expect(subject.clusterID == shop)
    }

    @Test func aRingFromBeforeTheIDWasSyncedIsDiscardedUnlessItHasData() throws {
        let ring = RingState(version: 1, base: owners(1), next: nil, clusterID: staging)
        let subject = try Subject(seeds: [2], ring: ring, clusterID: shop, known: [3])
        #expect(subject.ring == RingState())
        #expect(subject.members == [node(1)])
        #expect(throws: ForeignStoreError.self) { try Subject(ring: ring, clusterID: shop, holdsObjects: true) }
    }

    @Test func anUpgradedClusterGetsAnIDAndKeepsItsOwners() throws {
        let subject = try Subject(ring: RingState(version: 4, base: owners(1), next: nil), holdsObjects: true)
        subject.advance(milliseconds: 2_000)
        #expect(subject.clusterID != nil)
        #expect(subject.ring == RingState(version: 5, base: owners(1), next: nil, clusterID: subject.clusterID))
    }
}
