import GyreBase
import GyreMerkle
import GyreNode
import NIOCore
import Testing

/// Where keys live, known exactly: the naive twin.
private struct Twin {
    let shape: MerkleShape
    var names: Set<ObjectName> = []

    func living(in partition: Int, _ leaves: Range<Int>) -> [ObjectName] {
        self.names.filter {
            self.shape.partition(of: $0.token) == partition && leaves.contains(self.shape.leaf(of: $0.token))
        }.sorted()
    }

    /// How many of the keys of `bucket` lie outside of `runs`, and how many leaves of `runs` have none of them.
    func missed(_ bucket: ByteBuffer, _ runs: [ClosedRange<Token>]) -> Int {
        self.names.count { name in name.bucket == bucket && !runs.contains { $0.contains(name.token) } }
    }

    func leaves(_ bucket: ByteBuffer) -> Int {
        Set(
            self.names.filter { $0.bucket == bucket }.map {
                self.shape.partition(of: $0.token) * MerkleShape.leavesPerPartition + self.shape.leaf(of: $0.token)
            }
        ).count
    }
}

/// All runs of a bucket, and how many leaves they take in.
private func everything(_ index: BucketLeaves, _ bucket: ByteBuffer, leavesMax: Int = 50) -> [ClosedRange<Token>] {
    var runs: [ClosedRange<Token>] = []
    var first: Token? = Token(rawValue: 0)
    while let from = first {
        let page = index.runs(of: bucket, from: from, through: Token(rawValue: .max), leavesMax: leavesMax)
        runs += page.runs
        first = page.next
    }
    return runs
}

private func width(_ runs: [ClosedRange<Token>], _ shape: MerkleShape) -> Int {
    let tokens = shape.tokens(of: 0, leaves: 0..<1)
    let leaf = tokens.upperBound.rawValue + 1
    return runs.reduce(0) { $0 + Int(($1.upperBound.rawValue - $1.lowerBound.rawValue) / leaf) + 1 }
}

private func name(_ bucket: String, _ key: UInt64) throws -> ObjectName {
    try ObjectName(bucket: ByteBuffer(string: bucket), key: ByteBuffer(string: "k\(key)"))
}

@Suite("The leaves of buckets")
struct BucketLeavesTests {
    private let shape: MerkleShape

    init() throws { self.shape = try MerkleShape(partitionCount: 8) }

    @Test(
        "miss no living key, and name no other leaf while the buckets are few",
        arguments: [(UInt64(3), 16_384, true), (3, 60, false), (2_500, 16_384, false), (2_500, 60, false)])
    func followChanges(buckets: UInt64, countsMax: Int, isExact: Bool) throws {
        var index = BucketLeaves(shape: self.shape, countsMax: countsMax)
        index.markEmpty()
        var twin = Twin(shape: self.shape)
        var random = SeededRandom(seed: buckets)
        let names = try (0..<2_000).map { _ in try name("b\(random.below(buckets))", random.below(500)) }
        for step in 0..<12_000 {
            let name = names[Int(random.below(2_000))]
            // It grows at first, and shrinks in the end.
            if random.below(12_000) > step {
                if twin.names.insert(name).inserted { index.onChange(name, isLive: true) }
            } else if twin.names.remove(name) != nil {
                index.onChange(name, isLive: false)
            }
            if step % 1_000 == 0 {
                let partition = Int(random.below(8))
                let leaves = Int(random.below(500))..<Int(501 + random.below(524))
                index.onScanned(partition, leaves: leaves, living: twin.living(in: partition, leaves))
            }
            guard step % 1_500 == 7 else { continue }
            for number in 0..<min(buckets, 5) {
                let bucket = ByteBuffer(string: "b\(number)")
                let runs = everything(index, bucket)
                #expect(twin.missed(bucket, runs) == 0, "\(bucket) after step \(step)")
                if isExact { #expect(width(runs, self.shape) == twin.leaves(bucket)) }
            }
            #expect(index.storedCounts <= (countsMax + 1_024) * 8)
        }
        for name in twin.names { index.onChange(name, isLive: false) }
        #expect(index.storedCounts == 0, "nothing lives")
        index.onChange(try name("later", 1), isLive: true)
        #expect(width(everything(index, ByteBuffer(string: "later")), self.shape) == 1)
    }

    @Test("are learned from scans, and until then everything is looked at that was not scanned")
    func areScanned() throws {
        var twin = Twin(shape: self.shape)
        for key in 0..<500 { twin.names.insert(try name("b\(key % 2)", UInt64(key))) }
        var index = BucketLeaves(shape: self.shape)
        let bucket = ByteBuffer(string: "b1")
        #expect(width(everything(index, bucket), self.shape) == 8 * 1_024)
        for partition in 0..<8 {
            index.onScanned(partition, leaves: 0..<300, living: twin.living(in: partition, 0..<300))
            #expect(index.nextLeaf(of: partition) == 300)
            // A change of what was not scanned is counted by the scan that comes.
            let late = try (0..<10_000).lazy.map { try name("b1", 1_000 + $0) }.first {
                self.shape.partition(of: $0.token) == partition && self.shape.leaf(of: $0.token) > 300
            }
            if let late {
                index.onChange(late, isLive: true)
                twin.names.insert(late)
            }
            #expect(twin.missed(bucket, everything(index, bucket)) == 0)
            index.onScanned(partition, leaves: 300..<1_024, living: twin.living(in: partition, 300..<1_024))
            #expect(index.nextLeaf(of: partition) == nil)
        }
        let runs = everything(index, bucket)
        #expect(twin.missed(bucket, runs) == 0 && width(runs, self.shape) == twin.leaves(bucket))
    }

    @Test("have a set of their own again when buckets that came first are empty")
    func giveSetsBack() throws {
        var index = BucketLeaves(shape: self.shape)
        index.markEmpty()
        for round in 0..<5 {
            for bucket in 0..<1_000 { index.onChange(try name("r\(round)-\(bucket)", 1), isLive: true) }
            #expect(width(everything(index, ByteBuffer(string: "r\(round)-7")), self.shape) == 1)
            for bucket in 0..<1_000 { index.onChange(try name("r\(round)-\(bucket)", 1), isLive: false) }
        }
    }

    // MARK: - The document

    private func sample() throws -> BucketLeaves {
        var index = BucketLeaves(shape: self.shape)
        index.markEmpty()
        for key in 0..<3 { index.onChange(try name("carts", UInt64(key)), isLive: true) }
        index.onChange(try name("users", 9), isLive: true)
        return index
    }

    @Test("have their golden bytes")
    func golden() throws {
        let document = try #require(try self.sample().document { UInt64($0) })
        let head = "01" + "00000008" + "02" + "01056361727473" + "02057573657273" + "00"
        let partitions = [
            "00" + "0000000000000000" + "00", "01" + "0000000000000001" + "01" + "aa0b01",
            "02" + "0000000000000002" + "00", "03" + "0000000000000003" + "00", "04" + "0000000000000004" + "00",
            "05" + "0000000000000005" + "00", "06" + "0000000000000006" + "02" + "970901" + "2c01",
            "07" + "0000000000000007" + "01" + "c81701",
        ]
        #expect(hex(document) == head + partitions.joined())
    }

    @Test("are true after a stop of those partitions alone whose trees are the same")
    func survive() throws {
        let index = try self.sample()
        let document = try #require(index.document { UInt64($0) })
        var read = BucketLeaves(shape: self.shape)
        try read.read(document) { $0 == 3 ? 99 : UInt64($0) }
        #expect((0..<8).filter { read.nextLeaf(of: $0) != nil } == [3])
        try read.read(document) { UInt64($0) }
        for bucket in ["carts", "users", "none"] {
            let bucket = ByteBuffer(string: bucket)
            #expect(everything(read, bucket) == everything(index, bucket))
        }
        #expect(read.document { UInt64($0) } == document)
    }

    @Test("take no damaged document, and do not trap over one")
    func refuseDamage() throws {
        let document = try #require(try self.sample().document { UInt64($0) })
        var random = SeededRandom(seed: 1)
        for length in 0..<document.readableBytes {
            var index = BucketLeaves(shape: self.shape)
            try? index.read(document.getSlice(at: 0, length: length) ?? document) { UInt64($0) }
        }
        for _ in 0..<20_000 {
            var damaged = document
            for _ in 0..<3 {
                damaged.setInteger(
                    UInt8(truncatingIfNeeded: random.next()), at: Int(random.below(UInt64(document.readableBytes))))
            }
            var index = BucketLeaves(shape: self.shape)
            try? index.read(damaged) { UInt64($0) }
            index.onChange(try name("carts", 1), isLive: false)
            index.onChange(try name("new", 1), isLive: true)
            _ = everything(index, ByteBuffer(string: "carts"), leavesMax: 1_000)
        }
    }
}

private func hex(_ buffer: ByteBuffer) -> String {
    buffer.readableBytesView.map { byte in
        let digits = String(byte, radix: 16)
        return digits.utf8.count == 1 ? "0" + digits : digits
    }.joined()
}
