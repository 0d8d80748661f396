import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

/// What a read under a lock is worth, and for how long.
@Suite struct LockedReadTests {
    private static func id(_ number: UInt64) -> RequestID { RequestID(client: 7, sequence: number) }

    private func hold(_ cluster: TestCluster, _ index: Int, _ number: UInt64) throws -> ClientResponse? {
        cluster.ask(index, .get(GetRequest(name: try cluster.name("k"), lock: Self.id(number))), timeout: .seconds(3))
    }

    /// Reads under a lock and writes, as `INCRBY`, `DEL` and `SET … XX` do.
    private func write(
        _ cluster: TestCluster, at index: Int, _ number: UInt64, _ metadata: VersionMetadata, _ value: String = ""
    ) throws {
        let seen = context(try self.hold(cluster, index, number))
        let put = PutRequest(
            id: Self.id(number), name: try cluster.name("k"), seen: .given(seen), value: ByteBuffer(string: value),
            metadata: metadata)
        let answer = cluster.ask(index, .put(put))
        if case .stored = answer {} else { Issue.record("\(String(describing: answer))") }
    }

    @Test func aLockedWriteTakesSevenMessages() throws {
        let cluster = try TestCluster(count: 3)
        cluster.advance(.seconds(2))
        for index in 0..<3 {
            cluster.sent = []
            try self.write(cluster, at: index, UInt64(index), .none)
            #expect(cluster.sent.count == 7)
        }
    }

    private func owners(_ cluster: TestCluster) throws -> [Int] {
        guard case .location(let place) = cluster.ask(0, .admin(.locate(try cluster.name("k")))) else { return [] }
        return place.owners.compactMap { cluster.ids.firstIndex(of: $0) }
    }

    /// These nodes are gone, and the others know it.
    private func cutOff(_ lost: [Int], _ cluster: TestCluster) {
        cluster.silent = Set(lost.map { cluster.ids[$0] })
        for index in cluster.nodes.indices where !lost.contains(index) {
            for node in lost { cluster.deliver(index, .peerDown(cluster.ids[node])) }
        }
    }

    @Test(
        arguments: [(Counter.adding(50), "", "151"), (Counter.ending, "", "1"), (VersionMetadata.none, "7", "8")],
        [true, false])
    func anIncrementCountsWhatItsCoordinatorHasMissed(
        missed: (metadata: VersionMetadata, value: String, sum: String), asksAnOwner: Bool
    ) throws {
        let cluster = try TestCluster(count: 4)
        let owners = try self.owners(cluster)
        try self.write(cluster, at: owners[1], 1, Counter.adding(100))
        // Who is no owner hands its write to the first one.
        self.cutOff([owners[0]], cluster)
        try self.write(cluster, at: owners[1], 2, missed.metadata, missed.value)
        cluster.silent = []
        cluster.connect()
        let asked = try #require(asksAnOwner ? owners[0] : cluster.nodes.indices.first { !owners.contains($0) })
        try self.write(cluster, at: asked, 3, Counter.adding(1))
        #expect(values(cluster.ask(0, .get(GetRequest(name: try cluster.name("k"), reads: .all)))) == [missed.sum])
    }

    @Test(arguments: [3, 5])
    func aReadNeedsAsManyReplicasAsAGet(count: Int) throws {
        let cluster = try TestCluster(count: count)
        let owners = try self.owners(cluster)
        cluster.ask(owners[0], try cluster.put("v", "k", seen: .overwrite))
        self.cutOff(Array(owners.dropFirst()), cluster)
        cluster.advance(.seconds(30))
        let plain = cluster.ask(owners[0], .get(GetRequest(name: try cluster.name("k"))))
        #expect(count == 3 ? plain == .failed(.unavailable(needed: 2, got: 1)) : values(plain) == ["v"])
        #expect(try self.hold(cluster, owners[0], 1) == plain)
    }

    @Test func aLockThatIsRenewedKeepsOthersAway() throws {
        let cluster = try TestCluster(count: 3)
        _ = try self.hold(cluster, 0, 1)
        for round in 0..<20 as Range<UInt64> {
            cluster.advance(.milliseconds(500))
            cluster.deliver(0, .renew(Self.id(1)))
            #expect(try self.hold(cluster, 1, 2 + round) == nil, "it waits")
        }
        #expect(cluster.nodes[0].node.leaseLeft(of: Self.id(1), at: cluster.now.instant) == .milliseconds(1_500))
        let put = PutRequest(id: Self.id(1), name: try cluster.name("k"), seen: .blind, value: ByteBuffer(string: "v"))
        if case .stored = cluster.ask(0, .put(put)) {} else { Issue.record("the write was refused") }
    }

    @Test func aLockThatAnOwnerHasForgottenIsNotRenewed() throws {
        let cluster = try TestCluster(count: 3)
        _ = try self.hold(cluster, 0, 1)
        for index in 1...2 { try cluster.restart(index) }
        cluster.connect()
        for _ in 0..<5 {
            cluster.advance(.milliseconds(500))
            cluster.deliver(0, .renew(Self.id(1)))
        }
        #expect(cluster.nodes[0].node.leaseLeft(of: Self.id(1), at: cluster.now.instant) == .zero)
    }
}
