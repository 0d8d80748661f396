import GyreBase
import GyreStorage
import NIOCore

/// The part of the `RecordCache` that remembers the names for which a recent lookup in LevelDB found no record.
///
/// These names have their own `RecordSlab`, so a scan of missing keys evicts no record. Within that slab, a name that
/// is looked up repeatedly outlives those that are looked up once.
struct AbsentKeys: ~Copyable {
    /// A record cache below this size does not remember absent keys.
    private static let cacheBytesMin = 128 << 10
    /// Room for about 40,000 short names. Every write searches this slab, so its table should stay small.
    private static let bytesMax = 4 << 20

    private var slab: RecordSlab
    private let placeholder = ObjectRecord(
        body: ByteBuffer(), digest: RecordDigest(rawValue: 0), versionCount: 0, hasExpiry: false)

    /// How much of a record cache of `cacheBytes` is used for absent keys.
    static func share(ofCacheBytes cacheBytes: Int) -> Int {
        cacheBytes < Self.cacheBytesMin ? 0 : min(cacheBytes / 32, Self.bytesMax)
    }

    init(bytesMax: Int) { self.slab = RecordSlab(bytesMax: bytesMax) }

    /// Whether `name` is known to be absent. The lookup protects it from the next eviction.
    mutating func contains(_ name: ObjectName) -> Bool {
        guard self.slab.count > 0 else { return false }
        return self.slab.committedDigest(name) != nil
    }

    /// Remembers `name`, unless it is too long for the slab.
    mutating func insert(_ name: ObjectName) {
        _ = self.slab.keep(name, self.placeholder, isCommitted: true)
    }

    mutating func remove(_ name: ObjectName) {
        if self.slab.count > 0 { self.slab.forget(name) }
    }
}
