package import GyreBase
package import GyreClient
package import NIOCore

/// The keys and buckets that a restore or an import could not write.
package struct LoadFailures: Sendable {
    /// The maximum length of `keys`.
    package static let keysMax = 100_000
    /// When this many keys have failed with a temporary error despite retries, the cluster itself is assumed to be
    /// failing.
    static let temporaryMax = 16

    /// A key that the cluster rejected.
    package struct Key: Sendable {
        package let name: ObjectName
        package let error: GyreError
    }

    /// A bucket that is read-only, or whose properties could not be set.
    package struct Bucket: Sendable {
        package let name: ByteBuffer
        package let error: GyreError
        /// How many of its keys failed for this reason; 0 if the failure concerns its properties.
        package var keyCount: UInt64
    }

    /// The keys that failed individually, rather than because of their bucket.
    package private(set) var keys: [Key] = []
    /// The buckets, in the order in which they failed.
    package private(set) var buckets: [Bucket] = []
    /// The total number of keys that failed, including those counted in `buckets` and those beyond `keysMax`.
    package private(set) var keyCount: UInt64 = 0
    private var temporaryCount = 0

    package init() {}

    /// Whether nothing has failed.
    package var isEmpty: Bool { self.keyCount == 0 && self.buckets.isEmpty }
    /// Whether running the command again may succeed without any other change.
    package var hasTemporary: Bool { self.temporaryCount > 0 }
    /// The number of keys that failed individually and did not fit into `keys`.
    package var unlistedCount: UInt64 {
        self.keyCount - UInt64(self.keys.count) - self.buckets.reduce(0) { $0 + $1.keyCount }
    }

    /// Records a key that failed.
    /// - Throws: `error`, if it shows that the remaining keys would fail as well.
    package mutating func add(key name: ObjectName, _ error: GyreError) throws(GyreError) {
        if error.isTemporary { self.temporaryCount += 1 }
        guard error.code != .noNodeReachable, error.code != .closed, self.temporaryCount < Self.temporaryMax else {
            throw error
        }
        self.keyCount += 1
        guard error.isReadOnly else {
            if self.keys.count < Self.keysMax { self.keys.append(Key(name: name.detached, error: error)) }
            return
        }
        if let index = self.buckets.firstIndex(where: { $0.name == name.bucket && $0.keyCount > 0 }) {
            self.buckets[index].keyCount += 1
        } else {
            self.buckets.append(Bucket(name: name.detached.bucket, error: error, keyCount: 1))
        }
    }

    /// Records a bucket whose properties could not be set.
    mutating func add(propertiesOf bucket: ByteBuffer, _ error: GyreError) {
        self.buckets.append(Bucket(name: bucket, error: error, keyCount: 0))
    }
}
