import GyreBase
import GyreCausality
import GyreClient
import GyreExecutor
import GyreMessages
import NIOCore

extension RestoreJob {
    /// Restores the given segments of a list, and then calls `head` to write the list's head. Returns how many of the
    /// segments are missing from the backup.
    func restore(_ segments: [SegmentID], of name: ObjectName, head: () async throws -> Void) async throws -> Int {
        guard !segments.isEmpty else {
            try await head()
            return 0
        }
        let client = self.requests.client
        let found = try self.segments.select(Set(segments))
        var lacking = Set(segments).count
        try await client.store(list: name, families: Set(segments.map(\.family)), at: self.now.milliseconds) { writes in
            for batch in found.batches {
                try await sideBySide(try found.records(of: batch), atOnce: 4) { (entry: NamedRecord) -> Bool in
                    guard
                        let value = try entry.restorableSiblings().versions.first.flatMap({ Collection($0) })?
                            .segmentBytes,
                        let id = SegmentID(key: entry.name.key)
                    else { return false }
                    _ = try await self.requests.withRetries {
                        try await client.call(
                            id.put(value, self.requests.nextID(), writes: writes), timeout: .seconds(30))
                    }
                    return true
                } done: { isStored in
                    if isStored { lacking -= 1 }
                }
            }
        } head: {
            try await head()
        }
        return lacking
    }

    /// Restores the segments that are missing from a list that exists in the cluster. Returns how many of them are also
    /// missing from the backup.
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
