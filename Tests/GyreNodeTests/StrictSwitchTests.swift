import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRing
import GyreStorage
import NIOCore
import Testing

/// The `strict-redis` setting, and when the strict guarantee of a bucket begins and ends.
@Suite struct StrictSwitchTests {
    private static let keys = (0..<40).map { "key-\($0)" }

    @Test(arguments: [1, 3, 5])
    func anEmptyClusterIsInForceAtOnceWithoutARepair(nodes: Int) throws {
        let cluster = try TestCluster(
            count: nodes, replicas: min(nodes, 3), reads: min(nodes, 2), writes: min(nodes, 2))
        for _ in 0..<200 {
            cluster.advance(.milliseconds(10))
            #expect(cluster.nodes.allSatisfy { $0.node.switchRepairCounts == nil })
        }
        #expect(try cluster.guarantees(of: "redis") == [.inForce])
        #expect(try cluster.guarantees(of: "redis:15") == [.inForce])
        #expect(try cluster.guarantees(of: "redis:16") == [.hasSiblings])
        #expect(cluster.nodes[0].node.strictnessFigures().inForce.databases == 16)

        cluster.sent = []
        cluster.advance(.seconds(3))
        #expect(!cluster.sent.contains { if case .strictness(.progress) = $0.message { true } else { false } })
    }

    @Test func theSettingChangesOnlyTheDefaultOfRedisDatabasesAndListSegments() throws {
        let cluster = try TestCluster(count: 5, isRedisStrict: false)
        cluster.advance(.seconds(1))
        #expect(try cluster.guarantees(of: "redis") == [.hasFallbacks])
        try cluster.set([.sloppy(true)], of: "redis:2")

        #expect(cluster.setStrictRedis(true) == .done)
        for (bucket, isSloppy) in [("redis", false), ("gyre:list-segments", false), ("redis:2", true), ("carts", true)]
        {
            let name = try BucketName(ByteBuffer(string: bucket))
            #expect(cluster.nodes.allSatisfy { $0.node.strictness(of: name).isSloppy == isSloppy }, "\(bucket)")
        }
        cluster.advance(.seconds(1))
        #expect(try cluster.guarantees(of: "redis") == [.inForce])
        #expect(try cluster.guarantees(of: "redis:2") == [.hasFallbacks])
        #expect(cluster.nodes[3].node.strictnessFigures().weakenedByProperties == 1)
    }

    @Test(arguments: [false, true])
    func onlyANodeWithTheOptionOffUsesFallbacksForItsFirstRequest(isOff: Bool) throws {
        let cluster = try TestCluster(count: 5, isRedisStrict: isOff ? false : nil)
        let name = try ObjectName(bucket: ByteBuffer(string: "redis"), key: ByteBuffer(string: "k"))
        let owners = cluster.owners(of: name)
        cluster.disconnect(owners[1])
        cluster.disconnect(owners[2])
        let put = PutRequest(id: RequestID(client: 9, sequence: 1), name: name, seen: .blind, value: ByteBuffer())
        cluster.ask(owners[0], .put(put))
        cluster.advance(.seconds(2))
        let answer = try #require(cluster.latestAnswer(owners[0]))
        let isStored = if case .stored = answer { true } else { false }
        #expect(isStored == isOff, "\(answer)")
        let hasFallback = cluster.nodes.contains { node in
            owners.contains { node.disk.hint(name, for: cluster.ids[$0]) != nil }
        }
        #expect(hasFallback == isOff)
    }

    @Test func aRestartWithTheOptionDoesNotUndoTheCommand() throws {
        let cluster = try TestCluster(count: 5, isRedisStrict: true)
        cluster.advance(.seconds(1))
        cluster.disconnect(4)
        cluster.setStrictRedis(false)
        #expect(cluster.nodes.map { $0.node.isRedisStrict } == [false, false, false, false, true])

        cluster.silent = []
        cluster.nodes[1].events = []
        try cluster.restart(1, connects: false)
        #expect(cluster.nodes[1].node.isRedisStrict == false)
        try cluster.restart(4, connects: false)
        cluster.connect()
        cluster.advance(.seconds(1))
        #expect(cluster.nodes.allSatisfy { !$0.node.isRedisStrict })
        #expect(try cluster.guarantees(of: "redis") == [.hasFallbacks])
        #expect(cluster.nodes[1].events.contains(.strictRedis(isOn: false, overridesOption: true)))
    }

    @Test func theCommandIsAnsweredOnlyWhenTheDiskHasTheSetting() throws {
        let cluster = try TestCluster(count: 5, isRedisStrict: false)
        cluster.advance(.seconds(1))
        cluster.nodes[0].diskStuck = true
        #expect(cluster.setStrictRedis(true) == nil)
        cluster.nodes[0].diskStuck = false
        cluster.flush(0)
        #expect(cluster.latestAnswer(0) == .done)
    }

    @Test func aLostAnnouncementIsMadeUpForByGossip() throws {
        let cluster = try TestCluster(count: 5, isRedisStrict: false)
        cluster.advance(.seconds(1))
        cluster.setStrictRedis(true)
        cluster.advance(.seconds(1))
        cluster.silent = [cluster.ids[4]]
        cluster.setStrictRedis(false)
        cluster.silent = []
        #expect(cluster.nodes[4].node.isRedisStrict == true)
        cluster.advance(.seconds(11))
        #expect(cluster.nodes[4].node.isRedisStrict == false)
    }

    @Test func recordsOfAnotherClusterAreDiscarded() throws {
        let cluster = try TestCluster(count: 5, isRedisStrict: false)
        cluster.advance(.seconds(1))
        cluster.setStrictRedis(true)
        var recovered = RecoveredState()
        recovered.strictness = cluster.nodes[0].disk.engine.recovered.strictness
        for (id, isKept) in [(UInt64(7), true), (8, false)] {
            let node = try Node(
                options: cluster.nodes[0].node.options, me: TestCluster.record(0), seeds: [], known: [],
                recovered: recovered, clusterID: ClusterID(rawValue: id), now: cluster.now)
            let isStrict = node.isRedisStrict
            #expect(isStrict == isKept)
        }
    }

    @Test(arguments: [false, true])
    func theGuaranteeWaitsForAnAbsentNodeAndItsHints(hasRoomForHints: Bool) throws {
        let cluster = try TestCluster(count: 5, isRedisStrict: false)
        for node in cluster.nodes where !hasRoomForHints { node.disk = TestDisk(hintBytesMax: 0) }
        cluster.advance(.seconds(1))
        cluster.disconnect(4)
        try cluster.writeKeys(Self.keys)
        cluster.setStrictRedis(true)
        cluster.advance(.seconds(2))
        #expect(try cluster.guarantees(of: "redis", on: 0..<4) == [.awaitsNodes])
        #expect(try cluster.missingReplicas(Self.keys) > 10)

        cluster.silent = []
        cluster.connect()
        try cluster.advanceUntilInForce()
        #expect(try cluster.missingReplicas(Self.keys) == 0)
    }

    /// The node restarts after that many ticks, so that each step of the switch is interrupted in one of the runs.
    @Test(arguments: [nil, 1, 2, 3, 4, 5, 6] as [Int?])
    func theRepairCopiesWritesThatOnlyOneOwnerHas(restartAfter: Int?) throws {
        let source = try TestCluster(count: 5, isRedisStrict: false)
        source.advance(.seconds(1))
        try source.writeKeys(Self.keys)
        let cluster = try TestCluster(count: 5, isRedisStrict: false)
        cluster.advance(.seconds(1))
        for (number, key) in Self.keys.enumerated() {
            let name = try cluster.redisName(key)
            guard case .found(let record) = source.ask(0, .get(GetRequest(name: name))) else {
                return #expect(Bool(false), "\(key) is missing")
            }
            let owners = cluster.owners(of: name)
            let sender = cluster.ids[owners[(number + 1) % 3]]
            cluster.deliver(owners[number % 3], .peer(sender, .replicate(tag: 0, name: name, record: record)))
        }
        #expect(try cluster.missingReplicas(Self.keys) == 2 * Self.keys.count)

        cluster.setStrictRedis(true)
        if let restartAfter {
            cluster.advance(.milliseconds(Int64(10 * restartAfter)))
            try cluster.restart(2)
        }
        try cluster.advanceUntilInForce()
        #expect(try cluster.missingReplicas(Self.keys) == 0)
    }

    @Test(arguments: [BucketChange.sloppy(true), .reads(.one), .writes(.one), .siblings(.showAll)])
    func aBriefSwitchBackEndsTheGuarantee(change: BucketChange) throws {
        let strict: [BucketChange] = [.siblings(.lastWriteWins), .sloppy(false), .reads(.standard), .writes(.standard)]
        let cluster = try TestCluster(count: 5, isRedisStrict: false)
        try cluster.set(strict, of: "locks")
        cluster.advance(.seconds(1))
        #expect(try cluster.guarantees(of: "locks") == [.inForce])

        try cluster.set([change], of: "locks")
        #expect(try cluster.guarantees(of: "locks").isSubset(of: [.hasFallbacks, .hasSmallQuorum, .hasSiblings]))
        try cluster.set(strict, of: "locks")
        #expect(try cluster.guarantees(of: "locks") == [.awaitsNodes])
        cluster.advance(.seconds(1))
        #expect(try cluster.guarantees(of: "locks") == [.inForce])
    }

    @Test func theOptionsOfNodesDoNotWeakenADatabase() throws {
        let cluster = try TestCluster(count: 5, reads: 1, writes: 1)
        cluster.advance(.seconds(1))
        #expect(try cluster.guarantees(of: "redis") == [.inForce])
        try cluster.set([.writes(.one)], of: "redis:1")
        #expect(try cluster.guarantees(of: "redis:1") == [.hasSmallQuorum])
    }

    @Test func aWriteBelowAMajorityIsRefusedInAStrictBucket() throws {
        let cluster = try TestCluster(count: 5)
        cluster.advance(.seconds(1))
        let name = try cluster.redisName("k")
        let put = PutRequest(
            id: RequestID(client: 9, sequence: 1), name: name, seen: .blind, value: ByteBuffer(), writes: .one)
        let refusal = Failure.badRequest("the bucket is strict, so W must be at least 2; nothing was changed")
        for node in cluster.nodes.indices { #expect(cluster.ask(node, .put(put)) == .failed(refusal)) }
        #expect(try cluster.missingReplicas(["k"]) == 3)
    }

    @Test func aSmallClusterIsStrictUntilItsUpgradeIsComplete() throws {
        let cluster = try TestCluster(count: 3, old: 2, isRedisStrict: false)
        cluster.advance(.seconds(1))
        #expect(cluster.nodes.allSatisfy { $0.node.isRedisStrict })
        #expect(try cluster.guarantees(of: "redis") == [.inForce])
        let database = try BucketName(ByteBuffer(string: "redis"))
        for answer in [cluster.setStrictRedis(false), cluster.ask(0, .admin(.bucketSet(database, [.sloppy(true)])))] {
            #expect("\(String(describing: answer))".contains("strict until its upgrade is complete"))
        }
    }

    @Test func offMeansAvailableModeInASmallClusterToo() throws {
        let cluster = try TestCluster(count: 3)
        cluster.advance(.seconds(1))
        cluster.setStrictRedis(false)
        try cluster.restart(1)
        cluster.advance(.seconds(1))
        #expect(try cluster.guarantees(of: "redis") == [.hasFallbacks])
    }

    @Test func theGuaranteeHoldsWhileANodeIsAbsent() throws {
        let cluster = try TestCluster(count: 3)
        cluster.advance(.seconds(1))
        cluster.disconnect(2)
        cluster.advance(.seconds(5))
        #expect(try cluster.guarantees(of: "redis") == [.inForce])
    }
}

extension TestCluster {
    @discardableResult
    fileprivate func setStrictRedis(_ isOn: Bool) -> ClientResponse? {
        self.ask(0, .admin(.strictRedis(isOn: isOn)))
    }

    fileprivate func set(_ changes: [BucketChange], of bucket: String) throws {
        let answer = self.ask(0, .admin(.bucketSet(try BucketName(ByteBuffer(string: bucket)), changes)))
        if case .buckets = answer {} else { Issue.record("\(bucket): \(String(describing: answer))") }
    }

    /// The different states that the nodes report.
    fileprivate func guarantees(of bucket: String, on nodes: Range<Int>? = nil) throws -> Set<StrictGuarantee> {
        let name = try BucketName(ByteBuffer(string: bucket))
        return Set((nodes ?? self.nodes.indices).map { self.nodes[$0].node.strictness(of: name).guarantee })
    }

    /// Stops at the first tick after which any node reports the guarantee.
    fileprivate func advanceUntilInForce() throws {
        for _ in 0..<1_000 {
            if try self.guarantees(of: "redis").contains(.inForce) { return }
            self.advance(.milliseconds(10))
        }
        Issue.record("the guarantee is not in force: \(try self.guarantees(of: "redis"))")
    }

    fileprivate func disconnect(_ index: Int) {
        self.silent.insert(self.ids[index])
        for other in self.nodes.indices where other != index { self.deliver(other, .peerDown(self.ids[index])) }
    }

    fileprivate func redisName(_ key: String) throws -> ObjectName {
        try ObjectName(bucket: ByteBuffer(string: "redis"), key: ByteBuffer(string: key))
    }

    fileprivate func owners(of name: ObjectName) -> [Int] {
        let ring = self.nodes[0].node.ring
        return ring.owners(of: ring.partition(of: name.token)).compactMap { self.ids.firstIndex(of: $0) }
    }

    fileprivate func writeKeys(_ keys: [String]) throws {
        for (number, key) in keys.enumerated() {
            let put = PutRequest(
                id: RequestID(client: 9, sequence: UInt64(number + 1)), name: try self.redisName(key), seen: .blind,
                value: ByteBuffer(string: "v"))
            let answer = self.ask(0, .put(put))
            if case .stored = answer {} else { Issue.record("\(key): \(String(describing: answer))") }
        }
    }

    /// How many owners lack one of the keys, summed over the keys.
    fileprivate func missingReplicas(_ keys: [String]) throws -> Int {
        try keys.reduce(0) { sum, key in
            let name = try self.redisName(key)
            return sum + self.owners(of: name).count { self.nodes[$0].disk.siblings(name) == nil }
        }
    }
}
