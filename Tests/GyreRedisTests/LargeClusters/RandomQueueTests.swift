import GyreBase
import GyreSimulator
import TestSize
import Testing

@Suite("Random pushes, blocks and timeouts in a large cluster")
struct RandomQueueTests {
    /// Plays random commands on a few lists, and keeps track of the elements.
    private final class Workload {
        private struct Waiter {
            let keys: [String]
            let connection: SimConnection
        }

        static let keys = (0..<3).map { "queue\($0)" }
        /// With these, a client has too many keys to be woken in turn.
        private static let idleKeys = (0..<8).map { "idle\($0)" }

        private let cluster: RedisCluster
        private var random: SeededRandom
        private var waiters: [Waiter] = []
        private var pushers: [SimConnection] = []
        private var pushedCount = 0
        /// By key: the elements that were pushed and that no client has received.
        private(set) var stored: [String: Set<Substring>] = [:]
        private(set) var poppedCount = 0
        private(set) var timeoutCount = 0

        init(_ cluster: RedisCluster, seed: UInt64) {
            self.cluster = cluster
            self.random = SeededRandom(seed: seed)
        }

        var awaitedKeys: Set<String> { Set(self.waiters.flatMap(\.keys)) }

        /// Starts one command. Whichever is rarer, elements or waiters, becomes more likely, so that the two meet often.
        func step() throws {
            let keys = Self.keys.shuffled(using: &self.random)
            let node = Int(self.random.below(UInt64(RedisCluster.largeNodes.count)))
            let hasElements = !self.stored[keys[0], default: []].isEmpty
            if self.random.chance(hasElements ? 1 : 2, in: 5) {
                self.push(to: keys[0], at: node)
            } else {
                self.block(on: keys, at: node)
            }
            try self.cluster.pass(.microseconds(self.random.within(0...12_000)))
            self.collectReplies()
        }

        private func push(to key: String, at node: Int) {
            let elements = (0..<Int(self.random.within(1...2))).map { "e\(self.pushedCount + $0)" }
            self.pushedCount += elements.count
            self.stored[key, default: []].formUnion(elements.map { $0[...] })
            self.pushers.append(self.cluster.begin("RPUSH \(key) \(elements.joined(separator: " "))", at: node))
        }

        private func block(on candidates: [String], at node: Int) {
            var keys = Array(candidates.prefix(Int(self.random.within(1...2))))
            if self.random.chance(1, in: 10) { keys += Self.idleKeys }
            let timeout = self.random.chance(1, in: 2) ? "0" : "0.0\(self.random.within(1...4))"
            let command = "BLPOP \(keys.joined(separator: " ")) \(timeout)"
            self.waiters.append(Waiter(keys: keys, connection: self.cluster.begin(command, at: node)))
        }

        func collectReplies() {
            for pusher in self.pushers where pusher.replyCount > 0 { #expect(pusher.take().hasPrefix(":")) }
            let answered = self.waiters.filter { $0.connection.replyCount > 0 }
            self.waiters.removeAll { $0.connection.replyCount > 0 }
            for waiter in answered {
                let words = waiter.connection.take().split(separator: " ")
                if words == ["*-1"] {
                    self.timeoutCount += 1
                } else {
                    #expect(words.count == 5 && self.stored[String(words[2])]?.remove(words[4]) != nil, "\(words)")
                    self.poppedCount += 1
                }
            }
        }
    }

    /// Each burst of commands is followed by a pause, because a later push could make up for a lost notification.
    @Test(arguments: TestSize.choose(short: [1], long: Array(1...10)) as [UInt64])
    func noElementStaysWhileAClientWaitsForIt(seed: UInt64) throws {
        let cluster = try RedisCluster.large(seed: seed)
        let workload = Workload(cluster, seed: seed)
        for burst in 0..<TestSize.choose(short: 12, long: 100) {
            for _ in 0..<10 { try workload.step() }
            var neglected: [String] = []
            // A client with several keys looks again by itself after one second.
            for _ in 0..<14 {
                try cluster.pass(.milliseconds(50))
                workload.collectReplies()
                neglected = Workload.keys.filter {
                    workload.awaitedKeys.contains($0) && !workload.stored[$0, default: []].isEmpty
                }
                if neglected.isEmpty { break }
            }
            try #require(neglected.isEmpty, "after burst \(burst)")
        }
        for key in Workload.keys {
            let words = try cluster.ask(cluster.connect(), ["LRANGE \(key) 0 -1"]).split(separator: " ")
            #expect(words.filter { $0.hasPrefix("e") }.sorted() == workload.stored[key, default: []].sorted())
        }
        #expect(workload.poppedCount >= 20 && workload.timeoutCount >= 3)
    }
}
