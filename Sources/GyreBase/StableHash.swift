internal import CXXHash
public import NIOCore

/// The 64-bit XXH3 hash, which gives the same result on every machine and in every version of Gyre.
///
/// It is used for tokens, record checksums, frame checksums, digests and Bloom filters. It is not cryptographic.
public enum StableHash {
    /// The hash of `bytes` under `seed`.
    public static func xxh3(_ bytes: UnsafeRawBufferPointer, seed: UInt64 = 0) -> UInt64 {
        gyre_xxh3_64(bytes.baseAddress, bytes.count, seed)
    }

    /// The hash of the readable bytes of `buffer` under `seed`.
    public static func xxh3(_ buffer: ByteBuffer, seed: UInt64 = 0) -> UInt64 {
        buffer.withUnsafeReadableBytes { self.xxh3($0, seed: seed) }
    }

    /// The hash of the UTF-8 bytes of `text` under `seed`.
    public static func xxh3(_ text: String, seed: UInt64 = 0) -> UInt64 {
        var copy = text
        return copy.withUTF8 { self.xxh3(UnsafeRawBufferPointer($0), seed: seed) }
    }

    /// The hash of eight bytes, little-endian, under `seed`.
    public static func xxh3(_ word: UInt64, seed: UInt64 = 0) -> UInt64 {
        withUnsafeBytes(of: word.littleEndian) { self.xxh3($0, seed: seed) }
    }

    /// The hash of sixteen bytes, `first` then `second`, each little-endian, under `seed`.
    public static func xxh3(_ first: UInt64, _ second: UInt64, seed: UInt64) -> UInt64 {
        withUnsafeBytes(of: (first.littleEndian, second.littleEndian)) { self.xxh3($0, seed: seed) }
    }
}

extension Token {
    /// Computes the token of an object: XXH3 of the key, seeded with XXH3 of the bucket. In an `OrderedBucket`, the
    /// top bits come from the key's group instead.
    public init(bucket: ByteBuffer, key: ByteBuffer) {
        let hash = StableHash.xxh3(key, seed: StableHash.xxh3(bucket))
        self =
            OrderedBucket.isName(bucket)
            ? OrderedBucket.token(of: key, in: bucket, keyHash: hash) : Token(rawValue: hash)
    }
}

/// `StableHash.xxh3` of bytes that arrive in pieces. Confined to the thread that created it.
public final class RunningHash {
    private let state: UnsafeMutableRawPointer
    /// The number of bytes that were added.
    public private(set) var count = 0

    /// Starts an incremental hash with `seed` and no input.
    public init(seed: UInt64) {
        guard let state = gyre_xxh3_64_begin(seed) else { preconditionFailure("no memory") }
        self.state = state
    }

    deinit { gyre_xxh3_64_free(self.state) }

    /// Appends `bytes` to the input.
    public func add(_ bytes: UnsafeRawBufferPointer) {
        gyre_xxh3_64_add(self.state, bytes.baseAddress, bytes.count)
        self.count += bytes.count
    }

    /// The hash of all bytes so far.
    public var value: UInt64 { gyre_xxh3_64_get(self.state) }
}

/// The incremental XXH128 hash of a file, which users can verify with `xxh128sum`. Confined to the thread that created
/// it.
public final class FileHash {
    private let state: UnsafeMutableRawPointer

    public init() {
        guard let state = gyre_xxh128_begin() else { preconditionFailure("no memory") }
        self.state = state
    }

    deinit { gyre_xxh128_free(self.state) }

    /// Appends `bytes` to the input.
    public func add(_ bytes: UnsafeRawBufferPointer) { gyre_xxh128_add(self.state, bytes.baseAddress, bytes.count) }

    /// The hash of all bytes so far, as 32 digits.
    public var text: String {
        var hash = [UInt8](repeating: 0, count: 16)
        gyre_xxh128_get(self.state, &hash)
        return hash.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
}
