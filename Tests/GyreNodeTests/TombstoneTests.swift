import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

/// What is left of deleted keys goes once nobody can have anything older, and not before.
@Suite struct TombstoneTests {
    private let name: ObjectName

    init() throws {
        self.name = try ObjectName(bucket: ByteBuffer(string: "carts"), key: ByteBuffer(string: "apple"))
    }

    private func write(_ cluster: TestCluster, via node: Int = 0) {
        let put = PutRequest(
            id: RequestID(client: 1, sequence: cluster.now.wall.milliseconds), name: self.name, seen: .overwrite,
            value: ByteBuffer(string: "red"))
        cluster.ask(node, .write(.put(put)))
    }

    private func delete(_ cluster: TestCluster, via node: Int = 0) {
        let delete = DeleteRequest(
            id: RequestID(client: 2, sequence: cluster.now.wall.milliseconds), name: self.name, seen: .overwrite)
        cluster.ask(node, .write(.delete(delete)))
    }

    private func holders(_ cluster: TestCluster) -> [Int] {
        cluster.nodes.indices.filter { cluster.nodes[$0].disk.siblings(self.name) != nil }
    }

    @Test func deletedKeysLeaveNothing() throws {
        let cluster = try TestCluster(count: 4)
        cluster.advance(.seconds(2))
        self.write(cluster)
        self.delete(cluster)
        #expect(self.holders(cluster).count == 3)
        cluster.advance(.seconds(15))
        #expect(self.holders(cluster) == [])
        #expect(cluster.nodes.reduce(0) { $0 + $1.node.counters.tombstonesCollected } == 3)
    }

    private func writeAndDelete(key number: Int, in cluster: TestCluster) throws {
        cluster.ask(0, try cluster.put("v", "k\(number)", seen: .overwrite))
        let id = RequestID(client: 2, sequence: UInt64(number))
        cluster.ask(0, .delete(DeleteRequest(id: id, name: try cluster.name("k\(number)"), seen: .overwrite)))
    }

    /// The rounds that have come as far as their markers.
    private func rounds(_ cluster: TestCluster) -> Int {
        cluster.sent.count { sent in
            if case .tombstones(.finish) = sent.message { sent.to == cluster.ids[1] } else { false }
        }
    }

    /// In eight seconds, six members have a round after their start and then one every three seconds.
    @Test(arguments: [(3, 10...200), (6, 3...3)])
    func roundsAreSpacedInLargerClusters(nodes: Int, expected: ClosedRange<Int>) throws {
        let cluster = try TestCluster(count: nodes)
        for number in 0..<200 {
            try self.writeAndDelete(key: number, in: cluster)
            cluster.advance(.milliseconds(40))
        }
        #expect(expected.contains(self.rounds(cluster)))
    }

    @Test func aBacklogIsCollectedWithoutSpacing() throws {
        let cluster = try TestCluster(count: 6) { options in
            options.deletion.countLeast = 3
            options.deletion.countMax = 3
        }
        for number in 0..<30 { try self.writeAndDelete(key: number, in: cluster) }
        cluster.advance(.milliseconds(2_900))
        #expect(self.rounds(cluster) >= 5)
        #expect(cluster.nodes.reduce(0) { $0 + $1.node.counters.tombstonesCollected } == 90)
    }

    @Test func keysThatLiveStay() throws {
        let cluster = try TestCluster(count: 3)
        cluster.advance(.seconds(2))
        self.write(cluster)
        self.delete(cluster)
        self.write(cluster, via: 1)
        cluster.advance(.seconds(15))
        for node in cluster.nodes { #expect(node.disk.siblings(self.name)?.versions.count == 1) }
    }

    /// The one that is silent may keep an older value, although it owns nothing of the key.
    @Test func everyMemberIsAsked() throws {
        let cluster = try TestCluster(count: 4)
        cluster.advance(.seconds(2))
        self.write(cluster)
        let stranger = try #require(cluster.nodes.indices.first { !self.holders(cluster).contains($0) })
        self.delete(cluster)
        cluster.silent = [cluster.ids[stranger]]
        cluster.advance(.seconds(15))
        #expect(self.holders(cluster).count == 3)
        cluster.silent = []
        cluster.connect()
        cluster.advance(.seconds(30))
        #expect(self.holders(cluster) == [])
    }

    /// A write whose record may still be sent again, or left as a hint.
    @Test func whatIsUnderWayIsWaitedFor() throws {
        let cluster = try TestCluster(count: 3)
        cluster.advance(.seconds(2))
        self.write(cluster)
        self.delete(cluster)
        cluster.nodes[2].diskStuck = true
        let other = try ObjectName(bucket: ByteBuffer(string: "carts"), key: ByteBuffer(string: "pear"))
        let put = PutRequest(
            id: RequestID(client: 3, sequence: 1), name: other, seen: .overwrite, value: ByteBuffer(string: "green"))
        cluster.ask(2, .write(.put(put)), timeout: .seconds(60))
        cluster.advance(.seconds(15))
        #expect(self.holders(cluster).count == 3)
        cluster.nodes[2].diskStuck = false
        cluster.flush(2)
        cluster.advance(.seconds(30))
        #expect(self.holders(cluster) == [])
    }

    private func put(_ cluster: TestCluster, livesFor seconds: UInt64) {
        let put = PutRequest(
            id: RequestID(client: 4, sequence: cluster.now.wall.milliseconds), name: self.name, seen: .overwrite,
            value: ByteBuffer(string: "short"), timeToLiveMilliseconds: seconds * 1_000)
        cluster.ask(0, .write(.put(put)))
    }

    /// The clocks are believed after 30 s here, and values go 1 s after their time.
    @Test func expiredKeysLeaveNothing() throws {
        let cluster = try TestCluster(count: 3, expiryDelay: .seconds(1))
        self.put(cluster, livesFor: 40)
        cluster.advance(.seconds(38))
        #expect(self.holders(cluster).count == 3)
        cluster.advance(.seconds(20))
        #expect(self.holders(cluster) == [])
    }

    /// How many versions each node holds under the name.
    private func versions(_ cluster: TestCluster) -> [Int] {
        cluster.nodes.map { $0.disk.siblings(self.name)?.versions.count ?? 0 }
    }

    @Test func whatWasWrittenSinceTheClockGoesEvenlyNeedNotWait() throws {
        let cluster = try TestCluster(count: 3, expiryDelay: .seconds(1))
        self.put(cluster, livesFor: 2)
        cluster.advance(.seconds(2))
        #expect(self.versions(cluster) == [1, 1, 1])
        cluster.advance(.seconds(4))
        #expect(self.versions(cluster) == [0, 0, 0])
    }

    @Test func nothingOlderExpiresByAClockThatNobodyHasWatched() throws {
        let cluster = try TestCluster(count: 3, expiryDelay: .seconds(1))
        self.put(cluster, livesFor: 15)
        cluster.advance(.seconds(10))
        for index in cluster.nodes.indices { try cluster.restart(index) }
        cluster.advance(.seconds(25))
        #expect(self.versions(cluster) == [1, 1, 1])
        cluster.advance(.seconds(15))
        #expect(self.versions(cluster) == [0, 0, 0])
    }
}
