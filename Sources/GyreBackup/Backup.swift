import Glibc
import GyreBase
package import GyreClient
import GyreInquiries
import GyreMembership
import GyreMerkle
import GyreMessages
import GyreRing
import NIOCore

/// How far a backup or a restore has come.
package struct BackupProgress: Sendable {
    /// Partitions done, of how many.
    package var done = 0
    /// See `done`.
    package var planned = 0
    /// Keys in them.
    package var keys: UInt64 = 0
}

/// Whoever watches a backup or a restore.
package protocol BackupMeter: Sendable {
    /// What is being done or waited for.
    func say(_ text: String)
    /// What the operator must know, however the output is read.
    func warn(_ text: String)
    /// How far it is.
    func show(_ progress: BackupProgress)
}

/// Copies all keys of a running cluster into a directory, or what has changed since the last time.
///
/// Each partition is compared with its owners (`PartitionCopy`). One that is done stays done: a backup that was interrupted goes on from
/// there, because the next one finds its files. When the ring has changed meanwhile, owners may have removed what others took over, so all
/// partitions are looked at once more; what has not changed costs next to nothing.
package struct Backup: Sendable {
    private static let partitionsAtOnce = 4
    private static let passesMax = 10
    /// How long a change of the ring, or hints for nodes that are up, are waited for.
    private static let calmMax = Duration.seconds(600)
    private static let hintsMax = Duration.seconds(30)
    /// How often the name of a backup may be taken, a quarter of a second apart.
    private static let namesMax = 40

    let client: GyreClient
    let directory: BackupDirectory
    let meter: any BackupMeter

    /// Joins the parts.
    package init(_ client: GyreClient, _ directory: BackupDirectory, _ meter: any BackupMeter) {
        self.client = client
        self.directory = directory
        self.meter = meter
    }

    /// Makes a backup, and afterwards removes older ones of this cluster as `Rotation` says.
    package func run(keep: Int?, wantsUsers: Bool) async throws -> BackupReceipt {
        if let (outer, name) = self.directory.enclosing {
            throw GyreError(
                .badRequest,
                "\(name) is the subdirectory of an existing backup, so a new backup cannot be written there",
                try: "gyre backup \(outer.path)")
        }
        let lock = try self.directory.lock()
        defer { withExtendedLifetime(lock) {} }
        for name in try BackupDirectory.names(in: self.directory.files) where BackupNames.isUnfinished(name) {
            unlink(self.directory.file(name))
        }
        var status = try await self.statusOfFreeSecond()
        try status.requireBackups()
        var receipt = BackupReceipt(
            backup: BackupNames.backup(at: status.clock), cluster: status.reports[0].cluster, nodes: status.nodeNames,
            beganMilliseconds: status.clock)
        let finished = try await self.passes(&status, &receipt)
        var buckets = ByteWriter()
        try BucketRecord.encode(try await self.client.bucketRecords(), into: &buckets)
        let access = wantsUsers ? try await UserBackup(of: self.client, self.meter) : nil
        receipt.auth = access?.mode.text
        receipt.users = access?.users.map { UInt64($0.count { !$0.rights.isRemoved }) }
        if status.allRead(.merging) { receipt.format = status.allRead(.streams) ? 3 : 2 }
        if finished.contains(where: \.hasSegments) { receipt.format = 4 }
        if finished.contains(where: { $0.recordFormat >= .ballots }) { receipt.format = 5 }
        if finished.contains(where: { $0.recordFormat >= .largeValues }) { receipt.format = 6 }
        receipt.silent = Set(finished.flatMap(\.silent)).sorted().map { node in
            status.members.first { $0.node == node }?.name ?? "\(node)"
        }
        for partition in finished {
            receipt.keys += partition.keys
            receipt.bytes += partition.bytes
        }
        receipt.endedMilliseconds = status.clock
        let files = Set(finished.flatMap { $0.files + [$0.index] }).sorted()
        let users = try access?.users.map { try UsersFile.encoded($0) }
        try self.directory.finish(&receipt, buckets: buckets.finish(), users: users, files: files)
        if status.members.contains(where: { $0.format >= .inquiries }) { await self.announce(receipt) }
        try self.rotate(after: receipt, keep: keep)
        return receipt
    }

    /// Tells the nodes that a backup has ended, for whoever asks them when the last one did.
    private func announce(_ receipt: BackupReceipt) async {
        let ended = BackupEnded(
            path: self.directory.absolutePath, keys: receipt.keys, bytes: receipt.bytes,
            milliseconds: receipt.endedMilliseconds - min(receipt.endedMilliseconds, receipt.beganMilliseconds))
        do throws(GyreError) { _ = try await self.client.answers(to: ended, timeout: .seconds(2)) } catch {
            self.meter.warn("the backup is complete, but could not be recorded for 'gyre jobs': \(error.message)")
        }
    }

    private func rotate(after receipt: BackupReceipt, keep: Int?) throws(BackupError) {
        let rotation: Rotation
        do throws(BackupError) {
            rotation = try Rotation(self.directory, after: receipt, keep: keep)
        } catch {
            let text =
                "backup \(receipt.backup) is complete, but no old backups or files were removed: \(error). Make "
                + "that path readable, or move the affected backup out of \(self.directory.path)."
            // Who has not asked for a removal has all that was asked for.
            guard keep == nil else { throw BackupError(text) }
            return self.meter.warn(text)
        }
        for remark in rotation.remarks { self.meter.warn(remark) }
        do throws(BackupError) {
            try rotation.carryOut()
        } catch {
            throw BackupError(
                "backup \(receipt.backup) is complete, but removing old backups failed partway: \(error)")
        }
    }

    /// A calm status, of a second after which nothing in the directory is named.
    private func statusOfFreeSecond() async throws -> ClusterStatus {
        for _ in 0..<Self.namesMax {
            let status = try await self.calmStatus()
            let name = BackupNames.backup(at: status.clock)
            if !(try BackupDirectory.names(in: self.directory.path)).contains(name) { return status }
            try await Task.sleep(for: .milliseconds(250))
        }
        throw BackupError("a backup with the current timestamp already exists; check the clocks of the nodes")
    }

    /// The cluster at a moment when its ring does not change and no node that is up waits for writes that it missed.
    private func calmStatus() async throws -> ClusterStatus {
        let start = ContinuousClock.now
        var last = ""
        while true {
            let status = try await self.client.gatherStatus(timeout: .seconds(2))
            let waited = ContinuousClock.now - start
            let up = Set(status.reports.map(\.me))
            let hints = status.reports.flatMap(\.hints).filter { $0.count > 0 && up.contains($0.target) }
            let reason: String
            if status.isRingChanging {
                guard waited < Self.calmMax else {
                    throw BackupError("timed out waiting for a ring change to finish; try again later")
                }
                reason = "waiting for the ring change to finish"
            } else if !hints.isEmpty, waited < Self.hintsMax {
                reason = "waiting for hinted handoff to deliver missed writes"
            } else {
                if !hints.isEmpty {
                    self.meter.warn(
                        "continuing although hinted handoff has not finished; the backup may miss "
                            + "writes that only fallback nodes have"
                    )
                }
                return status
            }
            if reason != last { self.meter.say(reason) }
            last = reason
            try await Task.sleep(for: .milliseconds(500))
        }
    }

    private func passes(_ status: inout ClusterStatus, _ receipt: inout BackupReceipt) async throws
        -> [FinishedPartition]
    {
        var changed: Set<Token> = []
        for _ in 0..<Self.passesMax {
            let shape = try MerkleShape(partitionCount: Int(status.reports[0].partitionCount))
            var finished = try await self.pass(status.reports[0], shape, receipt)
            try await self.completeLists(&finished, shape, receipt)
            receipt.keysFetched += finished.reduce(0) { $0 + $1.fetched }
            receipt.bytesWritten += finished.reduce(0) { $0 + $1.written }
            for partition in finished { changed.formUnion(partition.changed) }
            let later = try await self.lookAgain(at: finished, shape, receipt)
            let before = Set(status.reports.map(\.ringHash))
            status = try await self.calmStatus()
            // Only then does the second look count: a former owner lacks what it has handed over.
            if before.union(status.reports.map(\.ringHash)).count == 1 {
                receipt.keysChanged = later.map { UInt64($0.union(changed).count) }
                return finished
            }
            self.meter.say("the ring changed during the backup; checking the partitions that moved")
        }
        throw BackupError("the ring kept changing during the backup; try again later")
    }

    /// Brings every partition up to date.
    private func pass(_ report: StatusReport, _ shape: MerkleShape, _ receipt: BackupReceipt) async throws
        -> [FinishedPartition]
    {
        let view = ClusterView()
        view.learn(report)
        guard let ring = view.ring else { throw BackupError("the cluster has not formed yet; check 'gyre status'") }
        let newest = try self.directory.newestIndexes()
        var progress = BackupProgress(planned: shape.partitionCount)
        var finished: [FinishedPartition] = []
        let owners = (0..<shape.partitionCount).map { Array(ring.owners(of: PartitionID(index: $0))) }
        try await sideBySide(Array(owners.indices), atOnce: Self.partitionsAtOnce) { partition in
            try await self.copy(partition, owners[partition], shape, receipt, earlier: newest[partition], in: report)
        } done: { one in
            finished.append(one)
            progress.done += 1
            progress.keys += one.keys
            self.meter.show(progress)
        }
        return finished
    }

    /// The objects that have changed since they were copied; nil when no owner of some partition answers any more.
    private func lookAgain(
        at finished: [FinishedPartition], _ shape: MerkleShape, _ receipt: BackupReceipt
    ) async throws -> Set<Token>? {
        var changed: Set<Token>? = []
        try await sideBySide(finished, atOnce: Self.partitionsAtOnce) { one -> Set<Token>? in
            for owner in one.witness.owners {
                let copy = PartitionCopy(one.partition, self.client, shape, self.directory, of: receipt)
                do { return try await copy.changes(since: one, at: owner) } catch is GyreError {
                    continue
                }
            }
            return nil
        } done: { found in
            if let found { changed?.formUnion(found) } else { changed = nil }
        }
        return changed
    }

    private func copy(
        _ partition: Int, _ owners: [NodeID], _ shape: MerkleShape, _ receipt: BackupReceipt, earlier: String?,
        in report: StatusReport
    ) async throws -> FinishedPartition {
        let copy = PartitionCopy(partition, self.client, shape, self.directory, of: receipt)
        var lists = LongLists()
        func note(_ name: ObjectName, _ record: ByteBuffer) {
            lists.note(name, record, at: WallTime(milliseconds: receipt.beganMilliseconds))
        }
        let earlier = earlier.flatMap { self.begin(copy, with: $0, note) ? $0 : nil }
        var silent: [NodeID] = []
        var trouble: GyreError?
        // Not all begin with the same one.
        let turn = owners.isEmpty ? 0 : partition % owners.count
        for owner in owners[turn...] + owners[..<turn] {
            do {
                try await copy.take(from: owner)
            } catch let error as GyreError {
                silent.append(owner)
                trouble = error
            }
        }
        guard silent.count * 2 < owners.count else {
            guard let trouble else { throw GyreError(.unavailable, "partition \(partition) has no owners") }
            guard trouble.code == .noNodeReachable else { throw trouble }
            let names = report.members.map(\.record).filter { silent.contains($0.node) }.map(\.name).sorted()
            throw GyreError.membersUnreachable(
                "a backup needs more than half of the owners of every partition, but could not read from "
                    + "\(names.joined(separator: ", ")): \(trouble.message)")
        }
        var finished = try copy.finish(earlier: earlier)
        finished.silent = silent
        if finished.index != earlier {
            lists = LongLists()
            _ = try self.directory.wholeIndex(finished.index, note)
        }
        finished.lists = lists
        return finished
    }

    /// Lets `copy` begin with what is sound of an earlier index; true when that is all of it. Damage is no reason not to make a backup.
    private func begin(_ copy: PartitionCopy, with earlier: String, _ onRecord: (ObjectName, ByteBuffer) -> Void)
        -> Bool
    {
        func warn(_ fault: BackupError) {
            self.meter.warn(
                "\(fault). Its keys are being copied again. Older backups that need this file cannot be restored.")
        }
        do throws(BackupError) {
            let index = try self.directory.index(earlier)
            let faults = self.directory.faults(of: index, onRecord)
            for (_, fault) in faults.sorted(by: { $0.key < $1.key }) { warn(fault) }
            return copy.begin(with: index, without: Set(faults.keys)) && faults.isEmpty
        } catch {
            warn(error)
            return false
        }
    }
}
