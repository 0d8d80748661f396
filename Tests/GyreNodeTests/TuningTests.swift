import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreNode
import GyreStorage
import Testing

/// What an operator changes while a node runs is in force at once.
@Suite struct TuningTests {
    private func tune(_ cluster: TestCluster, _ change: (inout Tuning) -> Void) {
        var tuning = Tuning(slowThreshold: nil, pace: 100, antiEntropyInterval: nil, scrubPeriod: .seconds(86_400))
        change(&tuning)
        for index in cluster.nodes.indices { cluster.deliver(index, .tune(tuning)) }
    }

    /// Two nodes, of which the second has missed so many writes, and is back.
    private func lagging(by count: Int) throws -> TestCluster {
        let cluster = try TestCluster(count: 2, replicas: 2, reads: 1, writes: 1)
        cluster.silent.insert(cluster.ids[1])
        cluster.deliver(0, .peerDown(cluster.ids[1]))
        for key in 0..<count { cluster.ask(0, try cluster.put("v", "k\(key)", seen: .blind)) }
        cluster.silent = []
        cluster.connect()
        return cluster
    }

    @Test func aSlowThresholdCountsFromTheNextRequestOn() throws {
        let cluster = try TestCluster(count: 1, replicas: 1, reads: 1, writes: 1)
        func isTold(above threshold: TimeSpan?) throws -> Bool {
            self.tune(cluster) { $0.slowThreshold = threshold }
            let node = cluster.nodes[0]
            (node.events, node.diskStuck) = ([], true)
            cluster.ask(0, try cluster.put("v", "k", seen: .overwrite))
            cluster.advance(.milliseconds(100))
            node.diskStuck = false
            cluster.flush(0)
            return node.events.contains { if case .slow = $0 { true } else { false } }
        }
        #expect(
            try [.milliseconds(50), .milliseconds(200), .milliseconds(100), nil].map(isTold) == [
                true, false, true, false,
            ])
    }

    @Test(arguments: [(10, 20...40), (100, 220...280), (200, 450...560)])
    func hintsGoAtThePace(pace: Int, inASecond: ClosedRange<UInt64>) throws {
        let cluster = try self.lagging(by: 600)
        self.tune(cluster) { $0.pace = pace }
        cluster.advance(.seconds(1))
        let delivered = cluster.nodes[0].node.counters.hintsDelivered
        #expect(inASecond.contains(delivered), "\(delivered)")
    }

    /// Ticks until a repair of all that the second node lacks is over, with disks that take one request a tick.
    private func ticksOfRepair(pace: Int, usualFrom: Int = .max) throws -> Int {
        let cluster = try TestCluster(count: 2, replicas: 2, reads: 1, writes: 1)
        for key in 0..<100 { cluster.ask(0, try cluster.put("v", "k\(key)", seen: .blind)) }
        cluster.nodes[1].disk.loseRecords()
        try cluster.restart(1)
        self.tune(cluster) { $0.pace = pace }
        for node in cluster.nodes { node.diskStuck = true }
        cluster.ask(0, .admin(.repair(RepairRequest(id: 1))))
        var ticks = 0
        while cluster.nodes.reduce(0, { $0 + $1.node.counters.keysRepaired }) < 100 {
            try #require(ticks < 5_000)
            if ticks == usualFrom { self.tune(cluster) { $0.pace = 100 } }
            cluster.advance(.milliseconds(10))
            for (index, node) in cluster.nodes.enumerated() where !node.pending.isEmpty {
                cluster.deliver(index, .storage(node.disk.answer(node.pending.removeFirst())))
            }
            ticks += 1
        }
        return ticks
    }

    @Test func aRepairOfShortRecordsGoesAtThePaceAndHurriesWhenThatIsRaised() throws {
        let usual = try self.ticksOfRepair(pace: 100)
        #expect(try self.ticksOfRepair(pace: 10) > 3 * usual)
        #expect(try self.ticksOfRepair(pace: 1, usualFrom: 50) <= usual + 60)
    }

    @Test func roundsOfAntiEntropyFollowTheirInterval() throws {
        let cluster = try TestCluster(count: 2, replicas: 2, reads: 1, writes: 1)
        func exchanges(every interval: TimeSpan?) -> UInt64 {
            func done() -> UInt64 { cluster.nodes.reduce(0) { $0 + $1.node.counters.exchangesDone } }
            self.tune(cluster) { $0.antiEntropyInterval = interval }
            let before = done()
            cluster.advance(.seconds(2))
            return done() - before
        }
        #expect(exchanges(every: .seconds(86_400)) <= 2)
        #expect(exchanges(every: .seconds(1)) >= 20, "the pause of the long interval is not sat out")
        #expect(exchanges(every: nil) == 0)
    }

    @Test func theScrubFollowsItsPeriod() throws {
        let cluster = try TestCluster(count: 1, replicas: 1, reads: 1, writes: 1)
        for key in 0..<100 { cluster.ask(0, try cluster.put("v", "k\(key)", seen: .blind)) }
        cluster.advance(.seconds(1))
        let before = cluster.nodes[0].node.counters.objectsScanned
        #expect(before < 100)
        self.tune(cluster) { $0.scrubPeriod = .seconds(1) }
        cluster.advance(.seconds(2))
        #expect(cluster.nodes[0].node.counters.objectsScanned >= before + 100)
    }
}
