import GyreBase
import NIOCore

/// Assigns each bucket to a numbered set, under which `BucketLeaves` counts its keys. A bucket gets a dedicated set
/// while any is free, and otherwise a shared one. Clients can therefore use any number of buckets.
struct BucketSets: Sendable {
    // These constants are part of the format of the `bucketLeaves` document.
    /// The set that absorbs other sets when a partition has too many counts.
    static let crowd = 0
    /// The dedicated sets, which have one bucket each.
    static let own = 1..<1_024
    /// The shared sets. A bucket without a dedicated set is assigned to one by the hash of its name.
    static let shared = 1_024..<4_096
    private static let seed: UInt64 = 0x4759_5245_4C45_4146

    private var numbers: [ByteBuffer: Int] = [:]
    /// For each dedicated set, the bucket that it belongs to.
    private(set) var names = [ByteBuffer?](repeating: nil, count: Self.own.upperBound)
    private var free = Array(Self.own.reversed())
    /// For each set, the number of leaves in which it has keys.
    private(set) var sizes = [Int](repeating: 0, count: Self.shared.upperBound)
    /// For each set, whether some of its keys may be counted in the set `crowd`.
    private(set) var isCrowded = [Bool](repeating: false, count: Self.shared.upperBound)

    /// The set under which the keys of `bucket` are counted. The bucket need not have any keys.
    func set(of bucket: ByteBuffer) -> Int { self.numbers[bucket] ?? Self.sharedSet(of: bucket) }

    /// Returns the set for a new key of `bucket`, and assigns a dedicated set if possible.
    mutating func setToGrow(_ bucket: ByteBuffer) -> Int {
        if let number = self.numbers[bucket] { return number }
        let shared = Self.sharedSet(of: bucket)
        // While the shared set has keys, some may belong to this bucket, so the bucket must stay in it.
        guard self.sizes[shared] == 0, !self.isCrowded[shared], let number = self.free.popLast() else { return shared }
        self.give(number, to: bucket)
        return number
    }

    /// Records that `set` has keys in one more leaf.
    mutating func grow(_ set: Int) { self.sizes[set] += 1 }

    /// Records that `set` has keys in one leaf fewer. A dedicated set that becomes empty is freed for another bucket.
    mutating func shrink(_ set: Int) {
        self.sizes[set] -= 1
        self.releaseIfUnused(set)
    }

    /// Records that keys of `set` have moved to the set `crowd`.
    mutating func noteCrowded(_ set: Int) { self.isCrowded[set] = true }

    /// Assigns a dedicated set to `bucket` while a document is loaded. Returns false if the set is not free or the
    /// bucket already has one.
    mutating func restore(_ set: Int, to bucket: ByteBuffer) -> Bool {
        guard Self.own.contains(set), self.names[set] == nil, self.numbers[bucket] == nil else { return false }
        self.free.removeAll { $0 == set }
        self.give(set, to: bucket)
        return true
    }

    /// Frees the dedicated sets that have no keys.
    mutating func releaseUnused() { for set in Self.own { self.releaseIfUnused(set) } }

    private mutating func give(_ set: Int, to bucket: ByteBuffer) {
        // Copy the name, because a slice would retain the whole message that contained it.
        let name = ByteBuffer(bytes: bucket.readableBytesView)
        self.numbers[name] = set
        self.names[set] = name
    }

    private mutating func releaseIfUnused(_ set: Int) {
        guard self.sizes[set] == 0, !self.isCrowded[set], Self.own.contains(set), let name = self.names[set] else {
            return
        }
        self.numbers[name] = nil
        self.names[set] = nil
        self.free.append(set)
    }

    private static func sharedSet(of bucket: ByteBuffer) -> Int {
        let hash = StableHash.xxh3(bucket, seed: self.seed)
        return self.shared.lowerBound + Int(hash % UInt64(self.shared.count))
    }
}
