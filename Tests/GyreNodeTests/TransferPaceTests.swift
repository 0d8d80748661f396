import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRing
import Testing

/// The rate at which partitions are copied.
@Suite struct TransferPaceTests {
    private static let value = String(repeating: "v", count: 2_000)

    /// A cluster with that many keys, whose nodes fetch `rate` keys per second. One key fills a page.
    private func loaded(nodes: Int, replicas: Int, keys: Int, rate: Int) throws -> TestCluster {
        let cluster = try TestCluster(count: nodes, replicas: replicas, reads: 1, writes: 1) { options in
            options.ringChange.fetchRate = rate
            options.ringChange.fetchRateOfSeveral = rate
            options.exchange.batchBytesMax = Self.value.count
            options.exchange.hasRounds = false
        }
        cluster.advance(.seconds(1))
        for key in 0..<keys { cluster.ask(0, try cluster.put(Self.value, "k\(key)", seen: .blind)) }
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

    @Test func eachRebuildingNodeFetchesItsKeysOnceAtItsOwnRate() throws {
        // A rate of 100 keys per second is one key per tick.
        let cluster = try self.loaded(nodes: 6, replicas: 3, keys: 320, rate: 100)
        cluster.silent = [cluster.ids[5]]
        cluster.ask(0, .admin(.ring(.remove(cluster.ids[5], isForced: true))))
        var keys = [Int](repeating: 0, count: cluster.nodes.count)
        var ticks = keys
        for _ in 0..<1_000 where cluster.nodes[0].node.ringEpoch == 1 {
            cluster.advance(.milliseconds(10))
            for index in cluster.nodes.indices {
                let transfers = cluster.nodes[index].node.transfers
                keys[index] = max(keys[index], Int(transfers.keysFetched))
                if transfers.partitionsMissing > 0 { ticks[index] += 1 }
            }
        }
        try #require(cluster.nodes[0].node.ringEpoch == 2 && keys.count { $0 > 0 } >= 3)
        for (keys, ticks) in zip(keys, ticks) {
            #expect(abs(ticks - keys) <= 10, "\(ticks) ticks for \(keys) keys")
        }
    }

    /// The ticks that the first of two nodes needs to take over the partitions of the second.
    private func ticksOfTakeover(isSlow: Bool) throws -> Int {
        let cluster = try self.loaded(nodes: 2, replicas: 1, keys: 500, rate: 100)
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
        let cluster = try self.loaded(nodes: 2, replicas: 2, keys: 1, rate: 100)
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
                let request = isWrite ? try cluster.put(Self.value, "k0", seen: .overwrite) : get
                self.tick(cluster, request, isSlow: isSlow)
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
