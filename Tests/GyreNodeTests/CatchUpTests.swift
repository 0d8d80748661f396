import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

/// What travels between owners when a large collection is changed.
struct CatchUpTests {
    private var known: CollectionJournal?
    private var count: UInt64 = 0

    /// Adds a member through the first node, as a Redis command does; the first one is long.
    private mutating func add(_ cluster: TestCluster) throws {
        self.count += 1
        let id = RequestID(client: 77, sequence: self.count)
        var get = GetRequest(name: try cluster.name("set"), lock: id)
        get.journal = self.known?.mark ?? .start
        var siblings = Siblings()
        if case .found(let record) = cluster.ask(0, .get(get)) { siblings = try Siblings(encoded: record) }
        self.known = siblings.versions.first.flatMap { self.known?.following($0) ?? CollectionJournal($0) }
        var all = self.known?.all ?? siblings.versions.first.flatMap { Collection($0) } ?? Collection(.set)
        all.put(ByteBuffer(repeating: UInt8(self.count), count: self.count == 1 ? 10_000 : 10))
        all.see(siblings.context)
        let (value, metadata) = self.known?.entry(for: all) ?? (all.encoded, all.kind.metadata)
        let answer = cluster.ask(
            0,
            .put(PutRequest(id: id, name: get.name, seen: .given(siblings.context), value: value, metadata: metadata)))
        if case .stored = answer {} else { Issue.record("\(String(describing: answer))") }
    }

    @Test(arguments: [false, true])
    mutating func anOwnerThatWasAwayGetsWhatItLacks(isWrittenAgain: Bool) throws {
        let cluster = try TestCluster(count: 3)
        let name = try cluster.name("set")
        try self.add(cluster)
        cluster.advance(.seconds(5))
        for _ in 0..<2 { try self.add(cluster) }
        cluster.sent = []
        cluster.silent = [cluster.ids[2]]
        for other in 0..<2 { cluster.deliver(other, .peerDown(cluster.ids[2])) }
        for _ in 0..<5 { try self.add(cluster) }
        cluster.silent = []
        cluster.connect()
        #expect(cluster.nodes[2].disk.siblings(name) != cluster.nodes[0].disk.siblings(name))
        if isWrittenAgain { try self.add(cluster) } else { cluster.advance(.milliseconds(1_200)) }
        #expect(cluster.nodes[2].disk.siblings(name) == cluster.nodes[0].disk.siblings(name))
        // A write that changes nothing sends what the engine holds, and the one in memory keeps no entries apart.
        guard isWrittenAgain else { return }
        #expect(cluster.sent.contains { if case .behind = $0.message { true } else { false } })
        for case .replicate(_, _, let record, _, _) in cluster.sent.map(\.message) {
            #expect(record.readableBytes < 1_000)
        }
    }

    @Test mutating func aRestartOfTheCoordinatorDoesNotLoseWhatIsOwed() throws {
        let cluster = try TestCluster(count: 3)
        let name = try cluster.name("set")
        try self.add(cluster)
        cluster.advance(.seconds(5))
        try self.add(cluster)
        cluster.silent = [cluster.ids[2]]
        for other in 0..<2 { cluster.deliver(other, .peerDown(cluster.ids[2])) }
        try self.add(cluster)
        cluster.advance(.milliseconds(10))
        try cluster.restart(0, connects: false)
        #expect(cluster.nodes[2].disk.siblings(name) != cluster.nodes[0].disk.siblings(name))
        cluster.silent = []
        cluster.connect()
        cluster.advance(.seconds(3))
        #expect(cluster.nodes[2].disk.siblings(name) == cluster.nodes[0].disk.siblings(name))
    }

    @Test mutating func statusCountsACollectionAmongTheHintsUntilTheOwnerHasIt() throws {
        let cluster = try TestCluster(count: 3)
        let name = try cluster.name("set")
        func hints() -> UInt64 {
            (0..<2).reduce(0) { sum, node in
                guard case .status(let report) = cluster.ask(node, .admin(.status)) else { return sum }
                return report.hints.filter { $0.target == cluster.ids[2] }.reduce(sum) { $0 + $1.count }
            }
        }
        try self.add(cluster)
        cluster.advance(.seconds(5))
        for _ in 0..<2 { try self.add(cluster) }
        #expect(hints() == 0)
        cluster.silent = [cluster.ids[2]]
        for other in 0..<2 { cluster.deliver(other, .peerDown(cluster.ids[2])) }
        for _ in 0..<5 { try self.add(cluster) }
        #expect(hints() == 1)
        // It is back, but what is sent to it is lost for a while.
        cluster.silent = []
        cluster.connect()
        cluster.advance(.milliseconds(900))
        cluster.silent = [cluster.ids[2]]
        for _ in 0..<10 {
            cluster.advance(.milliseconds(50))
            #expect(hints() == 1)
        }
        #expect(cluster.nodes[2].disk.siblings(name) != cluster.nodes[0].disk.siblings(name))
        cluster.silent = []
        cluster.advance(.seconds(10))
        #expect(hints() == 0 && cluster.nodes[2].disk.siblings(name) == cluster.nodes[0].disk.siblings(name))
    }
}
