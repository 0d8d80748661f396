import GyreBase
import GyreCausality
import GyreClient
import GyreMessages
import NIOCore

/// The `RestoreNote`s that a cluster stores for one partition of a backup. They are stored in groups, called pages.
struct NotePages: Sendable {
    private let requests: RestoreRequests
    private let partition: Int
    /// The encoded pages as they were read. An entry is nil if that page had siblings.
    private var pages: [ByteBuffer?] = []
    private(set) var notes: Set<RestoreNote> = []

    /// Reads the pages from the cluster.
    init(_ requests: RestoreRequests, partition: Int) async throws {
        self.requests = requests
        self.partition = partition
        while true {
            let name = try RestoreNote.name(ofPage: self.pages.count, partition: partition)
            let found = try await requests.withRetries { try await requests.read(name) }.versions
            guard !found.isEmpty else { return }
            for version in found {
                guard let page = try? RestoreNote.list(decoding: version.value) else {
                    let key = String(buffer: name.key)
                    throw BackupError(
                        "the key \(key) in bucket gyre is not a valid restore progress record, or was "
                            + "written by a newer version of Gyre. Delete it with 'gyre delete --bucket gyre "
                            + "\(key)', then run the restore again."
                    )
                }
                self.notes.formUnion(page)
            }
            self.pages.append(found.count == 1 ? found[0].value : nil)
        }
    }

    /// Counts the selected keys that have notes. No restore of `backup` can remove more keys than that.
    static func countKeys(_ requests: RestoreRequests, of backup: StoredBackup, _ selection: KeySelection) async throws
        -> UInt64
    {
        var count: UInt64 = 0
        try await sideBySide(Array(0..<backup.layout.partitionCount), atOnce: 16) { partition -> Int in
            Set(try await NotePages(requests, partition: partition).notes.map(\.name)).count(where: selection.has)
        } done: {
            count += UInt64($0)
        }
        return count
    }

    /// Writes the pages that have changed. The pages need not be written atomically: a note stays valid forever, so any
    /// mix of old and new pages is safe.
    func write(_ notes: some Sequence<RestoreNote>) async throws {
        let (pages, old) = (RestoreNote.pages(of: notes), self.pages)
        let changed = (0..<max(pages.count, old.count)).filter { page in
            page >= min(pages.count, old.count) || pages[page] != old[page]
        }
        do { try await self.write(changed, of: pages) } catch let error as GyreError where !error.isTemporary {
            var explained = error
            explained.commandHint =
                "allow reads and writes on the bucket gyre, where a restore records its progress, or restore "
                + "selected keys with --bucket and one of --key, --prefix and --into"
            throw explained
        }
    }

    private func write(_ changed: [Int], of pages: [ByteBuffer]) async throws {
        try await sideBySide(changed) { page in
            let name = try RestoreNote.name(ofPage: page, partition: self.partition)
            try await self.requests.withRetries {
                let seen = Seen.given(try await self.requests.read(name).context)
                guard page < pages.count else { return try await self.requests.delete(name, seen: seen) }
                try await self.requests.put(
                    PutRequest(id: self.requests.nextID(), name: name, seen: seen, value: pages[page]))
            }
        } done: { _ in
        }
    }
}
