import GyreBase
import NIOCore
import Testing

@testable import GyreBackup

@Suite("The index of a partition in a backup")
struct PartitionIndexTests {
    private static func sample() throws -> PartitionIndex {
        var index = PartitionIndex(partitionCount: 64, partition: 15)
        index.files = ["00015-a.records"]
        let names = try ["apple", "pear"].map {
            try ObjectName(bucket: ByteBuffer(string: "carts"), key: ByteBuffer(string: $0))
        }
        index.objects = names.sorted().map { ($0, KeptObject(digest: 0x0102_0304_0506_0708)) }
        index.objects[0].object.place = RecordPlace(file: 0, offset: 300, length: 26)
        return index
    }

    @Test func hasItsGoldenBytes() throws {
        let hex = try Self.sample().encoded.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined()
        let golden = """
            4759524201000000400000000f010f30303031352d612e7265636f72647302\
            0563617274730470656172010203040506070801ac021a\
            056361727473056170706c65010203040506070800
            """
        #expect(hex == golden)
    }

    @Test(arguments: [(FormatVersion.first, UInt8(1)), (.ballots, 2), (.largeValues, 3)])
    func hasTheVersionThatItsRecordsRequire(format: FormatVersion, version: UInt8) throws {
        var index = try Self.sample()
        var expected = index.encoded
        index.recordFormat = format
        expected.setInteger(version, at: 4)
        #expect(index.encoded == expected)
        #expect(try PartitionIndex(decoding: expected).recordFormat == format)
    }

    @Test(arguments: [UInt8(0), 4])
    func refusesAnUnknownVersion(version: UInt8) throws {
        var bytes = try Self.sample().encoded
        bytes.setInteger(version, at: 4)
        #expect(throws: DecodeError.invalid(field: "version")) { try PartitionIndex(decoding: bytes) }
    }

    @Test func isReadAsItWasWritten() throws {
        let index = try Self.sample()
        let read = try PartitionIndex(decoding: index.encoded)
        #expect(read.partitionCount == 64 && read.partition == 15 && read.files == index.files)
        #expect(read.objects.map(\.name) == index.objects.map(\.name))
        #expect(read.objects.map(\.object) == index.objects.map(\.object))
    }

    @Test func anyDamageIsRefusedOrHarmless() throws {
        let whole = try Self.sample().encoded
        for length in 0..<whole.readableBytes {
            let cut = try #require(whole.getSlice(at: 0, length: length))
            #expect(throws: DecodeError.self) { try PartitionIndex(decoding: cut) }
        }
        for place in 0..<whole.readableBytes {
            for bit in 0..<8 {
                var damaged = whole
                let byte = try #require(whole.getInteger(at: place, as: UInt8.self))
                damaged.setInteger(byte ^ (1 << UInt8(bit)), at: place)
                guard let index = try? PartitionIndex(decoding: damaged) else { continue }
                #expect(index.objects.allSatisfy { $0.object.place.map { $0.file < index.files.count } ?? true })
            }
        }
    }

    @Test func aFileOutsideTheDirectoryIsRefused() throws {
        for name in ["../../etc/passwd", ".part", "/etc/passwd"] {
            var index = try Self.sample()
            index.files = [name]
            #expect(throws: DecodeError.self) { try PartitionIndex(decoding: index.encoded) }
        }
    }
}

@Test func aFileHasTheHashThatXxh128sumPrints() {
    // printf 'gyre keeps its word' | xxh128sum
    let hash = FileHash()
    for piece in ["gyre keeps", " its word"] {
        ByteBuffer(string: piece).withUnsafeReadableBytes { hash.add($0) }
    }
    #expect(hash.text == "863e2a5bd14922d5b78b5e98c2fc9b54")
}
