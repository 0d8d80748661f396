public import NIOCore

/// Why a bucket or key cannot name an object.
public enum ObjectNameError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The bucket is empty or longer than the limit.
    case bucket(bytes: Int, bytesMax: Int)
    /// The key is empty or longer than the limit.
    case key(bytes: Int, bytesMax: Int)

    /// An error message that states the limit and the rejected length.
    public var description: String {
        switch self {
        case .bucket(let bytes, let bytesMax): "a bucket name must be 1 to \(bytesMax) bytes long, not \(bytes)"
        case .key(let bytes, let bytesMax): "a key must be 1 to \(bytesMax) bytes long, not \(bytes)"
        }
    }
}

/// The bucket and key of an object, and the token to which they hash.
///
/// Both parts are opaque, non-empty bytes, and may share storage with the buffer that they were sliced from. Safe to
/// use from any thread.
public struct ObjectName: Hashable, Comparable, Sendable, CustomDebugStringConvertible {
    /// A bucket's name is 1 to this many bytes long (its length is one byte in a storage key).
    public static let bucketBytesMax = 255
    /// A key is 1 to this many bytes long.
    public static let keyBytesMax = 4_096

    /// The bucket and key are boxed, because a request copies its name dozens of times and usually reads only the
    /// token.
    @usableFromInline
    final class Parts: Sendable {
        @usableFromInline let bucket: ByteBuffer
        @usableFromInline let key: ByteBuffer

        init(_ bucket: ByteBuffer, _ key: ByteBuffer) { (self.bucket, self.key) = (bucket, key) }

        @usableFromInline
        func isEqual(to other: Parts) -> Bool { self.key == other.key && self.bucket == other.bucket }
    }

    @usableFromInline let parts: Parts
    /// The bucket's bytes.
    @inlinable
    public var bucket: ByteBuffer { self.parts.bucket }
    /// The key's bytes.
    @inlinable
    public var key: ByteBuffer { self.parts.key }
    /// The object's position on the ring, derived from the bucket and key.
    public let token: Token

    /// Checks both lengths and computes the token.
    public init(bucket: ByteBuffer, key: ByteBuffer) throws(ObjectNameError) {
        guard (1...Self.bucketBytesMax).contains(bucket.readableBytes) else {
            throw .bucket(bytes: bucket.readableBytes, bytesMax: Self.bucketBytesMax)
        }
        guard (1...Self.keyBytesMax).contains(key.readableBytes) else {
            throw .key(bytes: key.readableBytes, bytesMax: Self.keyBytesMax)
        }
        self.init(Parts(bucket, key), token: Token(bucket: bucket, key: key))
    }

    private init(_ parts: Parts, token: Token) {
        self.parts = parts
        self.token = token
    }

    /// Whether the object is in an `OrderedBucket`.
    public var isOrdered: Bool { OrderedBucket.isName(self.parts.bucket) }

    /// The name with the token that it had before there were ordered buckets. Only migrations and the reader of backups
    /// may use it.
    public var withEarlierToken: ObjectName {
        ObjectName(self.parts, token: Token(rawValue: StableHash.xxh3(self.key, seed: StableHash.xxh3(self.bucket))))
    }

    /// The inverse of `withEarlierToken`.
    public var current: ObjectName {
        self.isOrdered ? ObjectName(self.parts, token: Token(bucket: self.bucket, key: self.key)) : self
    }

    /// Used in test and simulator reports.
    public var debugDescription: String { "\([self.bucket, self.key].map { String(buffer: $0) })" }

    /// Equal names have equal tokens, so the token alone is hashed.
    public func hash(into hasher: inout Hasher) { hasher.combine(self.token) }

    // swift-format-ignore: NoLeadingUnderscores
    /// The hash function that `Dictionary` and `Set` call.
    @inlinable
    public func _rawHashValue(seed: Int) -> Int { tableHash(self.token.rawValue, seed: seed) }

    /// Equal bucket and equal key.
    @inlinable
    public static func == (a: Self, b: Self) -> Bool {
        a.token == b.token && (a.parts === b.parts || a.parts.isEqual(to: b.parts))
    }

    /// Storage order: by token, bucket length, bucket bytes and key bytes.
    ///
    /// This equals the bytewise order of storage keys, so a storage engine lists names in ascending order.
    public static func < (a: Self, b: Self) -> Bool {
        if a.token != b.token { return a.token < b.token }
        if a.bucket.readableBytes != b.bucket.readableBytes { return a.bucket.readableBytes < b.bucket.readableBytes }
        if a.bucket != b.bucket {
            return a.bucket.readableBytesView.lexicographicallyPrecedes(b.bucket.readableBytesView)
        }
        return a.key.readableBytesView.lexicographicallyPrecedes(b.key.readableBytesView)
    }

    /// Writes the bucket and the key, each with a length prefix. The decoder recomputes the token.
    public func encode(into buffer: inout ByteWriter) {
        buffer.writeCounted(self.bucket)
        buffer.writeCounted(self.key)
    }

    /// Reads what `encode` wrote.
    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        let bucket = try reader.readCounted(bytesMax: Self.bucketBytesMax)
        let seed = reader.xxh3(ofLast: bucket.readableBytes)
        let isOrdered = OrderedBucket.isName(reader.bytes(ofLast: bucket.readableBytes))
        let key = try reader.readCounted(bytesMax: Self.keyBytesMax)
        guard bucket.readableBytes > 0, key.readableBytes > 0 else { throw .invalid(field: "object name") }
        self.parts = Parts(bucket, key)
        let hash = reader.xxh3(ofLast: key.readableBytes, seed: seed)
        self.token = isOrdered ? OrderedBucket.token(of: key, in: bucket, keyHash: hash) : Token(rawValue: hash)
    }
}

extension [ObjectName] {
    /// The names in storage order, without duplicates.
    public var sortedDistinct: [ObjectName] {
        if self.indices.dropFirst().allSatisfy({ self[$0 - 1] < self[$0] }) { return self }
        var names = self.sorted()
        var count = 1
        for index in names.indices.dropFirst() where names[index] != names[count - 1] {
            names.swapAt(count, index)
            count += 1
        }
        if count < names.count { names.removeLast(names.count - count) }
        return names
    }
}
