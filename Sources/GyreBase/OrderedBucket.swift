public import NIOCore

/// The placement of keys in a bucket whose name ends in `@ordered` (docs/internals/queries.md).
///
/// The part of a key before its first slash, or else the whole key, is its *group*. The group determines the top bits
/// of the token, so its keys have the same owners. The key determines the other bits, because tokens must tell keys
/// apart and spread them over Merkle leaves.
public enum OrderedBucket {
    public static let suffix = "@ordered"
    /// The byte that ends the group of a key.
    public static let separator = UInt8(ascii: "/")
    /// The eight bytes of `suffix`, big-endian.
    private static var suffixWord: UInt64 { 0x406F_7264_6572_6564 }
    /// The 54 bits of a token that come from the key.
    private static var keyBits: UInt64 { .max >> 10 }

    /// Whether `bucket` is the name of an ordered bucket.
    public static func isName(_ bucket: ByteBuffer) -> Bool { bucket.withUnsafeReadableBytes(self.isName) }

    static func isName(_ bucket: UnsafeRawBufferPointer) -> Bool {
        bucket.count >= 8
            && bucket.loadUnaligned(fromByteOffset: bucket.count &- 8, as: UInt64.self) == self.suffixWord.bigEndian
    }

    /// Moves the hash of a whole key to the tokens of the key's group.
    static func token(of key: ByteBuffer, in bucket: ByteBuffer, keyHash: UInt64) -> Token {
        let first = self.tokens(ofGroupOf: key, in: bucket).lowerBound
        return Token(rawValue: first.rawValue | keyHash & self.keyBits)
    }

    /// The tokens that the keys in the group of `key` can have.
    public static func tokens(ofGroupOf key: ByteBuffer, in bucket: ByteBuffer) -> ClosedRange<Token> {
        let seed = StableHash.xxh3(bucket)
        let hash = key.withUnsafeReadableBytes { bytes in
            let end = bytes.firstIndex(of: self.separator) ?? bytes.count
            return StableHash.xxh3(UnsafeRawBufferPointer(rebasing: bytes[..<end]), seed: seed)
        }
        return Token(rawValue: hash & ~self.keyBits)...Token(rawValue: hash | self.keyBits)
    }
}

extension NodeID {
    /// The target of the hints into which an upgrade converts the records of an ordered bucket. No member has this ID,
    /// so such a hint is delivered to all owners of its key.
    public static let newOwners = NodeID(rawValue: .max)
}
