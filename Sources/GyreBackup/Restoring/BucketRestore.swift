import GyreBase
import GyreClient
import GyreMessages
import NIOCore

/// Restores the bucket properties of a backup, except where they have been set differently in the cluster.
///
/// Properties have no timestamp. They are therefore replaced only if they were never set, if a `RestoreNote` proves
/// that a restore set them, or if `replacesNewer` is set.
struct BucketRestore {
    private static let listingTimeout = Duration.seconds(30)

    let job: RestoreJob

    func run(_ report: inout RestoreReport) async throws {
        let existing = try await self.job.requests.bucketRecords()
        let differing = self.job.backup.buckets.filter { record in
            self.job.options.selection.has(bucket: record.name.bytes)
                && existing.first { $0.name == record.name }?.properties ?? BucketProperties() != record.properties
        }
        guard !differing.isEmpty else { return }
        let pages = try await NotePages(self.job.requests, partition: RestoreNote.partitionOfBuckets)
        var notes = pages.notes
        var chosen: [BucketRecord] = []
        for record in differing {
            let name = try ObjectName(bucket: record.name.bytes, key: ByteBuffer(staticString: "properties"))
            let found = existing.first { $0.name == record.name }
            let counter = found?.version.counter ?? 0
            let fingerprint = found.map { RestoreNote.fingerprint(of: $0.properties, counter: counter) }
            notes = notes.filter { $0.name != name || $0.fingerprint == fingerprint }
            let isRestored = notes.contains { $0.name == name && self.job.rule.follows($0) }
            guard found == nil || isRestored || self.job.options.replacesNewer else {
                report.newerBuckets.append(record.name.bytes)
                continue
            }
            chosen.append(record)
            notes.insert(self.job.note(name, RestoreNote.fingerprint(of: record.properties, counter: counter &+ 1)))
        }
        if !self.job.options.isDry { try await pages.write(notes) }
        for record in chosen {
            do {
                if !self.job.options.replacesNewer, !existing.contains(where: { $0.name == record.name }) {
                    try await self.checkConflictMode(of: record)
                }
                if !self.job.options.isDry { try await self.job.requests.set(record.properties, of: record.name) }
                report.setBuckets.append(record.name.bytes)
            } catch let error as GyreError where !error.isTemporary {
                // Setting properties can fail if, for example, the cluster is too small for the bucket's quorum, or the
                // user lacks the admin permission on the bucket.
                report.failures.add(propertiesOf: record.name.bytes, error)
            }
        }
    }

    /// Refuses to change the conflict mode of a bucket that has keys of its own. A bucket whose properties come from an
    /// earlier restore needs no check, because it only follows a change that the original cluster has accepted.
    private func checkConflictMode(of record: BucketRecord) async throws {
        let requests = self.job.requests
        let update = BucketUpdate([.siblings(record.properties.siblings)])
        do {
            _ = try await requests.withRetries {
                try await update.checkedChanges(of: record.name) { request throws(GyreError) in
                    try await requests.client.call(request, timeout: Self.listingTimeout)
                }
            }
        } catch let error as GyreError where error.code == .badRequest && !error.isDenied {
            throw GyreError(
                .badRequest,
                "the bucket has keys, and the backup has another conflict mode, which could hide or revive siblings; "
                    + "set the properties with 'gyre bucket set --force', or pass --overwrite")
        }
    }
}
