import GyreBase
import GyreCausality
import GyreClient
import GyreData
import GyreMerkle
import GyreMessages
import GyreReports
import NIOCore

/// The long lists and the segments among some records of a backup. Pure value.
struct LongLists: Sendable {
    private(set) var heads: [ObjectName: [SegmentID]] = [:]
    private(set) var segments: Set<SegmentID> = []

    /// `record` is nil for an object that is gone.
    mutating func note(_ name: ObjectName, _ record: ByteBuffer?, at now: WallTime) {
        if name.bucket == SegmentID.bucket, record != nil, let id = SegmentID(key: name.key) {
            self.segments.insert(id)
        }
        if !self.heads.isEmpty { self.heads[name] = nil }
        guard let record, let siblings = try? Siblings(encoded: Siblings.withoutBallots(record)),
            !siblings.versions.segments.isEmpty
        else { return }
        self.heads[name.copied] = siblings.merged(at: now).versions.segments
    }

    mutating func add(_ other: LongLists) {
        self.heads.merge(other.heads) { $1 }
        self.segments.formUnion(other.segments)
    }
}

extension Backup {
    /// Partitions are copied one after the other, so a list may name segments that came later or went earlier. Fetches them, or else the list again.
    func completeLists(_ finished: inout [FinishedPartition], _ shape: MerkleShape, _ receipt: BackupReceipt)
        async throws
    {
        var lists = finished.reduce(into: LongLists()) { $0.add($1.lists) }
        func take(_ name: ObjectName) async throws -> Bool {
            let response = try await RestoreRequests(self.client).patiently { try await self.client.stored(name) }
            let record: ByteBuffer? = if case .found(let record) = response { record } else { nil }
            let partition = shape.partition(of: name.token)
            guard let place = finished.firstIndex(where: { $0.partition == partition }) else { return false }
            let copy = PartitionCopy(partition, self.client, shape, self.directory, of: receipt)
            finished[place] = try copy.amend(finished[place], name, with: record)
            lists.note(name, record, at: WallTime(milliseconds: receipt.beganMilliseconds))
            return record != nil
        }
        for name in lists.heads.keys.sorted() {
            var (gone, lost) = (Set<SegmentID>(), Set<SegmentID>())
            while let id = lists.heads[name]?.fromBothEnds.first(where: {
                !lists.segments.contains($0) && !lost.contains($0)
            }) {
                if try await take(id.name) { continue }
                guard gone.count - lost.count < 100 else {
                    throw BackupError("a long list is being consumed faster than it can be copied; try again later")
                }
                if gone.insert(id).inserted { _ = try await take(name) } else { lost.insert(id) }
            }
            if !lost.isEmpty {
                self.meter.warn(
                    "the cluster is missing \(countText(lost.count, "segment")) of \(name.asList), so the "
                        + "list is incomplete in this backup"
                )
            }
        }
    }
}

extension RestoreJob {
    /// Stores these segments of a list, and then lets `head` write it. Returns how many of them the backup lacks.
    func restore(_ segments: [SegmentID], of name: ObjectName, head: () async throws -> Void) async throws -> Int {
        guard !segments.isEmpty else {
            try await head()
            return 0
        }
        let (directory, client) = (self.backup.directory, self.requests.client)
        let shape = try MerkleShape(partitionCount: self.backup.indexes.count)
        let parts = Dictionary(grouping: Set(segments).map(\.name)) { shape.partition(of: $0.token) }
        var lacking = 0
        try await client.store(list: name, families: Set(segments.map(\.family)), at: self.now.milliseconds) { writes in
            try await sideBySide(parts.map { ($0.key, Set($0.value)) }, atOnce: 4) { partition, names in
                let index = try directory.index(self.backup.indexes[partition])
                let records = try SelectedRecords(directory, index, where: names.contains)
                var left = names.count
                for entry in records.entries {
                    guard
                        let value = try records.siblings(of: entry).versions.first.flatMap({ Collection($0) })?
                            .segmentBytes,
                        let id = SegmentID(key: entry.name.key)
                    else { continue }
                    _ = try await self.requests.patiently {
                        try await client.call(
                            id.put(value, self.requests.nextID(), writes: writes), timeout: .seconds(30))
                    }
                    left -= 1
                }
                return left
            } done: {
                lacking += $0
            }
        } head: {
            try await head()
        }
        return lacking
    }

    /// A list that stays as it is gets back the segments that the cluster has lost. Returns how many of them the backup lacks too.
    func mend(_ found: Siblings, of name: ObjectName) async throws -> Int {
        var lost: [SegmentID] = []
        for id in self.options.isDry ? [] : found.versions.segments {
            let get = GetRequest(name: id.name, reads: .quorum, headOnly: true)
            if case .notFound = try await self.requests.client.call(.get(get), timeout: .seconds(30)) {
                lost.append(id)
            }
        }
        return try await self.restore(lost, of: name) {}
    }
}

extension ObjectName {
    var asList: String { "the list \(String(buffer: self.key).debugDescription)" }
}
