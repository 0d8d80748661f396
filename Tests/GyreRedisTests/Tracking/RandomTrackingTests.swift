import GyreBase
import GyreRedis
import GyreSimulator
import NIOCore
import TestSize
import Testing

@Suite("Caches under random writes and faults")
struct RandomTrackingTests {
    /// A client that caches every reply, and reads a key again as soon as it is invalidated.
    private final class CachingClient {
        let mode: String
        let connection: SimConnection
        /// By read command.
        private(set) var cache: [String: Reply] = [:]
        /// How often all keys were invalidated.
        private(set) var resets = 0
        private var awaited: [String] = []

        init(_ mode: String, at node: Int, in cluster: RedisCluster) throws {
            self.mode = mode
            self.connection = try cluster.track(mode, at: node)
        }

        func readMissing() {
            let reads = Workload.reads.filter { self.cache[$0] == nil && !self.awaited.contains($0) }
            self.awaited += reads
            if !reads.isEmpty { self.connection.send(reads) }
        }

        func receive() {
            for reply in self.connection.takeReplies() {
                guard case .push(let message) = reply else {
                    let read = self.awaited.removeFirst()
                    if case .error = reply { continue }
                    self.cache[read] = reply
                    continue
                }
                guard case .array(let keys) = message[1] else {
                    self.cache = [:]
                    self.resets += 1
                    continue
                }
                self.cache = self.cache.filter { read, _ in !keys.contains(.text(String(read.suffix(2)))) }
            }
        }
    }

    private final class Workload {
        /// Each ends with its key.
        static let reads = ["GET s0", "GET s1", "GET s2", "GET n0", "HGETALL h0", "EXISTS h0"]
        /// These nodes have caching clients, and are never killed.
        private static let trackingNodes = 0..<2

        let cluster: RedisCluster
        private(set) var clients: [CachingClient] = []
        private var random: SeededRandom
        private var writers: [SimConnection] = []
        private var deadNode: Int?

        init(seed: UInt64) throws {
            self.cluster = try RedisCluster(nodes: 5, isStrict: seed % 2 == 0, seed: seed)
            self.random = SeededRandom(seed: seed)
            for node in Self.trackingNodes {
                for mode in node == 0 ? ["", "BCAST"] : ["OPTOUT NOLOOP", "BCAST NOLOOP"] {
                    self.clients.append(try CachingClient(mode, at: node, in: self.cluster))
                }
            }
        }

        private func pick(_ range: Range<Int>) -> Int { range.lowerBound + Int(self.random.below(UInt64(range.count))) }

        func write() {
            let key = "s\(self.pick(0..<3))"
            let value = self.pick(0..<1_000_000)
            let writes = [
                "SET \(key) \(value)", "SET \(key) \(value) PX \(self.pick(1..<600))", "DEL \(key)", "INCR n0",
                "MSET s0 \(value) s1 \(value)", "HSET h0 f\(value % 2) \(value)",
                "HPEXPIRE h0 \(self.pick(1..<600)) FIELDS 1 f\(value % 2)",
            ]
            let node = self.pick(0..<5)
            guard node != self.deadNode else { return }
            self.writers.append(self.cluster.begin(writes[self.pick(writes.indices)], at: node))
        }

        /// Delays alone leave the caches in place, so that every single invalidation has to be right.
        func injectFault(onlyDelays: Bool) throws {
            let sender = self.pick(0..<5)
            let receiver = (sender + self.pick(1..<5)) % 5
            switch self.pick(onlyDelays ? 4..<20 : 0..<10) {
            case 0 where self.deadNode == nil:
                let node = self.pick(Self.trackingNodes.upperBound..<5)
                try self.cluster.kill(node)
                self.deadNode = node
            case 1..<4: self.cluster.dropMessages(from: sender, to: receiver, true)
            default:
                self.cluster.delayMessages(from: sender, to: receiver, for: .milliseconds(Int64(self.pick(5..<300))))
            }
        }

        func heal() throws {
            self.cluster.isolate([])
            if let node = self.deadNode.take() { try self.cluster.start(node) }
        }

        func pass(milliseconds: Int, step: Int) throws {
            for _ in 0..<milliseconds / step {
                try self.cluster.pass(.milliseconds(Int64(step)))
                for client in self.clients {
                    client.receive()
                    client.readMissing()
                }
            }
        }
    }

    @Test(arguments: 1...TestSize.choose(short: UInt64(2), long: 24))
    func everyCachedValueEndsUpEqualToTheStoredOne(seed: UInt64) throws {
        let workload = try Workload(seed: seed)
        for round in 0..<6 {
            let onlyDelays = round < 4
            for step in 0..<12 {
                if step % 3 == 0 { try workload.injectFault(onlyDelays: onlyDelays) }
                workload.write()
                try workload.pass(milliseconds: 12, step: 2)
            }
            try workload.heal()
            try workload.pass(milliseconds: onlyDelays ? 1_500 : 8_000, step: 20)
            // These reads repair replicas that still differ, which invalidates in turn.
            for node in 0..<5 { try workload.cluster.ask(workload.cluster.connect(node), Workload.reads) }
            try workload.pass(milliseconds: 1_500, step: 20)
            let reader = workload.cluster.connect(4)
            reader.send(Workload.reads)
            try workload.cluster.wait(.seconds(10)) { reader.isAnswered }
            let stored = Dictionary(uniqueKeysWithValues: zip(Workload.reads, reader.takeReplies()))
            for client in workload.clients {
                #expect(client.cache == stored, "round \(round), mode \(client.mode)")
                if onlyDelays { #expect(client.resets == 0, "round \(round)") }
            }
        }
    }
}
