import GyreBase
import GyreCausality
package import GyreClient
import GyreMessages
import GyreStorage
import NIOCore
import Synchronization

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
}

/// Puts the keys of a backup into a cluster, of any size and under any name.
///
/// Each key is read, and written as a client would if it is not as in the backup, with its old date. So it may be done twice, goes on where
/// it was interrupted, and takes nothing along that belongs to the nodes of the old cluster.
package struct Restore: Sendable {
    private static let keysAtOnce = 256
    private static let attemptsMax = 12

    let client: GyreClient
    let directory: BackupDirectory
    let options: RestoreOptions
    let ids = RequestCounter()
    let say: @Sendable (String) -> Void
    private let show: @Sendable (BackupProgress) -> Void

    /// Joins the parts.
    package init(
        _ client: GyreClient, _ directory: BackupDirectory, _ options: RestoreOptions,
        say: @escaping @Sendable (String) -> Void, show: @escaping @Sendable (BackupProgress) -> Void
    ) {
        self.client = client
        self.directory = directory
        self.options = options
        self.say = say
        self.show = show
    }

    /// Restores, and says from which backup and what came of it.
    package func run() async throws -> (BackupReceipt, RestoreCounts) {
        let receipt = try self.directory.receipt(of: try self.directory.chosen(self.options.backup))
        let files = try self.directory.neededFiles(of: receipt.backup)
        self.say("checks \(files.count) files")
        for name in files where !(try self.directory.isSound(name)) {
            throw BackupError(
                "\(self.directory.file(name)) is damaged; nothing was restored. Delete the file, and the next "
                    + "'gyre backup' copies its keys again. 'gyre backup --list' shows older backups")
        }
        let status = try await self.client.gatherStatus()
        try status.requireBackups()
        let clockAhead = Int64(clamping: status.clock) - Int64(clamping: wallMilliseconds())
        try await self.setBuckets(of: receipt)
        let indexes = files.filter { $0.hasSuffix(".keys") }
        var counts = RestoreCounts()
        var progress = BackupProgress(planned: indexes.count)
        for name in indexes {
            try await self.restore(try self.directory.index(name), receipt, clockAhead, &counts)
            progress.done += 1
            progress.keys = counts.all
            self.show(progress)
        }
        try await self.removeOutdated(receipt, indexes, &counts)
        return (receipt, counts)
    }

    func isWanted(_ bucket: ByteBuffer) -> Bool {
        self.options.bucket.map { bucket == ByteBuffer(string: $0) } ?? true
    }

    // MARK: - Keys

    fileprivate enum Outcome { case written, same, newer, expired }

    private func restore(
        _ index: PartitionIndex, _ receipt: BackupReceipt, _ clockAhead: Int64, _ counts: inout RestoreCounts
    ) async throws {
        var readers: [FileReader] = []
        for file in index.files { readers.append(try FileReader(self.directory.file(file))) }
        try await withThrowingTaskGroup(of: Outcome.self) { group in
            var running = 0
            for (name, object) in index.objects where self.isWanted(name.bucket) {
                guard let place = object.place else { continue }
                let record = try readers[place.file].read(at: place.offset, length: place.length)
                guard RecordDigest(of: record, name: name).rawValue == object.digest else {
                    throw BackupError("a record of \(self.directory.file(index.files[place.file])) is damaged")
                }
                if running == Self.keysAtOnce, let outcome = try await group.next() {
                    counts.add(outcome)
                    running -= 1
                }
                running += 1
                group.addTask {
                    try await self.restore(name, try Siblings(encoded: record).withoutJournals(), receipt, clockAhead)
                }
            }
            for try await outcome in group { counts.add(outcome) }
        }
    }

    /// One key. Whatever goes wrong, looking at it anew is right.
    private func restore(
        _ name: ObjectName, _ kept: Siblings, _ receipt: BackupReceipt, _ clockAhead: Int64
    ) async throws -> Outcome {
        var pause = Duration.milliseconds(20)
        for _ in 1..<Self.attemptsMax {
            do throws(GyreError) {
                return try await self.restoreOnce(name, kept, receipt, clockAhead)
            } catch {
                switch error.code {
                case .overloaded, .timeout, .unavailable, .unknown, .connectionLost, .notMember, .noNodeReachable:
                    try await Task.sleep(for: pause)
                    pause = min(pause * 2, .seconds(5))
                default: throw error
                }
            }
        }
        return try await self.restoreOnce(name, kept, receipt, clockAhead)
    }

    private func restoreOnce(
        _ name: ObjectName, _ kept: Siblings, _ receipt: BackupReceipt, _ clockAhead: Int64
    ) async throws(GyreError) -> Outcome {
        let now = WallTime(milliseconds: UInt64(max(0, Int64(clamping: wallMilliseconds()) + clockAhead)))
        // The latest comes last: until it is there, what was interrupted does not look complete where only the latest is shown.
        let wanted = kept.hidingExpired(at: now).versions.sorted { ($0.time, $0.dot) < ($1.time, $1.dot) }
        guard let latest = wanted.last else { return .expired }
        let (context, found) = try await self.read(name, headOnly: false)
        let isThere =
            found.count == wanted.count && wanted.allSatisfy { version in found.contains { $0.isCopy(of: version) } }
        if isThere || (found.count == 1 && found[0].isCopy(of: latest)) { return .same }
        if !self.options.replacesNewer, found.contains(where: { $0.time.wall.milliseconds > receipt.beganMilliseconds })
        {
            return .newer
        }
        guard !self.options.isDry else { return .written }
        var seen = Seen.given(context)
        for version in wanted {
            var put = PutRequest(
                id: self.ids.next(), name: name, seen: seen, value: version.value, metadata: version.metadata,
                timeToLiveMilliseconds: version.expiry.map { max(1, $0.milliseconds - now.milliseconds) })
            put.time = version.time
            guard case .stored = try await self.client.call(.put(put), timeout: .seconds(10)) else {
                throw GyreError(.unavailable, "\(BackupError.nonsense)")
            }
            seen = .blind
        }
        return .written
    }

    func read(
        _ name: ObjectName, headOnly: Bool
    ) async throws(GyreError) -> (context: VersionVector, versions: [Version]) {
        let request = GetRequest(name: name, reads: .quorum, headOnly: headOnly)
        switch try await self.client.call(.get(request), timeout: .seconds(10)) {
        case .notFound(let context): return (context, [])
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record) else { break }
            return (siblings.context, siblings.versions)
        default: break
        }
        throw GyreError(.unavailable, "\(BackupError.nonsense)")
    }

    // MARK: - Buckets

    private func setBuckets(of receipt: BackupReceipt) async throws {
        var reader = ByteReader(try self.directory.buckets(of: receipt.backup))
        let records = try BucketRecord.list(decoding: &reader)
        guard case .buckets(let report) = try await self.client.call(.admin(.bucketList)) else {
            throw BackupError.nonsense
        }
        for record in records where self.isWanted(record.name.bytes) && !self.options.isDry {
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
                self.say("bucket \(String(buffer: record.name.bytes)) keeps its properties: \(error.message)")
            }
        }
    }
}

extension RestoreCounts {
    fileprivate mutating func add(_ outcome: Restore.Outcome) {
        switch outcome {
        case .written: self.written += 1
        case .same: self.same += 1
        case .newer: self.newer += 1
        case .expired: self.expired += 1
        }
    }
}

extension Version {
    /// Whether it says the same as a version of a backup; its dot is its own.
    fileprivate func isCopy(of other: Version) -> Bool {
        self.value == other.value && self.metadata == other.metadata
            && (self.expiry == nil) == (other.expiry == nil)
    }
}

/// Names requests of this process. Safe from any thread.
final class RequestCounter: Sendable {
    private let client = UInt64.random(in: 1...(.max))
    private let sequence = Atomic<UInt64>(0)

    func next() -> RequestID {
        RequestID(client: self.client, sequence: self.sequence.add(1, ordering: .relaxed).newValue)
    }
}
