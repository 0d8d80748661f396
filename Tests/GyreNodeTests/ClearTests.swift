import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

extension TestCluster {
    /// What was written until now, as a node says; nil when it does not.
    func moment(via node: Int = 0) -> Moment? {
        guard case .moment(let moment) = self.ask(node, .admin(.exactMoment)) else { return nil }
        return moment
    }

    /// Clears a bucket, each page through the next node; nil when a page fails.
    func clear(_ moment: Moment, prefix: String = "") -> UInt64? {
        var walk = ClearWalk(
            buckets: [ByteBuffer(string: "default")], prefix: ByteBuffer(string: prefix), moment: moment)
        var turn = 0
        while let request = walk.next() {
            turn += 1
            guard case .cleared(let page) = self.ask(turn % self.nodes.count, .admin(.clear(request))) else {
                return nil
            }
            walk.take(page, of: request)
        }
        return walk.isOver ? walk.deleted : nil
    }

    fileprivate func fill(_ keys: [String]) throws {
        for (index, key) in keys.enumerated() {
            self.ask(index % self.nodes.count, try self.put("v", key, seen: .overwrite))
        }
    }
}

@Suite("Clearing a bucket")
struct ClearTests {
    private static let keys = (0..<300).map { "key\($0)" }

    @Test("deletes what was there when it began, and keeps what was written meanwhile", arguments: [1, 3, 5])
    func parts(nodes: Int) throws {
        let copies = min(nodes, 3)
        let cluster = try TestCluster(count: nodes, replicas: copies, reads: copies / 2 + 1, writes: copies / 2 + 1)
        try cluster.fill(Self.keys)
        let moment = try #require(cluster.moment())
        let again = Array(Self.keys.prefix(50))
        try cluster.fill(again)
        var expected = Set(again)
        for index in 0..<20 {
            // It reads first, and dates its value a second back for that.
            let put = PutRequest(
                id: RequestID(client: 9, sequence: UInt64(index)), name: try cluster.name("absent\(index)"),
                seen: .overwrite, value: ByteBuffer(string: "v"), ifAbsent: true)
            guard case .stored = cluster.ask(index % nodes, .put(put)) else { continue }
            expected.insert("absent\(index)")
        }
        #expect(expected.count == 70)
        #expect(cluster.clear(moment) == 250)
        #expect(Set(try cluster.list() ?? []) == expected)
        #expect(cluster.clear(try #require(cluster.moment())) == 70)
        #expect(try cluster.list() == [])
    }

    @Test("takes only keys that begin with the prefix, and no other bucket")
    func prefix() throws {
        let cluster = try TestCluster(count: 3)
        try cluster.fill(Self.keys)
        #expect(cluster.clear(try #require(cluster.moment()), prefix: "key1") == 111)
        #expect(try cluster.list()?.count == 189)
    }

    @Test("deletes a value from a time when a clock was years ahead")
    func wrongClock() throws {
        let cluster = try TestCluster(count: 3)
        var put = PutRequest(
            id: RequestID(client: 9, sequence: 1), name: try cluster.name("k"), seen: .overwrite,
            value: ByteBuffer(string: "v"))
        put.time = HybridTime(wall: WallTime(milliseconds: 4_000_000_000_000), logical: 0)
        cluster.ask(0, .put(put))
        #expect(cluster.clear(try #require(cluster.moment())) == 1)
    }

    @Test("does not pass over a key that too few owners can delete, and does the rest when it is asked again")
    func goesOn() throws {
        let cluster = try TestCluster(count: 3, reads: 1, writes: 3)
        try cluster.fill(Self.keys)
        let moment = try #require(cluster.moment())
        for node in [0, 1] { cluster.deliver(node, .peerDown(cluster.ids[2])) }
        var request = ClearRequest(bucket: ByteBuffer(string: "default"), moment: moment)
        // It comes as far as the first key, and no further.
        if case .cleared(let page) = cluster.ask(0, .admin(.clear(request))), let next = page.next {
            #expect(page.deleted == 0)
            request.from = next
        }
        #expect(cluster.ask(0, .admin(.clear(request))) == .failed(.unavailable(needed: 3, got: 2)))
        cluster.connect()
        #expect(cluster.clear(moment) == 300)
    }

    @Test("leaves out an owner that is silent")
    func meetsSilence() throws {
        let cluster = try TestCluster(count: 3, writes: 1)
        try cluster.fill(Self.keys)
        let moment = try #require(cluster.moment())
        cluster.silent = [cluster.ids[2]]
        let all = ClearRequest(bucket: ByteBuffer(string: "default"), moment: moment)
        // The node that is asked may hand the page to the silent one, and then it is over in vain.
        for _ in 0..<4 {
            if let answer = cluster.ask(0, .admin(.clear(all))), case .cleared = answer { break }
            cluster.advance(.milliseconds(1_100))
            if case .cleared = cluster.latestAnswer(0) { break }
            for node in [0, 1] { cluster.deliver(node, .peerDown(cluster.ids[2])) }
        }
        guard case .cleared = cluster.latestAnswer(0) else {
            Issue.record("no page was cleared although two owners can be reached")
            return
        }
        #expect(try cluster.list() == [])
    }

    @Test("goes through every part of the ring once, however pages come out")
    func walks() {
        var random = SeededRandom(seed: 5)
        for _ in 0..<50 {
            var walk = ClearWalk(buckets: [ByteBuffer(string: "a"), ByteBuffer(string: "b")], moment: Moment())
            var done: [ByteBuffer: [(UInt64, UInt64)]] = [:]
            var underWay: [ClearRequest] = []
            while !walk.isOver {
                while let request = walk.next() { underWay.append(request) }
                #expect(underWay.count <= ClearWalk.pagesMax)
                let request = underWay.remove(at: Int(random.below(UInt64(underWay.count))))
                if random.chance(1, in: 4) {
                    walk.giveBack(request)
                    continue
                }
                let end = request.end?.rawValue ?? ListPosition.count
                let size = end - request.from.rawValue
                let next =
                    size < 1_000 || random.chance(1, in: 8) ? end : request.from.rawValue + 1 + random.below(size - 1)
                done[request.bucket, default: []].append((request.from.rawValue, next))
                walk.take(
                    ClearedKeys(deleted: 1, next: next == end ? nil : ListPosition(rawValue: next)), of: request)
            }
            for parts in done.values {
                let sorted = parts.sorted { $0.0 < $1.0 }
                #expect(sorted.first?.0 == 0 && sorted.last?.1 == ListPosition.count)
                #expect(zip(sorted, sorted.dropFirst()).allSatisfy { $0.1 == $1.0 })
            }
            #expect(done.count == 2 && walk.share == 1)
        }
    }
}
