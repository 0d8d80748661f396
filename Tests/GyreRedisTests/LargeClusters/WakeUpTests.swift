import GyreBase
import GyreSimulator
import TestSize
import Testing

/// In a large cluster, a push reaches blocked clients through an owner of the key.
@Suite("Blocked clients in a large cluster")
struct WakeUpTests {
    /// Less than the 200 ms after which an owner wakes all nodes, so that this fallback cannot hide a lost message.
    private static let promptly = TimeSpan.milliseconds(150)
    /// A client with more than eight keys is not woken in turn, but for every push.
    private static let manyKeys = (1...19).map { "idle\($0)" }.joined(separator: " ")

    private let cluster: RedisCluster

    init() throws { self.cluster = try .large() }

    private func reply(to client: SimConnection) throws -> String {
        try self.cluster.receive(on: client, within: Self.promptly)
    }

    @Test func areServedAsInASmallCluster() throws {
        try self.checkOrderAcrossNodes()
        try self.checkSeveralElements()
        try self.checkWaitersThatLeave()
        try self.checkSeveralKeys()
        try self.checkPriorityOfKeys()
        try self.checkMoves()
        try self.checkSortedSets()
        try self.checkStreamReaders()
        try self.checkConsumerGroup()
    }

    private func checkOrderAcrossNodes() throws {
        let nodes = [7, 2, 11, 2, 0, 5, 7, 9, 4]
        let clients = try nodes.map { try self.cluster.block("BLPOP order 0", at: $0) }
        for (number, client) in clients.enumerated() {
            try self.cluster.run("RPUSH order \(number)", at: number)
            #expect(try self.reply(to: client) == popped("\(number)", from: "order"))
        }
    }

    private func checkSeveralElements() throws {
        let clients = try [3, 8, 3, 1, 10, 6].map { try self.cluster.block("BLPOP batch 0", at: $0) }
        try self.cluster.run("RPUSH batch a b c d e", at: 4)
        let replies = try clients.map(self.reply)
        #expect(replies[..<5].sorted() == ["a", "b", "c", "d", "e"].map { popped($0, from: "batch") })
        #expect(replies[5] == "")
        try self.cluster.run("RPUSH batch f", at: 6)
        #expect(try self.reply(to: clients[5]) == popped("f", from: "batch"))
    }

    private func checkWaitersThatLeave() throws {
        let impatient = try self.cluster.block("BLPOP left 0.2", at: 1)
        let disconnected = try self.cluster.block("BLPOP left 0", at: 2)
        let satisfied = try self.cluster.block("BLPOP left elsewhere 0", at: 3)
        let last = try self.cluster.block("BLPOP left 0", at: 4)
        try self.cluster.run("RPUSH elsewhere a", at: 5)
        #expect(try self.reply(to: satisfied) == popped("a", from: "elsewhere"))
        #expect(try self.reply(to: impatient) == "*-1")
        // The owner wakes this client's node before it learns that the client has left.
        for owner in self.cluster.owners(of: try name("left")) {
            self.cluster.delayMessages(from: 2, to: owner, for: .milliseconds(30))
        }
        disconnected.close()
        try self.cluster.run("RPUSH left b", at: 6)
        #expect(try self.reply(to: last) == popped("b", from: "left"))
    }

    private func checkSeveralKeys() throws {
        for others in ["idle1", Self.manyKeys] {
            let clients = try [0, 6, 9].map { try self.cluster.block("BLPOP \(others) busy 0", at: $0) }
            for number in 0..<3 {
                try self.cluster.run("RPUSH busy \(number)", at: 3 + number)
                try self.cluster.pass(Self.promptly)
                let replies = clients.map { $0.take() }.filter { !$0.isEmpty }
                #expect(replies == [popped("\(number)", from: "busy")])
            }
        }
    }

    /// A node remembers that a key is empty. It must learn of a push to that key although none of its clients waits.
    private func checkPriorityOfKeys() throws {
        let nodes = try self.cluster.nonOwners(of: "high", "low")
        let worker = self.cluster.connect(nodes[0])
        try self.cluster.run("RPUSH low a b", at: nodes[1])
        #expect(try self.cluster.ask(worker, ["BLPOP high low 1"]) == popped("a", from: "low"))
        try self.cluster.run("RPUSH high c", at: nodes[1])
        try self.cluster.pass(.milliseconds(20))
        #expect(try self.cluster.ask(worker, ["BLPOP high low 1"]) == popped("c", from: "high"))
        #expect(try self.cluster.ask(worker, ["BLPOP high low 1"]) == popped("b", from: "low"))

        #expect(try self.cluster.ask(worker, ["BLPOP high low 0.02"]) == "*-1")
        try self.cluster.run("RPUSH low d", at: nodes[1])
        try self.cluster.pass(.milliseconds(20))
        #expect(try self.cluster.ask(worker, ["BLPOP high low 0.02"]) == popped("d", from: "low"))
    }

    private func checkMoves() throws {
        let last = try self.cluster.block("BLPOP stage3 0", at: 1)
        let second = try self.cluster.block("BLMOVE stage2 stage3 LEFT RIGHT 0", at: 5)
        let first = try self.cluster.block("BRPOPLPUSH stage1 stage2 0", at: 9)
        try self.cluster.run("RPUSH stage1 a", at: 11)
        #expect(try [first, second, last].map(self.reply) == ["$1 a", "$1 a", popped("a", from: "stage3")])
    }

    private func checkSortedSets() throws {
        let clients = try [2, 10].map { try self.cluster.block("BZPOPMIN scores 0", at: $0) }
        try self.cluster.run("ZADD scores 1 a 2 b", at: 7)
        #expect(try clients.map(self.reply) == ["*3 $6 scores $1 a $1 1", "*3 $6 scores $1 b $1 2"])
    }

    private func checkStreamReaders() throws {
        for id in ["1-1", "2-1"] {
            let readers = RedisCluster.largeNodes.map { self.cluster.begin("XREAD BLOCK 0 STREAMS log $", at: $0) }
            try self.cluster.pass(.milliseconds(50))
            try self.cluster.run("XADD log \(id) f v", at: 4)
            for reader in readers {
                #expect(try self.reply(to: reader) == "*1 *2 $3 log *1 *2 $3 \(id) *2 $1 f $1 v")
            }
        }
    }

    /// The consumers that get nothing must still be woken for the next entry.
    private func checkConsumerGroup() throws {
        try self.cluster.run("XGROUP CREATE tasks group $ MKSTREAM", at: 0)
        let consumers = try [1, 6, 11].map {
            try self.cluster.block("XREADGROUP GROUP group c\($0) COUNT 1 BLOCK 0 STREAMS tasks >", at: $0)
        }
        for number in 1...3 {
            try self.cluster.run("XADD tasks \(number)-1 f v", at: number)
            try self.cluster.pass(Self.promptly)
            let replies = consumers.map { $0.take() }.filter { !$0.isEmpty }
            #expect(replies == ["*1 *2 $5 tasks *1 *2 $3 \(number)-1 *2 $1 f $1 v"])
        }
    }

    // MARK: - Races between a push and a block

    @Test func areWokenWheneverThePushComes() throws {
        var random = SeededRandom(seed: 1)
        for round in 0..<TestSize.choose(short: 1, long: 30) {
            try self.sweep("fast\(round)", slowNode: nil, random: &random)
            try self.sweep("slow\(round)", slowNode: (round + 5) % 12, random: &random)
        }
    }

    /// Plays pairs of a block and a push, each on its own key, with the push from well before until well after the block.
    /// If a node has a slow link, it has all the blocked clients, so that their registrations are late.
    private func sweep(_ prefix: String, slowNode: Int?, random: inout SeededRandom) throws {
        let pairs = 36
        let reachMicroseconds: Int64 = slowNode == nil ? 9_000 : 45_000
        if let slowNode { self.cluster.setLinkDelay(.milliseconds(10), of: slowNode) }
        var steps: [(microseconds: Int64, pair: Int, isPush: Bool)] = []
        for pair in 0..<pairs {
            let offset = reachMicroseconds * Int64(2 * pair - pairs) / Int64(pairs) + random.within(0...500)
            let blockAt = reachMicroseconds + Int64(pair) * 3_000
            steps += [(blockAt, pair, false), (blockAt + offset, pair, true)]
        }
        let start = self.cluster.now
        var clients: [(command: String, connection: SimConnection)] = []
        for step in steps.sorted(by: { $0.microseconds < $1.microseconds }) {
            try self.cluster.pass(start.advanced(by: .microseconds(step.microseconds)).since(self.cluster.now))
            let key = "\(prefix):\(step.pair)"
            let node = Int(random.below(UInt64(RedisCluster.largeNodes.count)))
            let block = ["BLPOP \(key) 0", "BLPOP none \(key) 0", "XREAD BLOCK 0 STREAMS \(key) 0"][step.pair % 3]
            if step.isPush {
                _ = self.cluster.begin(step.pair % 3 == 2 ? "XADD \(key) 1-1 f job" : "RPUSH \(key) job", at: node)
            } else {
                clients.append((block, self.cluster.begin(block, at: slowNode ?? node)))
            }
        }
        // A client with several keys looks again by itself after one second.
        try self.cluster.pass(slowNode == nil ? Self.promptly : .milliseconds(500))
        for client in clients { #expect(client.connection.take().hasSuffix("$3 job"), "\(client.command)") }
        if let slowNode { self.cluster.setLinkDelay(.zero, of: slowNode) }
    }
}
