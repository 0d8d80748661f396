import GyreBase
import GyreMessages
import GyreNode
import NIOCore
import Testing

/// Draws records of a few buckets by a few nodes, so that versions meet and clash.
private struct RandomBuckets {
    var random: SeededRandom

    /// A record with one version, as older nodes write it, followed by up to three changes.
    mutating func record(buckets: UInt64 = 6) throws -> BucketRecord {
        let name = try bucketName("b\(self.random.below(buckets))")
        var record = BucketRecord(name: name, properties: self.changed(BucketProperties()), version: self.version())
        for _ in 0..<self.random.below(4) {
            record = record.changed(to: self.changed(record.properties), version: self.version())
        }
        return record
    }

    private mutating func version() -> BucketVersion {
        BucketVersion(counter: 1 + self.random.below(3), node: NodeID(rawValue: 1 + self.random.below(3)))
    }

    private mutating func changed(_ old: BucketProperties) -> BucketProperties {
        var properties = old
        for _ in 0..<3 {
            let value = Int(self.random.below(3))
            let sizes: [QuorumSize] = [.standard, .one, .count(2)]
            let size = sizes[value]
            let rules: [SiblingRule?] = [nil, .showAll, .lastWriteWins]
            let homes: [BucketHome?] = [nil, BucketHome("eu"), BucketHome("us", isMoving: true)]
            let changes: [BucketChange] = [
                .reads(size), .writes(size), .primaryReads(size), .primaryWrites(size), .siblings(rules[value]),
                .timeToLive(value == 0 ? nil : UInt64(value * 100)), .sloppy(value == 0 ? nil : value == 1),
                .home(homes[value]),
            ]
            properties.apply(changes[Int(self.random.below(8))])
        }
        return properties
    }

    mutating func table(_ count: Int) throws -> BucketTable {
        var table = BucketTable()
        for _ in 0..<count { table.merge(sorted: [try self.record()]) }
        return table
    }
}

func bucketName(_ text: String) throws -> BucketName { try BucketName(ByteBuffer(string: text)) }

private func merged(_ a: BucketTable, _ b: BucketTable) -> BucketTable {
    var table = a
    table.merge(sorted: b.records)
    return table
}

@Suite struct BucketTables {
    @Test(arguments: UInt64(0)..<50)
    func mergeCommutativelyAssociativelyAndIdempotently(seed: UInt64) throws {
        var draw = RandomBuckets(random: SeededRandom(seed: seed))
        let (a, b, c) = (try draw.table(8), try draw.table(8), try draw.table(8))
        #expect(merged(a, b) == merged(b, a))
        #expect(merged(merged(a, b), c) == merged(a, merged(b, c)))
        #expect(merged(a, a) == a)
        #expect(merged(merged(a, b), b) == merged(a, b))
        #expect(merged(a, b).hash == merged(b, a).hash)
    }

    @Test func keepConcurrentChangesOfAllProperties() throws {
        let changes: [BucketChange] = [
            .reads(.one), .writes(.all), .primaryReads(.quorum), .primaryWrites(.count(2)), .siblings(.lastWriteWins),
            .timeToLive(nil), .sloppy(false), .home(BucketHome("us")),
        ]
        var expected = BucketProperties()
        expected.timeToLiveMilliseconds = 5
        let base = BucketRecord(
            name: try bucketName("b"), properties: expected,
            version: BucketVersion(counter: 1, node: NodeID(rawValue: 99)))
        var record = base
        for (index, change) in changes.enumerated() {
            var properties = base.properties
            properties.apply(change)
            let version = BucketVersion(counter: 2, node: NodeID(rawValue: UInt64(index + 1)))
            record = record.merged(with: base.changed(to: properties, version: version))
            expected.apply(change)
            #expect(record.properties == expected)
        }
    }

    /// An older node receives records with one version, and keeps the greater of two records as a whole.
    @Test(arguments: UInt64(0)..<200)
    func reachTheSameHashAsAnOlderNode(seed: UInt64) throws {
        func bytes(_ record: BucketRecord) -> ByteBufferView {
            BucketTable(sorted: [record]).document.readableBytesView
        }
        var draw = RandomBuckets(random: SeededRandom(seed: seed))
        var newer = try draw.record(buckets: 1)
        var older = try draw.record(buckets: 1).withoutPropertyVersions
        #expect(!older.merged(with: newer.withoutPropertyVersions).hasPropertyVersions)
        for _ in 0..<2 {
            let sent = newer.withoutPropertyVersions
            let isTie = older.version == sent.version
            if isTie ? bytes(older).lexicographicallyPrecedes(bytes(sent)) : older.version < sent.version {
                older = sent
            }
            newer = newer.merged(with: older)
        }
        #expect(BucketTable(sorted: [newer]).hash == BucketTable(sorted: [older]).hash)
    }

    /// The naive twin: a dictionary that keeps the merged record of each name.
    @Test(arguments: UInt64(0)..<20)
    func holdTheLatestRecordOfEachBucket(seed: UInt64) throws {
        var draw = RandomBuckets(random: SeededRandom(seed: seed))
        var table = BucketTable()
        var twin: [BucketName: BucketRecord] = [:]
        for _ in 0..<100 {
            let record = try draw.record()
            let before = twin[record.name]
            twin[record.name] = before?.merged(with: record) ?? record
            #expect(table.merge(sorted: [record]) == (twin[record.name] != before))
            #expect(table[record.name] == twin[record.name])
        }
        #expect(table.records == twin.values.sorted { $0.name < $1.name })
        for (name, record) in twin {
            #expect(table.properties(of: name.bytes) ?? BucketProperties() == record.properties)
        }
    }

    @Test func cutToTheSameNamesInEveryOrderOfMerging() throws {
        let version = BucketVersion(counter: 1, node: NodeID(rawValue: 1))
        let all = try (0..<(BucketRecord.countMax + 200)).map { index in
            BucketRecord(
                name: try bucketName(String(100_000 + index)), properties: BucketProperties(), version: version)
        }
        let first = BucketTable(sorted: Array(all.prefix(BucketRecord.countMax)))
        let last = BucketTable(sorted: Array(all.suffix(BucketRecord.countMax)))
        #expect(merged(first, last) == merged(last, first))
        #expect(merged(last, first).records.count == BucketRecord.countMax)
        #expect(merged(last, first) == first)
    }

    @Test(arguments: UInt64(0)..<20)
    func comeBackFromTheirDocument(seed: UInt64) throws {
        var draw = RandomBuckets(random: SeededRandom(seed: seed))
        let table = try draw.table(10)
        #expect(try BucketTable(document: table.document) == table)
        #expect(try BucketTable(document: nil) == BucketTable())
    }

    @Test func refuseADocumentThatIsNone() throws {
        var draw = RandomBuckets(random: SeededRandom(seed: 1))
        let document = try draw.table(10).document
        for length in 0..<document.readableBytes {
            let part = document.getSlice(at: document.readerIndex, length: length)
            #expect(throws: BucketDocumentError.self) { try BucketTable(document: part) }
        }
        var longer = document
        longer.writeInteger(UInt8(0))
        #expect(throws: BucketDocumentError(reason: .trailing(bytes: 1))) { try BucketTable(document: longer) }
        var newer = document
        newer.setInteger(UInt8(2), at: newer.readerIndex)
        #expect(throws: BucketDocumentError.self) { try BucketTable(document: newer) }
    }

    @Test func haveGoldenBytes() throws {
        var properties = BucketProperties()
        properties.reads = .one
        properties.primaryWrites = .count(2)
        properties.siblings = .lastWriteWins
        properties.timeToLiveMilliseconds = 30_000
        properties.sloppy = false
        let record = BucketRecord(
            name: try bucketName("carts"), properties: properties,
            version: BucketVersion(counter: 3, node: NodeID(rawValue: 0xA1)))
        let hex = BucketTable(sorted: [record]).document.readableBytesView
            .map { hexadecimal(UInt64($0)).suffix(2) }.joined()
        #expect(
            hex == "0101" + "056361727473" + "03" + "00000000000000a1" + "79" + "01" + "0402" + "02" + "b0ea01" + "00")
    }

    @Test func haveGoldenBytesWithAVersionForEachProperty() throws {
        var properties = BucketProperties()
        properties.reads = .one
        let first = BucketRecord(
            name: try bucketName("carts"), properties: properties,
            version: BucketVersion(counter: 3, node: NodeID(rawValue: 0xA1)))
        properties.home = BucketHome("us")
        let record = first.changed(to: properties, version: BucketVersion(counter: 4, node: NodeID(rawValue: 0xB2)))
        var document = BucketTable(sorted: [record]).document
        let hex = document.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
        let versions = String(repeating: "0300000000000000a1", count: 7) + "0400000000000000b2"
        #expect(hex == "010100056361727473\(versions)810102757300")

        // With equal versions, the record would have two encodings.
        document.setBytes([3, 0, 0, 0, 0, 0, 0, 0, 0xA1], at: document.writerIndex - 15)
        #expect(throws: BucketDocumentError(reason: .invalid(field: "property versions"))) {
            try BucketTable(document: document)
        }
    }

    @Test func namesOfTheWrongLengthAreRefused() throws {
        #expect(throws: ObjectNameError.bucket(bytes: 0, bytesMax: 255)) { try bucketName("") }
        #expect(throws: ObjectNameError.bucket(bytes: 256, bytesMax: 255)) {
            try bucketName(String(repeating: "x", count: 256))
        }
    }
}
