import GyreBase
import NIOCore
import Testing

struct IndexRangeTests {
    private static let bucket = ByteBuffer(string: "readings@ordered")

    /// All strings of up to three bytes from an alphabet that has the separator, its neighbors and both extremes.
    private static let strings: [[UInt8]] = (0..<3).reduce([[]]) { shorter, _ in
        [[]] + shorter.flatMap { start in [0, 0x2E, 0x2F, 0x30, 0xFF].map { start + [$0] } }
    }

    private static func token(_ key: [UInt8]) throws -> Token {
        try ObjectName(bucket: Self.bucket, key: ByteBuffer(bytes: key)).token
    }

    @Test func aRangeHasExactlyTheKeysWithinItsBoundsAndLiesInItsGroup() throws {
        var random = SeededRandom(seed: 1)
        var rangesOfOneGroup = 0
        for _ in 0..<2_000 {
            let bounds = (0..<3).map { _ in Self.strings[Int(random.below(UInt64(Self.strings.count)))] }
            let prefix = random.chance(1, in: 2) ? bounds[0] : []
            let from = random.chance(1, in: 2) ? bounds[1] : []
            let to = random.chance(1, in: 2) ? bounds[2] : nil
            let range = IndexRange(
                keysOf: Self.bucket, prefix: ByteBuffer(bytes: prefix), from: ByteBuffer(bytes: from),
                to: to.map { ByteBuffer(bytes: $0) }, isReversed: false)
            let expected = Self.strings.filter { key in
                key.starts(with: prefix) && !key.lexicographicallyPrecedes(from)
                    && !(to?.lexicographicallyPrecedes(key) ?? false)
            }
            try #require(Self.strings.filter { range.contains(ByteBuffer(bytes: $0)) } == expected)
            guard let tokens = range.groupTokens, !expected.isEmpty else { continue }
            rangesOfOneGroup += 1
            for key in expected where !key.isEmpty { try #require(tokens.contains(try Self.token(key))) }
        }
        #expect(rangesOfOneGroup > 100)
    }

    @Test(arguments: [("s7/", true), ("s7/2026", true), ("s7", false), ("", false)])
    func onlyAPrefixWithASlashSelectsOneGroup(prefix: String, isOneGroup: Bool) {
        let range = IndexRange(
            keysOf: Self.bucket, prefix: ByteBuffer(string: prefix), from: ByteBuffer(), to: nil, isReversed: false)
        #expect((range.groupTokens != nil) == isOneGroup)
    }

    @Test func theKeysOfAGroupShareOnlyTheTopOfTheirTokens() throws {
        let tokens = try (0..<1_000).map { try Self.token(Array("s7/\($0)".utf8)).rawValue }
        #expect(Set(tokens).count == tokens.count)
        #expect(Set(tokens.map { $0 >> 54 }) == [try Self.token(Array("s7".utf8)).rawValue >> 54])
        #expect(Set(tokens.map { $0 >> 50 }).count == 16)
    }
}
