import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRing
import Testing

/// The rate at which partitions are copied.
@Suite struct TransferPaceTests {
    /// A cluster with that many keys. A low `pace` makes a few keys take a measurable time.
    private func loaded(nodes: Int, replicas: Int, keys: Int, pace: Int) throws -> TestCluster {
        let cluster = try TestCluster(count: nodes, replicas: replicas, reads: 1, writes: 1)
        cluster.advance(.seconds(1))
        for key in 0..<keys {
            cluster.ask(0, try cluster.put("v", "k\(key)", seen: .blind))
            cluster.nodes[0].answers = []
        }
        let tuning = Tuning(slowThreshold: nil, pace: pace, antiEntropyInterval: nil, scrubPeriod: .seconds(86_400))
        for index in cluster.nodes.indices { cluster.deliver(index, .tune(tuning)) }
        return cluster
    }

    /// Advances by one tick with a request to the first node, which takes that tick if it `isSlow`, and else no time.
    private func tick(_ cluster: TestCluster, _ request: ClientRequest, isSlow: Bool) {
        let node = cluster.nodes[0]
        node.answers = []
        node.diskStuck = isSlow
        cluster.ask(0, request)
        let delayed = node.pending
        node.pending = []
        node.diskStuck = false
        cluster.advance(.milliseconds(10))
        node.pending += delayed
        cluster.flush(0)
    }

    @Test func eachRebuildingNodeHasItsOwnRate() throws {
        // Each of the 16 partitions has about 100 keys, and a node fetches 200 keys per second.
        let cluster = try self.loaded(nodes: 6, replicas: 3, keys: 1_600, pace: 1)
        cluster.silent = [cluster.ids[5]]
        cluster.ask(0, .admin(.ring(.remove(cluster.ids[5], isForced: true))))
        var gainedMost: UInt64 = 0
        var fetchingTicks: UInt64 = 0
        for _ in 0..<1_000 where cluster.nodes[0].node.ringEpoch == 1 {
            cluster.advance(.milliseconds(10))
            let transfers = cluster.nodes.map { $0.node.transfers }
            gainedMost = max(gainedMost, transfers.map(\.partitionsGained).max() ?? 0)
            if transfers.contains(where: { $0.partitionsMissing > 0 }) { fetchingTicks += 1 }
        }
        try #require(cluster.nodes[0].node.ringEpoch == 2 && gainedMost >= 2)
        #expect((30...50 * gainedMost).contains(fetchingTicks), "\(fetchingTicks) ticks for \(gainedMost) partitions")
    }

    /// The ticks that the first of two nodes needs to take over the partitions of the second.
    private func ticksOfTakeover(isSlow: Bool) throws -> Int {
        let cluster = try self.loaded(nodes: 2, replicas: 1, keys: 2_400, pace: 1)
        let key = try (0..<100).map { "k\($0)" }.first { key in
            let ring = cluster.nodes[0].node.ring
            return ring.owners(of: ring.partition(of: try cluster.name(key).token)).contains(cluster.ids[0])
        }
        let own = try #require(key)
        for _ in 0..<100 { self.tick(cluster, try cluster.put("v", own, seen: .overwrite), isSlow: false) }
        cluster.ask(1, .admin(.ring(.leave(cluster.ids[1], isForced: false))))
        var ticks = 0
        while cluster.nodes[0].node.ringEpoch == 1 {
            try #require(ticks < 1_500)
            let isFetching = cluster.nodes[0].node.transfers.partitionsMissing > 0
            self.tick(cluster, try cluster.put("v", own, seen: .overwrite), isSlow: isSlow && isFetching)
            ticks += 1
        }
        return ticks
    }

    @Test func aNodeFetchesMoreSlowlyWhileItsClientsWait() throws {
        let calm = try self.ticksOfTakeover(isSlow: false)
        let slow = try self.ticksOfTakeover(isSlow: true)
        #expect(slow > calm * 3 / 2)
    }

    @Test(arguments: [true, false])
    func aNodeServesPagesMoreSlowlyUntilTheHigherLatencyProvesToBeUsual(isWrite: Bool) throws {
        let cluster = try self.loaded(nodes: 2, replicas: 2, keys: 256, pace: 100)
        // The range covers all keys, so every page is full.
        let question = ExchangeQuestion.objects(first: Token(rawValue: 0), last: Token(rawValue: .max), after: nil)
        var isAsking = false
        func pages(inSeconds seconds: Int, isSlow: Bool, asks: Bool = true) throws -> Int {
            var pages = 0
            for tick in 0..<100 * seconds {
                cluster.sent = []
                if asks, !isAsking, tick.isMultiple(of: 2) {
                    isAsking = true
                    cluster.deliver(0, .peer(cluster.ids[1], .exchange(tag: 1, step: 1, partition: 0, question)))
                }
                let get = ClientRequest.get(GetRequest(name: try cluster.name("k0")))
                self.tick(cluster, isWrite ? try cluster.put("v", "k0", seen: .overwrite) : get, isSlow: isSlow)
                for case .exchanged(1, 1, .objects) in cluster.sent.map(\.message) {
                    isAsking = false
                    pages += 1
                }
            }
            return pages
        }
        _ = try pages(inSeconds: 1, isSlow: false, asks: false)
        #expect(try pages(inSeconds: 1, isSlow: false) == 50)
        _ = try pages(inSeconds: 3, isSlow: true)
        let throttled = try pages(inSeconds: 1, isSlow: true)
        #expect((14...18).contains(throttled))
        _ = try pages(inSeconds: 7, isSlow: true)
        #expect(try pages(inSeconds: 1, isSlow: true) == 50)
    }
}
