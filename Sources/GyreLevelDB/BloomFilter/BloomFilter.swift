import GyreBase

/// A Bloom filter (Bloom 1970) over XXH3, which LevelDB stores in its tables. The format is frozen under the name
/// `gyre.bloom.xxh3.v1` (docs/internals/storage-format.md).
///
/// A filter is a bit array followed by one byte with the number of probes. Each key is hashed once, to 64 bits. Each
/// probe multiplies the hash by an odd constant and takes the upper half. The probes then behave as if independent even
/// in filters of a few hundred bits, unlike double hashing (Kirsch and Mitzenmacher 2006).
///
/// A layout that is blocked by cache line would gain nothing, because a whole filter is smaller than a cache line. All
/// functions are pure and thread-safe.
public enum BloomFilter {
    /// The name that is stored with every filter. A change of the format requires a new name.
    public static let name: StaticString = "gyre.bloom.xxh3.v1"
    /// The maximum number of probes, beyond which accuracy does not improve. Gyre never writes a filter with more.
    public static let probesMax = 30
    /// The minimum size of a filter. Below it, false positives would be too frequent.
    public static let bitsMin = 64

    private static let remix: UInt64 = 0x9E37_79B9_7F4A_7C15

    /// The number of probes that gives the fewest false positives: bits per key × ln 2, rounded.
    public static func probes(bitsPerKey: Int) -> Int {
        max(1, min((bitsPerKey * 693 + 500) / 1_000, self.probesMax))
    }

    /// The size in bytes of a filter for `keys` keys, including the byte with the number of probes.
    public static func byteCount(keys: Int, bitsPerKey: Int) -> Int {
        (max(keys * bitsPerKey, self.bitsMin) + 7) / 8 + 1
    }

    /// Hashes a key for `insert` and `mayContain`.
    public static func hash(_ key: UnsafeRawBufferPointer) -> UInt64 { StableHash.xxh3(key) }

    /// Writes the number of probes into `filter`, which must be zeroed.
    public static func prepare(_ filter: UnsafeMutableRawBufferPointer, probes: Int) {
        precondition(filter.count >= 2, "filter of \(filter.count) bytes")
        filter[filter.count - 1] = UInt8(truncatingIfNeeded: probes)
    }

    /// Adds a key to a prepared filter.
    public static func insert(_ hash: UInt64, into filter: UnsafeMutableRawBufferPointer) {
        let bits = UInt64(filter.count - 1) * 8
        var mixed = hash
        for _ in 0..<filter[filter.count - 1] {
            mixed = mixed &* self.remix
            let bit = Int(truncatingIfNeeded: ((mixed >> 32) &* bits) >> 32)
            filter[bit >> 3] |= 1 << UInt8(truncatingIfNeeded: bit & 7)
        }
    }

    /// Returns false if the key was certainly not inserted. Returns true if `filter` is not a valid filter.
    public static func mayContain(_ hash: UInt64, in filter: UnsafeRawBufferPointer) -> Bool {
        // Above 2^32 bits the range reduction below would overflow; LevelDB's filters cover 2 KiB of data each.
        guard filter.count >= 2, filter.count <= 1 << 28 else { return true }
        let probes = filter[filter.count - 1]
        guard probes <= UInt8(self.probesMax) else { return true }
        let bits = UInt64(filter.count - 1) * 8
        var mixed = hash
        for _ in 0..<probes {
            mixed = mixed &* self.remix
            let bit = Int(truncatingIfNeeded: ((mixed >> 32) &* bits) >> 32)
            if filter[bit >> 3] & (1 << UInt8(truncatingIfNeeded: bit & 7)) == 0 { return false }
        }
        return true
    }
}
