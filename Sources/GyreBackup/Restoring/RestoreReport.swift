package import GyreBase
import GyreCausality
import GyreClient
import GyreExecutor
import GyreReports
package import NIOCore
import Synchronization

/// The results of a restore.
package struct RestoreReport: Sendable {
    /// The maximum length of `newerKeys`.
    package static let newerKeysMax = 100_000

    /// The receipt of the restored backup.
    package let receipt: BackupReceipt
    /// The number of keys that were written.
    package var written: UInt64 = 0
    /// The number of keys that already matched the backup.
    package var same: UInt64 = 0
    /// The number of keys that were left unchanged because the cluster has a newer value.
    package var newer: UInt64 = 0
    /// The number of keys that were skipped because they have expired.
    package var expired: UInt64 = 0
    /// The number of keys that were deleted because an earlier restore wrote them and this backup lacks them.
    package var removed: UInt64 = 0
    /// The number of keys that would have been deleted if the backup were consistent.
    package var spared: UInt64 = 0
    /// The keys counted in `newer`. The final list is sorted by `NewerKey.shortfall`, largest first.
    package var newerKeys: [NewerKey] = []
    /// Buckets that were given the backup's properties.
    package var setBuckets: [ByteBuffer] = []
    /// Buckets that kept their properties, because these were set differently in the cluster.
    package var newerBuckets: [ByteBuffer] = []
    /// The keys and buckets that could not be restored.
    package var failures = LoadFailures()
    /// The outcome for users, or nil if only some keys were restored.
    package var users: UserOutcome?
    /// The cluster's setting `strict-redis`, or nil if only some keys were restored.
    package var isRedisStrict: Bool?

    /// The number of keys of the backup that were processed, plus the keys that could not be removed.
    package var all: UInt64 { self.written + self.same + self.newer + self.expired + self.failures.keyCount }
    /// Whether more keys were deleted than the backup has.
    package var isMassDeletion: Bool { self.removed > self.all }

    enum Outcome {
        case written, same, expired, removed, spared
        case newer(NewerKey)
        case failed(ObjectName, GyreError)
    }

    /// Counts the outcome of one key. Throws that key's error if the restore cannot continue after it.
    mutating func add(_ outcome: Outcome) throws(GyreError) {
        switch outcome {
        case .written: self.written += 1
        case .same: self.same += 1
        case .expired: self.expired += 1
        case .removed: self.removed += 1
        case .spared: self.spared += 1
        case .failed(let name, let error): try self.failures.add(key: name, error)
        case .newer(let key):
            self.newer += 1
            if self.newerKeys.count < Self.newerKeysMax { self.newerKeys.append(key) }
        }
    }
}

/// The report to which concurrently restored partitions add their results.
final class SharedReport: Sendable {
    private let report: Mutex<RestoreReport>

    init(_ report: RestoreReport) { self.report = Mutex(report) }

    var value: RestoreReport { self.report.withLock { $0 } }

    /// See `RestoreReport.add`.
    func add(_ outcome: RestoreReport.Outcome) throws { try self.report.withLock { try $0.add(outcome) } }
}

/// A key that a restore left unchanged because it is newer in the cluster, with a summary of both values.
package struct NewerKey: Sendable {
    /// The key in the cluster.
    package let name: ObjectName
    /// A summary of the value in the backup, such as `5000`, `list of 3000` or `12 bytes, TTL`.
    package let inBackup: String
    /// A summary of the value in the cluster, in the same form as `inBackup`.
    package let inCluster: String
    /// How much larger the value is in the backup, measured by its numeric value, member count or size in bytes.
    let shortfall: Double

    init(_ name: ObjectName, kept: [Version], found: [Version], at now: WallTime) {
        self.name = name.detached
        let (backup, cluster) = (Self.outline(of: kept, at: now), Self.outline(of: found, at: now))
        (self.inBackup, self.inCluster, self.shortfall) = (backup.text, cluster.text, backup.size - cluster.size)
    }

    private static func outline(of versions: [Version], at now: WallTime) -> (text: String, size: Double) {
        guard versions.count == 1 else { return ("\(versions.count) siblings", Double(versions.count)) }
        let version = versions[0]
        let end = version.expiry == nil ? "" : ", TTL"
        if let members = Collection(version) {
            let count = members.shownCount(at: now.milliseconds)
            return ("\(members.kind == .sorted ? "sorted set" : "\(members.kind)") of \(count)\(end)", Double(count))
        }
        if let number = Counter.number(version.value) { return ("\(number)\(end)", Double(number)) }
        return ("\(countText(version.value.readableBytes, "byte"))\(end)", Double(version.value.readableBytes))
    }
}

extension ObjectName {
    /// A copy of the name in its own buffers. A name that is a slice of an index keeps the whole index in memory.
    var detached: ObjectName {
        let bucket = ByteBuffer(bytes: self.bucket.readableBytesView)
        return (try? ObjectName(bucket: bucket, key: ByteBuffer(bytes: self.key.readableBytesView))) ?? self
    }
}
