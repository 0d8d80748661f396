import GyreBase
import GyreMessages
import GyreNode
import NIOCore
import Testing

/// A record whose later version wins, and whose removal wins over a concurrent change.
private struct Item: GossipedRecord {
    let name: UInt64
    var counter: UInt64 = 1
    var isRemoved = false

    static let countMax = 4_096
    static let encodedBytesMin = 3
    static let disorder = DecodeError.invalid(field: "item order")

    func merged(with other: Item) -> Item {
        if self.counter != other.counter { return self.counter < other.counter ? other : self }
        return self.isRemoved ? self : other
    }
}

extension Item {
    func encode(into buffer: inout ByteWriter) { buffer.write(self.name, self.counter, self.isRemoved) }

    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        try self.init(name: buffer.read(), counter: buffer.read(), isRemoved: buffer.read())
    }
}

/// The table of one node.
private struct Replica {
    typealias Batch = RecordBatch<Item>

    var table: Batch
    var series: OriginSeries

    /// Starts with a table that assigns origins, without the cost of its permanent records.
    init(id: UInt64) throws {
        var reader = ByteReader(ByteBuffer(bytes: [0, 1, 0, 0, 0, 0, 0, 0, 0, 99, 1, 1, 0]))
        self.table = try Batch(decoding: &reader)
        self.series = OriginSeries(id: id)
    }

    var present: [UInt64] { self.table.records.filter { !$0.isRemoved }.map(\.name) }

    /// A removal advances the counter further than any number of other changes in these tests.
    @discardableResult
    mutating func set(_ name: UInt64, isRemoved: Bool = false) -> Batch {
        let counter = self.table.index(of: name).map { self.table.records[$0].counter } ?? 0
        let item = Item(name: name, counter: counter + (isRemoved ? 1_000_000 : 1), isRemoved: isRemoved)
        let change = self.table.change(to: item, series: &self.series)
        self.merge(change)
        return change
    }

    mutating func merge(_ batch: Batch) { self.table = self.table.merged(with: batch) }

    /// Adds and removes enough names to forget all earlier removals.
    mutating func churn(from first: UInt64) {
        for name in first..<first + UInt64(Batch.removedMax) {
            self.set(name)
            self.set(name, isRemoved: true)
        }
    }
}

@Suite("Forgetting removed records")
struct RecordOriginTests {
    @Test(arguments: UInt64(0)..<20)
    func aSetOfOriginsEqualsAPlainSet(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let all = (0..<60).map { RecordOrigin(stamp: 0, series: UInt64($0 / 20), number: UInt64($0 % 20 + 1)) }
        var set = OriginSet()
        var reference: Set<RecordOrigin> = []
        for _ in 0..<30 {
            let added = (0..<3).map { _ in all[Int(random.below(60))] }
            set = set.union(OriginSet(added))
            reference.formUnion(added)
            #expect(all.filter(set.contains) == all.filter(reference.contains))
            #expect(set == OriginSet(reference.sorted()))
            #expect(try OriginSet(fieldBytes: set.fieldBytes) == set)
        }
        #expect(set.union(OriginSet(all)).rangeCount == 3)
    }

    /// Replica 2 is cut off and keeps changing what it knows. Messages are lost and repeated, and old copies of whole
    /// tables arrive at the end.
    @Test(arguments: UInt64(0)..<2)
    func removedRecordsNeverReturnAndOthersAreNeverLost(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var replicas = try (1...3).map { try Replica(id: UInt64($0)) }
        var expected: [UInt64] = []
        var copies: [Replica.Batch] = []
        for name in UInt64(0)..<1_400 {
            let writer = Int(random.below(name < 50 ? 3 : 2))
            var changes = [replicas[writer].set(name)]
            expected.append(name)
            if name == 40 { replicas[2].merge(replicas[0].table) }
            if expected.count > 30, let removed = replicas[writer].present.filter(expected.contains).first {
                changes.append(replicas[writer].set(removed, isRemoved: true))
                expected.removeAll { $0 == removed }
            }
            for change in changes where random.chance(3, in: 4) { replicas[Int(random.below(2))].merge(change) }
            if random.chance(1, in: 100) {
                copies.append(replicas[writer].table)
                if let known = replicas[2].present.first { copies.append(replicas[2].set(known)) }
                replicas[Int(random.below(2))].merge(replicas[writer].table)
            }
            if random.chance(1, in: 200) { replicas[writer].series = OriginSeries(id: 100 + name) }
        }
        let merged = replicas.dropFirst().reduce(replicas[0].table) { $0.merged(with: $1.table) }
        for index in replicas.indices {
            replicas[index].merge(merged)
            for copy in copies { replicas[index].merge(copy) }
            #expect(replicas[index].present == expected)
            #expect(replicas[index].table == merged)
        }
        replicas[0].set(expected[0], isRemoved: true)
        #expect(replicas[0].table.records.count < Replica.Batch.removedMax + expected.count)
        #expect(replicas[0].table.hasForgottenNames)
    }

    @Test func aNameCanBeUsedAgainWhileAnotherNodeForgetsIt() throws {
        var forgetting = try Replica(id: 1)
        var adding = try Replica(id: 2)
        var outdated = try Replica(id: 3)
        for name in [UInt64(1), 2] {
            forgetting.set(name)
            outdated.merge(forgetting.table)
        }
        for name in [UInt64(1), 2] { forgetting.set(name, isRemoved: true) }
        adding.merge(forgetting.table)
        adding.set(1)
        forgetting.churn(from: 100)
        #expect(forgetting.table.index(of: 1) == nil)
        forgetting.merge(adding.table)
        #expect(forgetting.present == [1])
        // The outdated copy has the higher counter, but must not be merged into the new record.
        outdated.set(2)
        outdated.merge(forgetting.set(2))
        #expect(outdated.table.records == [Item(name: 2)])
    }

    @Test func aNameThatIsUsedRepeatedlyNeedsConstantSpace() throws {
        var replica = try Replica(id: 1)
        for _ in 0..<100 {
            replica.set(1)
            replica.set(1, isRemoved: true)
        }
        #expect(replica.table.lineages.map(\.origins.count) == [Replica.Batch.originsMax])
        #expect(replica.table.forgotten.rangeCount == 2)
        #expect(!replica.table.hasForgottenNames)
    }

    @Test func aTableWithOriginsHasStableBytes() throws {
        let records: [UInt8] = [2, 1, 0x61, 3, 0, 0, 0, 0, 0, 0, 0, 9, 0, 1, 0x62, 1, 0, 0, 0, 0, 0, 0, 0, 9, 0]
        let lineages: [UInt8] = [0, 1, 5, 0, 0, 0, 0, 0, 0, 0, 7, 4, 6]
        let forgotten: [UInt8] = [1, 0, 0, 0, 0, 0, 0, 0, 7, 1, 3]
        let bytes = Array([[0x02], records, lineages, forgotten, [1]].joined())
        let table = try BucketTable(document: ByteBuffer(bytes: bytes))
        let lineage = RecordLineage(origins: [RecordOrigin(stamp: 5, series: 7, number: 4)], stamp: 6)
        #expect(table.contents.lineages == [.permanent, lineage])
        #expect(table.contents.forgotten == OriginSet((1...3).map { RecordOrigin(stamp: 0, series: 7, number: $0) }))
        #expect(table.contents.hasForgottenNames)
        #expect(table.document == ByteBuffer(bytes: bytes))
        for count in 0..<bytes.count {
            #expect(throws: BucketDocumentError.self) {
                try BucketTable(document: ByteBuffer(bytes: bytes.prefix(count)))
            }
        }
    }
}
