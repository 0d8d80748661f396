package import GyreBase
import GyreCausality
import GyreClient
import GyreData
import GyreReports
package import NIOCore

/// What a restore did. Pure value.
package struct RestoreReport: Sendable {
    /// The most keys in `newerKeys`.
    package static let newerKeysMax = 100_000

    /// The backup.
    package let receipt: BackupReceipt
    /// Keys of the backup that were written.
    package var written: UInt64 = 0
    /// Those that were there already.
    package var same: UInt64 = 0
    /// Those that the cluster has newer, and that stay.
    package var newer: UInt64 = 0
    /// Those whose time to live has ended.
    package var expired: UInt64 = 0
    /// Keys that an earlier restore had brought and that the backup no longer has.
    package var removed: UInt64 = 0
    /// The newer keys; at the end those come first of which the cluster lacks most.
    package var newerKeys: [NewerKey] = []
    /// Buckets that were given the backup's properties.
    package var setBuckets: [ByteBuffer] = []
    /// Buckets whose properties somebody has set otherwise, and that keep them.
    package var newerBuckets: [ByteBuffer] = []
    /// What could not be restored.
    package var failures = LoadFailures()
    /// Nil where only some keys were asked for.
    package var users: UserOutcome?

    /// Keys of the backup, and those that could not be removed.
    package var all: UInt64 { self.written + self.same + self.newer + self.expired + self.failures.keyCount }

    enum Outcome {
        case written, same, expired
        case newer(NewerKey)
        case failed(ObjectName, GyreError)
    }

    /// - Throws: the error of a key that failed, if the restore cannot continue after it.
    mutating func add(_ outcome: Outcome) throws(GyreError) {
        switch outcome {
        case .written: self.written += 1
        case .same: self.same += 1
        case .expired: self.expired += 1
        case .failed(let name, let error): try self.failures.add(key: name, error)
        case .newer(let key):
            self.newer += 1
            if self.newerKeys.count < Self.newerKeysMax { self.newerKeys.append(key) }
        }
    }
}

/// A key that a restore has left alone, with both of its values in a few words. Pure value.
package struct NewerKey: Sendable {
    /// The key in the cluster.
    package let name: ObjectName
    /// Such as `5000`, `list of 3000` or `12 bytes, TTL`.
    package let inBackup: String
    /// See `inBackup`.
    package let inCluster: String
    /// By how much the number, the members or the bytes are more in the backup.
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
    /// The same name in memory of its own. A name that is a slice of an index keeps the whole index in memory.
    var detached: ObjectName {
        let bucket = ByteBuffer(bytes: self.bucket.readableBytesView)
        return (try? ObjectName(bucket: bucket, key: ByteBuffer(bytes: self.key.readableBytesView))) ?? self
    }
}
