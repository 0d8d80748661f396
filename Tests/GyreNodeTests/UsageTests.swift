import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

@Suite("A node knows what its buckets take")
struct UsageTests {
    private let cluster: TestCluster

    init() throws {
        self.cluster = try TestCluster(count: 1, replicas: 1, reads: 1, writes: 1, expiryDelay: .milliseconds(300))
        self.cluster.advance(.milliseconds(50))
    }

    private func put(
        _ key: String, in bucket: String = "b", bytes: Int = 1, ttl: UInt64? = nil, seen: Seen = .overwrite
    ) throws {
        let put = PutRequest(
            id: self.nextID, name: try Self.name(key, bucket), seen: seen,
            value: ByteBuffer(repeating: 0x61, count: bytes),
            timeToLiveMilliseconds: ttl)
        guard case .stored = self.cluster.ask(0, .put(put)) else { throw DecodeError.truncated }
    }

    private func delete(_ key: String, in bucket: String = "b") throws {
        self.cluster.ask(0, .delete(DeleteRequest(id: self.nextID, name: try Self.name(key, bucket), seen: .overwrite)))
    }

    private var nextID: RequestID { RequestID(client: 9, sequence: UInt64(self.cluster.nodes[0].answers.count) + 1) }

    private static func name(_ key: String, _ bucket: String) throws -> ObjectName {
        try ObjectName(bucket: ByteBuffer(string: bucket), key: ByteBuffer(string: key))
    }

    /// What `DBSIZE` is told; nil unless the node can say it of all partitions.
    private func count(_ bucket: String = "b") throws -> Int? {
        guard case .inquired(let body) = self.cluster.ask(0, .admin(.keyCounts(ByteBuffer(string: bucket))))
        else { return nil }
        let counts = try KeyCounts(encoded: body).counts
        return counts.contains(nil) ? nil : counts.reduce(0) { $0 + ($1?.keys ?? 0) }
    }

    private func listed(_ bucket: String) -> Int? {
        guard case .listed(let page) = self.cluster.ask(0, .list(ListRequest(bucket: ByteBuffer(string: bucket)))),
            page.next == nil
        else { return nil }
        return page.names.count
    }

    private func bytesOnDisk(_ bucket: String) -> Int {
        self.cluster.nodes[0].disk.engine.records.reduce(0) { sum, one in
            guard String(buffer: one.name.bucket) == bucket, case .present(let record) = one.stored,
                !Siblings.isEnded(record.body)
            else { return sum }
            return sum + record.body.readableBytes + bucket.utf8.count + one.name.key.readableBytes
        }
    }

    private func largest(_ count: Int) -> (keys: [String], isComplete: Bool) {
        let found = self.cluster.nodes[0].node.largestKeys(count)
        return (found.keys.map { String(buffer: $0.name.key) }, found.isComplete)
    }

    @Test("as a listing and the disk do, through writes, siblings, expiry, collection and restarts", arguments: 0..<4)
    func twin(_ seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var compared = 0
        for step in 0..<400 {
            let (key, bucket) = ("k\(random.below(20))", random.below(2) == 0 ? "b" : "redis")
            switch random.below(40) {
            case 0:
                if random.below(2) == 0 { self.cluster.deliver(0, .rest) }
                try self.cluster.restart(0)
                self.cluster.advance(.milliseconds(10))
            case 1..<7: try self.delete(key, in: bucket)
            case 7..<13: self.cluster.advance(.milliseconds(Int64(10 + random.below(100))))
            default:
                try self.put(
                    key, in: bucket, bytes: Int(random.below(1_500)),
                    ttl: random.below(2) == 0 ? nil : 1 + random.below(400),
                    seen: random.below(3) == 0 ? .blind : .overwrite)
            }
            guard let count = try self.count(bucket) else { continue }
            compared += 1
            try #require(count == self.listed(bucket), "step \(step)")
            let usage = self.cluster.nodes[0].node.sumUsage().buckets[ByteBuffer(string: bucket)] ?? Usage()
            try #require(usage.keys == count && usage.bytes == self.bytesOnDisk(bucket), "step \(step)")
        }
        #expect(compared > 300)
    }

    @Test("at once after a clean stop, and not for a partition that another program has changed since")
    func restart() throws {
        for number in 0..<40 { try self.put("k\(number)", ttl: number < 10 ? 100 : nil) }
        self.cluster.deliver(0, .rest)
        try self.cluster.restart(0)
        #expect(try self.count() == 40)
        self.cluster.advance(.milliseconds(100))
        #expect(try self.count() == 30)
        // 0.6.0 keeps its trees at a stop, and leaves this document as it was.
        self.cluster.deliver(0, .rest)
        let document = try #require(self.cluster.nodes[0].disk.engine.recovered.usage)
        try self.put("new")
        self.cluster.deliver(0, .rest)
        _ = self.cluster.nodes[0].disk.answer(.keep(StorageTag(rawValue: 0), document: .usage, document))
        try self.cluster.restart(0)
        #expect(try self.count() == nil && self.cluster.nodes[0].node.sumUsage().uncounted == 1)
        self.cluster.advance(.milliseconds(100))
        #expect(try self.count() == 31)
    }

    @Test("by a document with frozen bytes, and by scans where that is cut short")
    func document() throws {
        try self.put("a", bytes: 1_024, ttl: 5_000)
        try self.put("a", seen: .blind)
        self.cluster.deliver(0, .rest)
        let document = try #require(self.cluster.nodes[0].disk.engine.recovered.usage)
        let digits = document.readableBytesView.map { String(UInt16($0) + 0x100, radix: 16).dropFirst() }.joined()
        #expect(digits == Self.golden)
        for length in stride(from: 0, to: document.readableBytes, by: 7) {
            let part = document.getSlice(at: document.readerIndex, length: length) ?? ByteBuffer()
            _ = self.cluster.nodes[0].disk.answer(.keep(StorageTag(rawValue: 0), document: .usage, part))
            try self.cluster.restart(0)
            #expect(try self.count() == nil)
            self.cluster.advance(.milliseconds(30))
            #expect(try self.count() == 1)
        }
    }

    private static let golden = """
        0110baf795ffbc3101000000000000000000000000000001000000000000000000000000020000000000000000000000000300000000\
        000000000000000004000000000000000000000000050000000000000000000000000600000000000000000000000007000000000000\
        00000000000008000000000000000000000000090000000000000000000000000a5233ee9fe3f3b7250101620000ae08000000000000\
        0000010162406e123dd6bf58d7a86e4e17254b478dffffffffffffffffffffffffffffffff0001016201610000042c0001ffffffffff\
        ffffffffffffffffffffff0b0000000000000000000000000c0000000000000000000000000d0000000000000000000000000e000000\
        0000000000000000000f000000000000000000000000
        """

    @Test("and tells it in frozen bytes")
    func answer() throws {
        let counts = KeyCounts(
            ring: 7, needed: 2, owners: [NodeID(rawValue: 3)],
            counts: [nil, .init(keys: 0, mark: 0), .init(keys: 200, mark: 5), nil])
        let bytes: [UInt8] = [
            0, 0, 0, 0, 0, 0, 0, 7, 2, 1, 0, 0, 0, 0, 0, 0, 0, 3, 4, 0, 1, 201, 1, 0, 0, 0, 0, 0, 0, 0, 5, 0,
        ]
        #expect(counts.encoded == ByteBuffer(bytes: bytes))
        #expect(try KeyCounts(encoded: counts.encoded) == counts)
        for length in bytes.indices {
            #expect(throws: DecodeError.self) { try KeyCounts(encoded: ByteBuffer(bytes: bytes[..<length])) }
        }
    }

    @Test("also when its clock is set back behind an expiry")
    func clock() throws {
        try self.put("k", ttl: 100)
        self.cluster.advance(.milliseconds(200))
        #expect(try self.count() == 0)
        self.cluster.deliver(0, .rest)
        self.cluster.clocksBehind[0] = 5_000
        try self.cluster.restart(0)
        self.cluster.advance(.milliseconds(100))
        #expect(try self.count() == 1 && self.listed("b") == 1)
    }

    @Test("but not of a partition with a record that cannot be read")
    func corrupt() throws {
        try self.put("k")
        self.cluster.nodes[0].disk.corrupt(try Self.name("k", "b"))
        self.cluster.nodes[0].disk.loseTrees()
        try self.cluster.restart(0)
        self.cluster.advance(.milliseconds(100))
        #expect(try self.count() == nil && self.cluster.nodes[0].node.sumUsage().uncounted == 1)
    }

    /// So many numbers for which the name lies in the first partition.
    private static func together(_ count: Int, _ name: (Int) throws -> ObjectName) throws -> [Int] {
        var numbers: [Int] = []
        for number in 0... {
            if try name(number).token.rawValue >> 60 == 0 { numbers.append(number) }
            if numbers.count == count { break }
        }
        return numbers
    }

    @Test("of 1,024 buckets a partition and of every database, and of all others together")
    func crowd() throws {
        let numbers = try Self.together(1_030) { try Self.name("k", "b\($0)") }
        for number in numbers { try self.put("k", in: "b\(number)") }
        try self.put("k\(try Self.together(1) { try Self.name("k\($0)", "redis:7") }[0])", in: "redis:7")
        let buckets = self.cluster.nodes[0].node.sumUsage().buckets
        #expect(buckets.count == 1_026 && buckets[ByteBuffer()]?.keys == 6)
        #expect(try self.count("redis:7") == 1 && self.count("redis") == 0 && self.count("b\(numbers[1_029])") == nil)
        for number in numbers { try self.delete("k", in: "b\(number)") }
        #expect(self.cluster.nodes[0].node.sumUsage().buckets.count == 1)
    }

    @Test("and its largest keys; where it has lost sight of some it says so, and looks for them")
    func largestKeys() throws {
        let keys = try Self.together(131) { try Self.name("k\($0)", "b") }.map { "k\($0)" }
        for (place, key) in keys.enumerated() { try self.put(key, bytes: 2_000 + 10 * place) }
        try self.put("small")
        try self.put("brief", bytes: 9_000, ttl: 50)
        #expect(self.largest(2) == (["brief", keys[130]], true))
        self.cluster.advance(.milliseconds(50))
        try self.put(keys[130])
        #expect(self.largest(2) == ([keys[129], keys[128]], true))
        for key in keys.dropFirst(2) { try self.delete(key) }
        #expect(self.largest(5) == ([], false))
        self.cluster.advance(.milliseconds(100))
        #expect(self.largest(5) == ([keys[1], keys[0]], true))
    }
}
