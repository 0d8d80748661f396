import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Invalidations across nodes")
struct TrackingClusterTests {
    /// Five nodes, the owners of the key `k`, and the other nodes.
    private struct Fixture {
        let cluster: RedisCluster
        let owners: [Int]
        let others: [Int]

        init(isStrict: Bool = false) throws {
            self.cluster = try RedisCluster(nodes: 5, spares: 1, isStrict: isStrict)
            let owners = self.cluster.owners(of: try name("k"))
            self.owners = owners
            self.others = (0..<5).filter { !owners.contains($0) }
        }
    }

    @Test(arguments: ["", "BCAST"], [false, true])
    func aWriteThroughAnyNodeInvalidatesOnce(mode: String, isStrict: Bool) throws {
        let cluster = try Fixture(isStrict: isStrict).cluster
        let clients = try (0..<5).map { try cluster.track(mode, at: $0) }
        let writes = ["SET k 1", "INCR k", "MSET k 1 k 2", "DEL k", "EVAL \"SET k 7\" 2 k j"]
        for (node, write) in writes.enumerated() {
            for client in clients { try cluster.ask(client, ["GET k"]) }
            try cluster.write(write, at: node)
            for client in clients { #expect(client.take() == invalidation("k"), "\(write)") }
        }
        for client in clients { try cluster.ask(client, ["GET k"]) }
        let id = RequestID(client: 7, sequence: 1)
        _ = try cluster.ask(.put(PutRequest(id: id, name: try name("k"), seen: .overwrite, value: ByteBuffer())))
        for client in clients { #expect(try cluster.messages(on: client) == invalidation("k")) }
    }

    /// The tracking node reaches all owners, but the coordinator of its read does not.
    @Test func aReadThatCountedAFallbackIsInvalidatedAtOnce() throws {
        let fixture = try Fixture()
        let cluster = fixture.cluster
        try cluster.write("SET k v")
        for owner in fixture.owners.dropFirst() {
            cluster.dropMessages(from: owner, to: fixture.owners[0], true)
            cluster.dropMessages(from: fixture.owners[0], to: owner, true)
            try cluster.closeLink(owner, fixture.owners[0])
        }
        try cluster.wait(.seconds(20))
        let client = try cluster.track(at: fixture.others[0])
        let received = try cluster.ask(client, ["GET k"]) + " " + cluster.messages(on: client)
        #expect(received.hasPrefix("$1 v") && received.contains(invalidation("k")), "\(received)")
    }

    @Test func aLateReplicaDoesNotInvalidateTheNewValue() throws {
        let fixture = try Fixture()
        let cluster = fixture.cluster
        let client = try cluster.track(at: fixture.owners[0])
        cluster.delayMessages(from: fixture.owners[2], to: fixture.owners[0], for: .milliseconds(150))
        try cluster.ask(client, ["SET k new"])
        #expect(try cluster.ask(client, ["GET k"]) == "$3 new")
        #expect(try cluster.messages(on: client, after: 500) == "")
        try cluster.write("SET k newer")
        #expect(client.take() == invalidation("k"))
    }

    @Test(arguments: ["", "BCAST"])
    func aRepeatedReadOfTheOldValueIsInvalidatedAgain(mode: String) throws {
        let fixture = try Fixture()
        let cluster = fixture.cluster
        let writer = fixture.owners[2]
        try cluster.write("SET k old")
        let client = try cluster.track(mode, at: fixture.others[0])
        try cluster.ask(client, ["GET k"])
        for owner in fixture.owners[..<2] { cluster.delayMessages(from: writer, to: owner, for: .milliseconds(400)) }
        _ = cluster.begin("SET k new", at: writer)
        #expect(try cluster.messages(on: client, after: 200) == invalidation("k"))
        #expect(try cluster.ask(client, ["GET k"]) == "$3 old")
        #expect(try cluster.messages(on: client, after: 1_000).hasPrefix(invalidation("k")))
    }

    /// The reply to `GET k` waits behind a slow read, and `k` changes meanwhile.
    @Test(arguments: ["", "BCAST"], [false, true])
    func anInvalidationDoesNotOvertakeAnOldValue(mode: String, thenBlocks: Bool) throws {
        let fixture = try Fixture()
        let cluster = fixture.cluster
        let node = fixture.owners[0]
        let candidate = try (0..<1_000).map { "slow\($0)" }.first { !cluster.owners(of: try name($0)).contains(node) }
        let slow = try #require(candidate)
        try cluster.write("SET k old")
        let client = try cluster.track(mode, at: node)
        let slowOwners = cluster.owners(of: try name(slow))
        for first in slowOwners {
            for second in slowOwners where second != first {
                cluster.delayMessages(from: first, to: second, for: .milliseconds(600))
            }
        }
        client.send(["GET \(slow)", "GET k"] + (thenBlocks ? ["BLPOP jobs 0"] : []))
        try cluster.pass(.milliseconds(30))
        _ = cluster.begin("SET k new", at: node)
        #expect(try cluster.messages(on: client, after: 400) == "")
        #expect(try cluster.messages(on: client, after: 1_000).hasPrefix("_ $3 old \(invalidation("k"))"))
    }

    @Test func aReportDuringTheReadIsNotMissed() throws {
        let fixture = try Fixture()
        let cluster = fixture.cluster
        try cluster.write("SET k old")
        let client = try cluster.track(at: fixture.others[0])
        // The script has read the key, and registers it only when it ends.
        try cluster.send(client, "EVAL_RO \"GET k;SLEEP 500\" 1 k")
        try cluster.write("SET k new")
        let received = try cluster.messages(on: client, after: 1_000)
        #expect(received.contains("old"))
        #expect(received.hasSuffix(invalidation("k")))
    }

    @Test func nothingStaysCachedWhileMostOwnersAreDown() throws {
        let fixture = try Fixture()
        let cluster = fixture.cluster
        for owner in fixture.owners[..<2] { try cluster.kill(owner) }
        try cluster.pass(.seconds(10))
        let listener = try cluster.track("BCAST", at: fixture.others[0])
        let client = try cluster.track(at: fixture.others[0])
        #expect(try cluster.ask(client, ["GET k"]) == "_ \(invalidation("k"))")
        #expect(try cluster.messages(on: listener, after: 1_100).contains(invalidationOfAll))
    }

    @Test(arguments: ["", "BCAST"])
    func keysAndFieldsExpire(mode: String) throws {
        let fixture = try Fixture()
        let cluster = fixture.cluster
        try cluster.write("SET k v PX 2000")
        try cluster.write("HSET h short 1 long 2")
        try cluster.write("HPEXPIRE h 4000 FIELDS 1 short")
        let client = try cluster.track(mode, at: fixture.others[0])
        // In BCAST mode, the values may be read on any connection.
        try cluster.ask(mode.isEmpty ? client : cluster.connect(fixture.others[1]), ["GET k", "HGETALL h"])
        #expect(try cluster.messages(on: client, after: 1_000) == "")
        #expect(try cluster.messages(on: client, after: 1_500) == invalidation("k"))
        #expect(try cluster.messages(on: client, after: 2_000) == invalidation("h"))
    }

    @Test func theLaterExpiryOfConcurrentValuesIsBroadcast() throws {
        let fixture = try Fixture()
        let cluster = fixture.cluster
        let client = try cluster.track("BCAST", at: fixture.others[0])
        cluster.setLatency(.milliseconds(100))
        _ = cluster.begin("SET k short PX 500", at: fixture.owners[0])
        try cluster.pass(.milliseconds(50))
        _ = cluster.begin("SET k long PX 3000", at: fixture.owners[1])
        _ = try cluster.messages(on: client, after: 2_000)
        try #require(cluster.records(of: try name("k")).allSatisfy { $0.versions.count == 2 })
        #expect(try cluster.ask(client, ["GET k"]) == "$4 long")
        #expect(try cluster.messages(on: client, after: 1_500).hasPrefix(invalidation("k")))
    }

    @Test func aFlushOnAnotherNodeInvalidatesEverything() throws {
        let cluster = try Fixture().cluster
        try cluster.write("SET k v")
        let client = try cluster.track()
        try cluster.ask(client, ["GET k"])
        try cluster.write("FLUSHALL", at: 3)
        #expect(client.take() == invalidationOfAll)
    }

    @Test func aWriteInAnotherRegionInvalidates() throws {
        let regions = try LinkedRegions.linked([1, 1])
        let client = regions.clusters[1].connect()
        client.send(["HELLO 3", "CLIENT TRACKING ON", "GET k"])
        try regions.wait(.seconds(1))
        #expect(client.take().hasSuffix("+OK _"))
        _ = try regions.ask(["SET k v"], in: 0)
        try regions.wait(.seconds(2))
        #expect(client.take() == invalidation("k"))
    }

    enum Fault: CaseIterable { case lostReport, clockStep, closedLink, silentPeer, deadPeer, isolation, join }

    @Test(arguments: Fault.allCases)
    func aFaultInvalidatesEverything(fault: Fault) throws {
        let fixture = try Fixture()
        let cluster = fixture.cluster
        let node = fixture.others[0]
        let owner = fixture.owners[0]
        let client = try cluster.track(at: node)
        #expect(try cluster.messages(on: client, after: 5_000) == "")
        switch fault {
        case .lostReport:
            cluster.dropMessages(from: owner, to: node, true)
            try cluster.write("SET k v", at: owner)
            cluster.dropMessages(from: owner, to: node, false)
        case .clockStep: cluster.moveClocks(by: .seconds(-5))
        case .closedLink: try cluster.closeLink(node, owner)
        case .silentPeer: cluster.pause(owner, for: .seconds(20))
        case .deadPeer: try cluster.kill(owner)
        case .isolation: cluster.isolate([node])
        case .join: try cluster.beginJoin()
        }
        #expect(try cluster.messages(on: client, after: 4_100).hasPrefix(invalidationOfAll))
    }

    @Test func aDeadNodeDoesNotPreventCaching() throws {
        let fixture = try Fixture()
        let cluster = fixture.cluster
        try cluster.kill(fixture.owners[0])
        try cluster.pass(.seconds(10))
        let client = try cluster.track(at: fixture.others[0])
        try cluster.ask(client, ["GET k"])
        #expect(try cluster.messages(on: client, after: 5_000) == "")
        try cluster.write("SET k v", at: fixture.others[1])
        #expect(client.take() == invalidation("k"))
    }

    @Test func reportsGoOnlyToNodesThatTrack() throws {
        let fixture = try Fixture()
        let cluster = fixture.cluster
        try cluster.write("SET k 1")
        try cluster.pass(.seconds(2))
        #expect(cluster.takeTrackingMessages().isEmpty)
        let client = try cluster.track(at: fixture.others[0])
        _ = cluster.takeTrackingMessages()
        try cluster.write("SET k 2")
        // A report without events has at most 11 bytes here.
        let reporters = cluster.takeTrackingMessages().filter { $0.bytes.count > 11 }.map(\.node)
        #expect(reporters.sorted() == fixture.owners.sorted())
        client.close()
        try cluster.pass(.milliseconds(100))
        _ = cluster.takeTrackingMessages()
        try cluster.write("SET k 3")
        try cluster.pass(.seconds(2))
        #expect(cluster.takeTrackingMessages().isEmpty)
    }

    /// Nodes of different versions exchange these bytes, so they must never change.
    @Test func theBytesOfTheMessages() throws {
        let cluster = try RedisCluster(nodes: 2)
        let client = try cluster.track("BCAST")
        let first = cluster.takeTrackingMessages()
        try #require(first.map(\.node) == [0, 1])
        #expect(first[0].bytes == [1])
        let stream = Array(first[1].bytes[1...8])
        func report(_ fields: [UInt8]...) -> [UInt8] { [3] + stream + Array(fields.joined()) }
        #expect(first[1].bytes == report([1]))
        try cluster.write("FLUSHDB", at: 1)
        #expect(cluster.takeTrackingMessages().map(\.bytes) == [report([2], [3])])
        #expect(client.take() == invalidationOfAll)

        let bucket: [UInt8] = [5, 114, 101, 100, 105, 115]
        let stored: [UInt8] = [1] + bucket + [1, 97, 1, 2, 3, 4, 5, 6, 7, 8]
        let expired: [UInt8] = [2] + bucket + [1, 98]
        cluster.receive(.tracking(ByteBuffer(bytes: report([3], stored, expired))), at: 0)
        let keys = try cluster.messages(on: client).split(separator: " ").filter { $0 == "a" || $0 == "b" }
        #expect(keys == ["a", "b"])
        // A truncated report is ignored, and the next complete one reveals the gap.
        cluster.receive(.tracking(ByteBuffer(bytes: report([4], stored).dropLast())), at: 0)
        cluster.receive(.tracking(ByteBuffer(bytes: report([5]))), at: 0)
        #expect(client.take() == invalidationOfAll)
        client.close()
        try cluster.pass(.milliseconds(50))
        #expect(cluster.takeTrackingMessages().map(\.bytes) == [[2]])
    }
}
