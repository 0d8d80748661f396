import GyreBase
package import GyreClient
import GyreMessages
import NIOCore

/// What is wanted of a restore.
package struct RestoreOptions: Sendable {
    /// The name of the backup; nil for the newest.
    package var backup: String?
    /// Only keys of this bucket.
    package var bucket: String?
    /// Also replace what was written after the backup began.
    package var replacesNewer = false
    /// Compare and count, but change nothing.
    package var isDry = false

    /// The newest backup, all of it.
    package init() {}

    func wants(_ bucket: ByteBuffer) -> Bool {
        self.bucket.map { bucket.readableBytesView.elementsEqual($0.utf8) } ?? true
    }
}

/// What a restore did, key by key. Pure value.
package struct RestoreCounts: Hashable, Sendable {
    /// Keys of the backup that were written.
    package var written: UInt64 = 0
    /// Those that were there already.
    package var same: UInt64 = 0
    /// Those that were written after the backup began, and stay.
    package var newer: UInt64 = 0
    /// Those whose time to live has ended.
    package var expired: UInt64 = 0
    /// Keys that an earlier restore had brought and that the backup no longer has.
    package var removed: UInt64 = 0

    /// Nothing yet.
    package init() {}

    /// Keys of the backup.
    package var all: UInt64 { self.written + self.same + self.newer + self.expired }

    enum Outcome { case written, same, newer, expired }

    mutating func add(_ outcome: Outcome) {
        switch outcome {
        case .written: self.written += 1
        case .same: self.same += 1
        case .newer: self.newer += 1
        case .expired: self.expired += 1
        }
    }
}

/// Puts the keys of a backup into a cluster, of any size and under any name.
///
/// Each key is read, and written as a client would if it is not as in the backup, with its old date. So it may be done twice, goes on where
/// it was interrupted, and takes nothing along that belongs to the nodes of the old cluster.
package struct Restore: Sendable {
    private let client: GyreClient
    private let directory: BackupDirectory
    private let options: RestoreOptions
    private let meter: any BackupMeter

    /// Joins the parts.
    package init(
        _ client: GyreClient, _ directory: BackupDirectory, _ options: RestoreOptions, _ meter: any BackupMeter
    ) {
        self.client = client
        self.directory = directory
        self.options = options
        self.meter = meter
    }

    /// Restores, and says from which backup and what came of it.
    package func run() async throws -> (BackupReceipt, RestoreCounts) {
        let backup = try self.directory.chosen(self.options.backup)
        let (receipt, indexes, buckets) = try self.checked(backup)
        guard let source = receipt.nodes.compactMap({ NodeID(hexadecimal: $0) }).min() else {
            throw BackupError("the receipt of \(backup) is damaged: it names no node")
        }
        let status = try await self.client.gatherStatus()
        try status.requireBackups()
        if self.options.backup == nil { try self.requireMeant(backup, receipt, for: status) }
        let clockAhead = Int64(clamping: status.clock) - Int64(clamping: wallMilliseconds())
        try await self.setBuckets(buckets)
        let requests = RestoreRequests(self.client)
        var counts = RestoreCounts()
        var progress = BackupProgress(planned: indexes.count)
        for name in indexes {
            try await PartitionRestore(
                requests: requests, directory: self.directory, options: self.options, receipt: receipt, source: source,
                clockAhead: clockAhead, buckets: buckets, index: try self.directory.index(name)
            ).run(&counts)
            progress.done += 1
            progress.keys = counts.all
            self.meter.show(progress)
        }
        return (receipt, counts)
    }

    private func checked(_ backup: String) throws(BackupError) -> (BackupReceipt, [String], [BucketRecord]) {
        self.meter.say("checks the files of \(backup)")
        do throws(BackupError) {
            let receipt = try self.directory.receipt(of: backup)
            let (indexes, buckets) = try self.directory.checked(backup, receipt)
            return (receipt, indexes, buckets)
        } catch {
            throw BackupError(
                "\(error); nothing was restored. 'gyre backup --list \(self.directory.path)' shows the other backups, "
                    + "and --backup NAME takes one")
        }
    }

    /// Refuses to guess between the newest backup, which is of another cluster, and those that this cluster has in the same directory.
    private func requireMeant(_ newest: String, _ receipt: BackupReceipt, for status: ClusterStatus) throws(BackupError)
    {
        let (cluster, nodes) = (status.reports[0].cluster, status.nodeNames)
        guard !receipt.isOf(cluster: cluster, nodes: nodes) else { return }
        let own = try self.directory.backups().last { backup in
            (try? self.directory.receipt(of: backup))?.isOf(cluster: cluster, nodes: nodes) ?? false
        }
        guard let own else { return }
        throw BackupError(
            "the newest backup is of another cluster; nothing was restored. '--backup \(own)' takes the newest of this "
                + "cluster, '--backup \(newest)' the other")
    }

    private func setBuckets(_ records: [BucketRecord]) async throws {
        guard case .buckets(let report) = try await self.client.call(.admin(.bucketList)) else {
            throw BackupError.nonsense
        }
        for record in records where self.options.wants(record.name.bytes) && !self.options.isDry {
            let properties = record.properties
            guard
                report.buckets.first(where: { $0.name == record.name })?.properties ?? BucketProperties() != properties
            else { continue }
            let changes: [BucketChange] = [
                .reads(properties.reads), .writes(properties.writes), .primaryReads(properties.primaryReads),
                .primaryWrites(properties.primaryWrites), .siblings(properties.siblings),
                .timeToLive(properties.timeToLiveMilliseconds), .sloppy(properties.sloppy),
            ]
            do throws(GyreError) {
                _ = try await self.client.call(.admin(.bucketSet(record.name, changes)))
            } catch {
                // A quorum that this cluster is too small for.
                guard error.code == .badRequest else { throw error }
                self.meter.warn("bucket \(String(buffer: record.name.bytes)) keeps its properties: \(error.message)")
            }
        }
    }
}
