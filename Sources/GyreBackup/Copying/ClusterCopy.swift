import GyreBase
import GyreClient
import GyreMembership
import GyreMerkle
import GyreMessages
import GyreReports

/// Copies the keys of a cluster into the data files of a backup, from a consistent cut.
struct ClusterCopy: Sendable {
    private static let cutsMax = 3
    /// The maximum time to wait for a ring change to finish.
    private static let ringWaitMax = Duration.seconds(600)

    /// A backup whose data files are stored, but whose receipt and manifest are not written yet.
    struct Result: Sendable {
        var receipt: BackupReceipt
        var manifest: Manifest
        /// When the backup began, by the local clock.
        let began = ContinuousClock.now
        /// The reason why the backup may not be consistent, or nil if it is consistent.
        var caveat: String?
    }

    let client: GyreClient
    let destination: BackupDestination
    let clusterID: ClusterID?
    var base: Manifest
    let checkpointName: String
    let meter: any BackupMeter

    /// Copies the keys. `status` supplies the start time of the backup. If the copy fails because a data file is
    /// damaged, that file is dropped from the checkpoint.
    func run(_ status: ClusterStatus) async throws -> Result {
        var receipt = BackupReceipt(
            backup: BackupNames.backup(at: status.clock), cluster: status.reports[0].cluster, nodes: status.nodeNames,
            beganMilliseconds: status.clock)
        receipt.clusterID = self.clusterID?.description
        receipt.isRedisStrict = status.reports.contains(where: \.strictness.isRedisStrict)
        var result = Result(receipt: receipt, manifest: self.base)
        let writer = BackupWriter(
            self.destination, owner: receipt.owner, began: WallTime(milliseconds: status.clock), base: self.base,
            checkpointName: self.checkpointName)
        do {
            try await self.copyCut(to: writer, status, &result)
            try Compaction(writer: writer).run()
            try self.finish(writer, &result)
        } catch let error as BackupError {
            if let path = error.damagedFile { try writer.checkpoint(without: path) }
            throw error
        }
        return result
    }

    private func finish(_ writer: BackupWriter, _ result: inout Result) throws(BackupError) {
        result.manifest = try writer.finish()
        let summaries = writer.summaries.values
        result.receipt.format =
            summaries.contains(where: \.needsCurrentFormat)
            ? BackupReceipt.formatVersion : BackupReceipt.firstFormatWithManifest
        result.receipt.keys = summaries.reduce(0) { $0 + $1.keys }
        result.receipt.bytes = summaries.reduce(0) { $0 + $1.bytes }
        result.receipt.bytesWritten = writer.writtenBytes
        result.receipt.isConsistent = result.caveat == nil
        guard self.destination.store.isLocal, writer.writtenBytes > 0 else { return }
        // Read back only the new files, because those of the base were verified before the copy began.
        let firstNewFile = self.base.nextFile
        let indexes = IndexReader(self.destination, .shared(result.manifest))
        var records = RecordCursor(
            RecordScan(indexes) { _, object in object.place.map { $0.file >= firstNewFile } ?? false })
        while try records.next() != nil {}
    }

    private func pass(from source: CutSource, to writer: BackupWriter, _ status: ClusterStatus) -> BackupPass {
        var names: [NodeID: String] = [:]
        for member in status.members { names[member.node] = member.name }
        let salt = MerkleSalt(cluster: status.reports[0].cluster)
        return BackupPass(
            source: source, writer: writer, salt: salt, names: names, meter: self.meter,
            hasAdoptedCurrent: status.hasAdoptedCurrent)
    }

    // MARK: - The cut

    /// Copies the keys from a consistent cut. A node's view (its snapshot at the cut) is lost when its process ends. If
    /// lost views invalidate the cut, as in a rolling restart, the copy continues from a new cut.
    private func copyCut(to writer: BackupWriter, _ status: ClusterStatus, _ result: inout Result) async throws {
        for number in 1...Self.cutsMax {
            let cut = try await CutSource.take(self.client, self.meter)
            let absentAtFirst = Set(cut.absent)
            var mayRetry: Bool { number < Self.cutsMax && Set(cut.absent) != absentAtFirst }
            result.receipt.pauseMilliseconds = max(
                result.receipt.pauseMilliseconds ?? 0, (cut.pauseMicroseconds + 999) / 1_000)
            result.receipt.cutAttempts = (result.receipt.cutAttempts ?? 0) + UInt64(cut.attempts)
            let pass = self.pass(from: cut, to: writer, status)
            do {
                let outcome = try await self.run(pass, closing: cut)
                result.receipt.keysFetched += outcome.fetched
                result.receipt.silent = pass.names(of: outcome.silent.union(cut.absent))
                if cut.caveat == nil || !mayRetry {
                    result.caveat = try self.caveat(of: cut, pass, outcome)
                    return
                }
            } catch let error as GyreError {
                guard error.code == .unavailable, mayRetry else { throw error }
            }
            self.meter.say("nodes failed or restarted during the backup; continuing from a new cut")
        }
    }

    private func run(_ pass: BackupPass, closing cut: CutSource) async throws -> BackupPass.Outcome {
        do {
            guard cut.partitionCount == self.base.partitionCount else { throw BackupError.unexpectedResponse }
            let outcome = try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { await cut.keepAlive() }
                defer { group.cancelAll() }
                return try await pass.run()
            }
            await cut.close()
            return outcome
        } catch {
            await cut.close()
            throw error
        }
    }

    /// Returns the reasons why the copied data may not be consistent, or nil if it is proven to be consistent.
    private func caveat(of cut: CutSource, _ pass: BackupPass, _ outcome: BackupPass.Outcome) throws(BackupError)
        -> String?
    {
        var caveats = cut.caveat.map { [$0] } ?? []
        // `cut.caveat` covers only the nodes in `cut.absent`, so report any other nodes that failed to answer.
        let unknown = outcome.silent.subtracting(cut.absent)
        if !unknown.isEmpty {
            caveats.append("some partitions could not be read from \(pass.names(of: unknown).joined(separator: ", "))")
        }
        let lists = try LongLists(in: pass.writer, at: WallTime(milliseconds: cut.takenMilliseconds))
        let incomplete = lists.warnOfIncompleteLists(self.meter)
        if incomplete > 0 { caveats.append("segments of \(countText(incomplete, "long list")) are missing") }
        return caveats.isEmpty ? nil : caveats.joined(separator: "; ")
    }

    // MARK: - Waiting

    /// Returns the cluster status once no ring change is in progress.
    func calmStatus() async throws -> ClusterStatus {
        let start = ContinuousClock.now
        var hasSaidWaiting = false
        while true {
            let status = try await self.client.gatherStatus(timeout: .seconds(2))
            guard status.isRingChanging else { return status }
            guard ContinuousClock.now - start < Self.ringWaitMax else {
                throw BackupError("timed out waiting for a ring change to finish; try again later")
            }
            if !hasSaidWaiting { self.meter.say("waiting for the ring change to finish") }
            hasSaidWaiting = true
            try await Task.sleep(for: .milliseconds(500))
        }
    }
}
