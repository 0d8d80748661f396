import GyreBase
import GyreRedis
import GyreSimulator
import NIOCore
import Testing

@Suite("Nodes redirect Redis Cluster clients")
struct RedirectionTests {
    private static let keys = (0..<60).map { "k\($0)" }
    private let cluster: RedisCluster

    init() throws {
        self.cluster = try RedisCluster(nodes: 5)
        for node in 0..<5 { self.cluster.beginSentinel(node, clusterSupport: .redirect) }
        try self.cluster.wait(.seconds(5))
        try self.cluster.ask(self.cluster.connect(), ["GYRE.STANDALONE"] + Self.keys.map { "SET \($0) v" })
    }

    private func ask(_ node: Int, _ commands: String...) throws -> String {
        try self.cluster.ask(self.cluster.connect(node), commands)
    }

    /// Follows at most one redirection, and returns the node that has served the key.
    private func server(of key: String, from node: Int) throws -> Int {
        let reply = try self.ask(node, "GET \(key)")
        guard reply.hasPrefix("-MOVED") else {
            #expect(reply == "$1 v")
            return node
        }
        let target = try #require(reply.split(separator: ":").last.flatMap { Int($0) }) - 7_000
        #expect(try self.ask(target, "GET \(key)") == "$1 v")
        return target
    }

    private static func keys(in reply: String) -> [String] {
        reply.split(separator: " ").filter { $0.hasPrefix("k") }.map(String.init)
    }

    private func expectEachKeyOnce(at nodes: [Int], at place: SourceLocation = #_sourceLocation) throws {
        let sizes = try nodes.compactMap { Int(try self.ask($0, "DBSIZE").dropFirst()) }
        #expect(sizes.reduce(0, +) == Self.keys.count, sourceLocation: place)
        for command in ["KEYS *", "SCAN 0 COUNT 1000"] {
            let keys = try nodes.flatMap { Self.keys(in: try self.ask($0, command)) }
            #expect(keys.sorted() == Self.keys.sorted(), sourceLocation: place)
        }
    }

    @Test func eachNodeServesAndListsOneRange() throws {
        #expect(try self.ask(0, "CLUSTER SLOTS").hasPrefix("*5 "))
        for node in 0..<5 {
            #expect(try self.ask(node, "CLUSTER SLOTS") == self.ask(0, "CLUSTER SLOTS"))
            for key in Self.keys(in: try self.ask(node, "KEYS *")) {
                #expect(try self.server(of: key, from: (node + 1) % 5) == node)
            }
        }
        try self.expectEachKeyOnce(at: [0, 1, 2, 3, 4])
    }

    @Test func onlyTheSlotsOfAStoppingNodeMove() throws {
        let before = try Self.keys.map { try self.server(of: $0, from: 0) }
        self.cluster.beginStopping(0)
        try self.cluster.wait(.milliseconds(50))
        let after = try Self.keys.map { try self.server(of: $0, from: 0) }
        #expect(zip(before, after).allSatisfy { $0 == 0 ? $1 != 0 : $0 == $1 })
        #expect(try self.ask(0, "CLUSTER SLOTS") == self.ask(1, "CLUSTER SLOTS"))
        #expect(try Self.keys(in: self.ask(0, "KEYS *")).count == before.count { $0 == 0 })
        try self.expectEachKeyOnce(at: [1, 2, 3, 4])
    }

    @Test func aScanKeepsTheSlotsOfANodeThatReturns() throws {
        try self.cluster.kill(0)
        try self.cluster.wait(.seconds(1))
        var found: [String] = []
        func page(_ node: Int, at cursor: Substring) throws -> Substring {
            let reply = try self.ask(node, "SCAN \(cursor) COUNT 1")
            found += Self.keys(in: reply)
            return reply.split(separator: " ")[2]
        }
        var cursors = try (1..<5).map { try page($0, at: "0") }
        try self.cluster.start(0)
        self.cluster.beginSentinel(0, clusterSupport: .redirect)
        try self.cluster.wait(.seconds(10))
        #expect(try self.ask(1, "CLUSTER SLOTS").hasPrefix("*5 "))
        for index in cursors.indices {
            while cursors[index] != "0" { cursors[index] = try page(index + 1, at: cursors[index]) }
        }
        #expect(found.sorted() == Self.keys.sorted())
        try self.expectEachKeyOnce(at: [0, 1, 2, 3, 4])
    }

    @Test func nodesThatDisagreeNeverRedirectTwice() throws {
        // Each node notices the silence of the paused node at a different time.
        self.cluster.pause(0, for: .seconds(30))
        let key = try #require(Self.keys(in: try self.ask(1, "KEYS *")).first)
        for _ in 0..<40 {
            try self.cluster.wait(.milliseconds(100))
            for node in 1..<5 { _ = try self.server(of: key, from: node) }
        }
        try self.expectEachKeyOnce(at: [1, 2, 3, 4])
    }

    @Test func commandsWithoutAKeyAnswerForTheSlotsOfTheNode() throws {
        for node in 0..<5 {
            let own = Self.keys(in: try self.ask(node, "KEYS *"))
            #expect(try self.ask(node, "DBSIZE") == ":\(own.count)")
            for _ in 0..<5 { #expect(own.contains(try Self.keys(in: self.ask(node, "RANDOMKEY")).joined())) }
            let slot = try self.ask(node, "CLUSTER KEYSLOT \(own[0])").dropFirst()
            let questions = ["CLUSTER COUNTKEYSINSLOT \(slot)", "CLUSTER GETKEYSINSLOT \(slot) 9"]
            #expect(try self.cluster.ask(self.cluster.connect(node), questions) == ":1 *1 $\(own[0].count) \(own[0])")
            #expect(try self.cluster.ask(self.cluster.connect((node + 1) % 5), questions) == ":0 *0")
        }
    }
}
