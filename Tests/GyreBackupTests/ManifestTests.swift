import GyreBase
import NIOCore
import Testing

@testable import GyreBackup

@Suite("The manifest of a backup")
struct ManifestTests {
    private static func sample() -> Manifest {
        var manifest = Manifest(partitionCount: 8)
        manifest.files = [1: Manifest.File(name: "a.records", bytes: 300), 3: Manifest.File(name: "b.keys", bytes: 90)]
        manifest.tags["b.keys"] = FileTag(rawValue: 0x1112_1314_1516_1718)
        manifest.nextFile = 4
        manifest.buckets = [ByteBuffer(string: "redis"), ByteBuffer(string: "carts")]
        let place = RecordPlace(file: 3, offset: 14, length: 76)
        manifest.indexes[1] = Manifest.Index(place: place, hash: 0x0102_0304_0506_0708)
        return manifest
    }

    @Test func hasItsGoldenBytes() throws {
        let encoded = Self.sample().encoded
        let golden = """
            4759524d01001d0000000800000004\
            020109612e7265636f726473ac020000000000000000\
            0306622e6b6579735a1112131415161718\
            03056361727473057265646973\
            00030e4c0102030405060708000000000000\
            56f3864b6570b4a5
            """
        #expect(encoded.readableBytesView.map { hexadecimal(UInt64($0)).suffix(2) }.joined() == golden)
        #expect(try Manifest(decoding: encoded) == Self.sample())
    }

    /// Earlier releases stored the oldest format that could read the records, here 14.
    @Test func isReadWithAnEarlierRecordFormat() throws {
        let stored = """
            4759524d01000e0000000800000004\
            020109612e7265636f726473ac020000000000000000\
            0306622e6b6579735a1112131415161718\
            03056361727473057265646973\
            00030e4c0102030405060708000000000000\
            7c8a2f5f7364c12b
            """
        #expect(try Manifest(decoding: ByteBuffer(plainHexEncodedBytes: stored)) == Self.sample())
    }

    @Test func anyDamageIsRefused() {
        let whole = Array(Self.sample().encoded.readableBytesView)
        for place in whole.indices {
            var damaged = whole
            damaged[place] ^= 1
            #expect(throws: DecodeError.self) { try Manifest(decoding: ByteBuffer(bytes: damaged)) }
            #expect(throws: DecodeError.self) { try Manifest(decoding: ByteBuffer(bytes: whole.prefix(place))) }
        }
    }

    @Test(arguments: ["../../etc/passwd", ".part", "/etc/passwd"])
    func aFileOutsideTheDirectoryIsRefused(name: String) {
        var manifest = Self.sample()
        manifest.files[1] = Manifest.File(name: name, bytes: 1)
        #expect(throws: DecodeError.invalid(field: "file")) { try Manifest(decoding: manifest.encoded) }
    }
}
