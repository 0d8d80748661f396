import CoreMetrics
import GyreBase
import GyreMessages
import GyreNode
import NIOCore

/// Gauges for the keys and bytes of the largest buckets. Clients choose bucket names, so the number of series is
/// limited. Confined to its shell.
struct BucketGauges {
    /// The maximum number of buckets with their own series. The others are summed under the empty name.
    static let countMax = 100

    let nearLimit = Gauge(label: "gyre_collections_near_limit")
    /// When the gauges are next updated.
    var dueAt = Instant.start
    private let uncounted = Gauge(label: "gyre_partitions_uncounted")
    private var gauges: [[UInt8]: (keys: Gauge, bytes: Gauge)] = [:]

    mutating func set(_ found: NodeUsage) {
        self.uncounted.record(found.uncounted)
        // Always export the series with the empty name, so that a query that sums all buckets always has a result.
        var sums: [[UInt8]: Usage] = [[]: Usage()]
        for (name, usage) in found.largest(Self.countMax) {
            sums[Array(BucketScope.text(of: name).utf8), default: Usage()].add(usage)
        }
        let notesBucket = Array(RestoreNoteKeys.bucket.utf8)
        sums[sums[notesBucket] == nil ? [] : notesBucket]?.keys -= found.restoreNotes
        // Report nothing while partitions are uncounted, because a partial count would look like data loss.
        if found.uncounted > 0 { sums = [:] }
        for (name, gauge) in self.gauges where sums[name] == nil {
            gauge.keys.destroy()
            gauge.bytes.destroy()
            self.gauges[name] = nil
        }
        for (name, usage) in sums {
            let label = [("bucket", String(decoding: name, as: UTF8.self))]
            let gauge =
                self.gauges[name] ?? (
                    Gauge(label: "gyre_bucket_keys", dimensions: label),
                    Gauge(label: "gyre_bucket_bytes", dimensions: label)
                )
            self.gauges[name] = gauge
            gauge.keys.record(usage.keys)
            gauge.bytes.record(usage.bytes)
        }
    }
}
