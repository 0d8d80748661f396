import GyreBase
import NIOCore
import Testing

@testable import GyreBackup

@Suite("The index of a partition in a backup")
struct PartitionIndexTests {
    private static let golden = """
        4759524204000000400000000f02\
        056361727473047065617201020304050607080101ac021a\
        056361727473056170706c65010203040506070800
        """
    /// The same in formats 1 to 6, with the name of a file.
    private static let separateGolden = """
        4759524201000000400000000f010f30303031352d612e7265636f72647302\
        0563617274730470656172010203040506070801ac021a\
        056361727473056170706c65010203040506070800
        """

    private static func bytes(_ hex: String) -> ByteBuffer {
        let digits = hex.compactMap(\.hexDigitValue)
        return ByteBuffer(
            bytes: stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) })
    }

    private static func sample() throws -> PartitionIndex {
        var index = PartitionIndex(partitionCount: 64, partition: 15)
        let names = try ["apple", "pear"].map {
            try ObjectName(bucket: ByteBuffer(string: "carts"), key: ByteBuffer(string: $0))
        }
        index.objects = names.sorted().map { ($0, KeptObject(kind: .omitted, digest: 0x0102_0304_0506_0708)) }
        index.objects[0].object.kind = .value
        index.objects[0].object.place = RecordPlace(file: 1, offset: 300, length: 26)
        return index
    }

    private static func expectSample(_ read: PartitionIndex) throws {
        let index = try Self.sample()
        #expect(read.partitionCount == 64 && read.partition == 15)
        #expect(read.objects.map(\.name) == index.objects.map(\.name))
        #expect(read.objects.map(\.object) == index.objects.map(\.object))
    }

    @Test func hasItsGoldenBytes() throws {
        #expect(try Self.sample().encoded == Self.bytes(Self.golden))
        try Self.expectSample(try PartitionIndex(decoding: Self.bytes(Self.golden)))
        let kinds: [KeptObject.Kind] = [.omitted, .value, .tombstone, .longList]
        #expect(kinds.map(\.rawValue) == [0, 1, 2, 3])
    }

    @Test func expiriesHaveTheirGoldenBytes() throws {
        let golden = """
            4759524205000000400000000f02\
            056361727473047065617201020304050607080101ac021ae807\
            056361727473056170706c65010203040506070800
            """
        var index = try Self.sample()
        index.objects[0].object.expiry = WallTime(milliseconds: 1_000)
        #expect(index.encoded == Self.bytes(golden))
        let read = try PartitionIndex(decoding: Self.bytes(golden))
        #expect([999, 1_000].map { read.keyCount(at: WallTime(milliseconds: $0)) } == [1, 0])
    }

    @Test(arguments: [UInt8(1), 2, 3])
    func theIndexesOfOlderFormatsAreRead(version: UInt8) throws {
        var bytes = Self.bytes(Self.separateGolden)
        bytes.setInteger(version, at: 4)
        let index = try PartitionIndex(decodingSeparate: bytes)
        try Self.expectSample(index)
        #expect(index.files.mapValues(\.name) == [1: "00015-a.records"])
    }

    @Test(arguments: [UInt8(0), 6])
    func refusesAnUnknownVersion(version: UInt8) {
        var bytes = Self.bytes(Self.golden)
        bytes.setInteger(version, at: 4)
        #expect(throws: DecodeError.invalid(field: "version")) { try PartitionIndex(decoding: bytes) }
        #expect(throws: DecodeError.invalid(field: "version")) { try PartitionIndex(decodingSeparate: bytes) }
    }

    @Test(arguments: [false, true])
    func anyDamageIsRefusedOrHarmless(isSeparate: Bool) throws {
        func decode(_ bytes: ByteBuffer) throws -> PartitionIndex {
            isSeparate ? try PartitionIndex(decodingSeparate: bytes) : try PartitionIndex(decoding: bytes)
        }
        let whole = Self.bytes(isSeparate ? Self.separateGolden : Self.golden)
        for length in 0..<whole.readableBytes {
            let cut = try #require(whole.getSlice(at: 0, length: length))
            #expect(throws: DecodeError.self) { try decode(cut) }
        }
        for place in 0..<whole.readableBytes {
            for bit in 0..<8 {
                var damaged = whole
                let byte = try #require(whole.getInteger(at: place, as: UInt8.self))
                damaged.setInteger(byte ^ (1 << UInt8(bit)), at: place)
                guard let index = try? decode(damaged) else { continue }
                for (_, object) in index.objects {
                    #expect((object.kind == .omitted) == (object.place == nil))
                    if isSeparate, let place = object.place { #expect(index.files[place.file] != nil) }
                }
            }
        }
    }

    @Test(arguments: ["../../etc/passwd", ".part", "/etc/passwd"])
    func aFileOutsideTheDirectoryIsRefused(name: String) {
        var bytes = Self.bytes("4759524201000000400000000f01")
        bytes.writeInteger(UInt8(name.utf8.count))
        bytes.writeString(name)
        bytes.writeInteger(UInt8(0))
        #expect(throws: DecodeError.invalid(field: "file")) { try PartitionIndex(decodingSeparate: bytes) }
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
