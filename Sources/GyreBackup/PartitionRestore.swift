import GyreBase
import GyreCausality
import GyreClient
import GyreMessages
import NIOCore

/// Puts one partition of a backup into a cluster: compares its keys, removes what earlier restores have brought and it no longer has, notes what
/// it is about to write, and writes it. In this order a restore that is killed anywhere leaves no key without its note.
struct PartitionRestore: Sendable {
    let requests: RestoreRequests
    let directory: BackupDirectory
    let options: RestoreOptions
    let receipt: BackupReceipt
    /// The node that stands for the backup's cluster in notes.
    let source: NodeID
    /// By how many milliseconds the cluster's clock is ahead of this machine's.
    let clockAhead: Int64
    /// The properties of the backup's buckets.
    let buckets: [BucketRecord]
    let index: PartitionIndex

    /// What came of one key, and the fingerprints of what the cluster had and of what the backup has.
    private struct Comparison {
        let name: ObjectName
        let outcome: RestoreCounts.Outcome
        var found: [UInt64] = []
        var wanted: [UInt64] = []
    }

    func run(_ counts: inout RestoreCounts) async throws {
        let (pages, earlier) = try await self.readNotes()
        var notes = Dictionary(grouping: earlier, by: \.name)
        var absent = Set(notes.keys.filter { self.options.wants($0.bucket) })
        var differing: Set<ObjectName> = []
        let wanted = { (name: ObjectName) in self.options.wants(name.bucket) && !RestoreNote.isPage(name) }
        try await self.restore(where: wanted, isDry: true) { key in
            if key.outcome != .expired {
                absent.remove(key.name)
                notes[key.name]?.removeAll { !key.found.contains($0.fingerprint) }
            }
            guard key.outcome == .written, !self.options.isDry else { return counts.add(key.outcome) }
            differing.insert(key.name)
            for fingerprint in key.wanted where !key.found.contains(fingerprint) {
                notes[key.name, default: []].append(
                    RestoreNote(
                        name: key.name, fingerprint: fingerprint, source: self.source,
                        beganMilliseconds: self.receipt.beganMilliseconds))
            }
        }
        let nodes = Set(self.receipt.nodes.compactMap { NodeID(hexadecimal: $0) })
        let outdated = absent.map { name in (name, notes[name, default: []].filter { self.outdates($0, nodes) }) }
        try await sideBySide(outdated.filter { !$0.1.isEmpty }) { name, proofs in
            (name, proofs, try await self.remove(name, provenBy: proofs))
        } done: { name, proofs, isRemoved in
            if isRemoved { counts.removed += 1 }
            notes[name]?.removeAll { proofs.contains($0) }
        }
        guard !self.options.isDry else { return }
        try await self.write(RestoreNote.pages(of: notes.values.joined()), over: pages)
        try await self.restore(where: differing.contains, isDry: false) { counts.add($0.outcome) }
    }

    // MARK: - Writing keys

    private func restore(where isChosen: (ObjectName) -> Bool, isDry: Bool, done: (Comparison) -> Void) async throws {
        let keys = self.index.objects.compactMap { name, object in
            isChosen(name) ? object.place.map { (name, object.digest, $0) } : nil
        }
        let readers = try self.index.files.map { try FileReader(self.directory.file($0)) }
        try await sideBySide(keys) { name, digest, place in
            let record = try self.directory.record(
                of: name, digest: digest, at: place, in: readers[place.file], named: self.index.files[place.file])
            let kept = try Siblings(encoded: record)
            return try await self.requests.patiently { try await self.restore(name, kept, isDry: isDry) }
        } done: {
            done($0)
        }
    }

    private func restore(_ name: ObjectName, _ kept: Siblings, isDry: Bool) async throws -> Comparison {
        let now = WallTime(milliseconds: UInt64(max(0, Int64(clamping: wallMilliseconds()) + self.clockAhead)))
        let rule =
            self.buckets.first { $0.name.bytes == name.bucket }?.properties.siblings ?? .standard(of: name.bucket)
        let wanted =
            rule == .lastWriteWins
            ? kept.merged(at: now).withoutJournals().versions.map(\.anew) : kept.versionsToRestore(at: now)
        guard let latest = wanted.last else { return Comparison(name: name, outcome: .expired) }
        let (context, found) = try await self.requests.read(name)
        func compared(_ outcome: RestoreCounts.Outcome) -> Comparison {
            Comparison(
                name: name, outcome: outcome, found: found.map(RestoreNote.fingerprint),
                wanted: wanted.map(RestoreNote.fingerprint))
        }
        let isThere =
            found.count == wanted.count && wanted.allSatisfy { version in found.contains { $0.isCopy(of: version) } }
        if isThere || (found.count == 1 && found[0].isCopy(of: latest)) { return compared(.same) }
        let isNewer = found.contains { $0.time.wall.milliseconds > self.receipt.beganMilliseconds }
        if isNewer, !self.options.replacesNewer { return compared(.newer) }
        guard !isDry else { return compared(.written) }
        var seen = Seen.given(context)
        for version in wanted {
            var put = PutRequest(
                id: self.requests.nextID(), name: name, seen: seen, value: version.value,
                metadata: version.withoutControls.metadata,
                timeToLiveMilliseconds: version.expiry.map { max(1, $0.milliseconds - now.milliseconds) })
            put.time = version.time
            try await self.requests.put(put)
            seen = .blind
        }
        return compared(.written)
    }

    // MARK: - Removing keys

    /// Whether this backup, by not having a key, takes back the restore that the note is of.
    private func outdates(_ note: RestoreNote, _ nodes: Set<NodeID>) -> Bool {
        nodes.contains(note.source)
            && (self.options.replacesNewer || note.beganMilliseconds < self.receipt.beganMilliseconds)
    }

    /// Removes a key if each of its versions has a note. A write that comes in between is not in the context, and stays.
    private func remove(_ name: ObjectName, provenBy notes: [RestoreNote]) async throws -> Bool {
        let (context, found) = try await self.requests.patiently { try await self.requests.read(name) }
        let noted = Set(notes.map(\.fingerprint))
        guard !found.isEmpty, noted.isSuperset(of: found.map(RestoreNote.fingerprint)) else { return false }
        if !self.options.isDry {
            try await self.requests.patiently { try await self.requests.delete(name, seen: .given(context)) }
        }
        return true
    }

    // MARK: - Notes

    /// The notes about this partition, and the pages that they stand on; nil for one with siblings.
    private func readNotes() async throws -> (pages: [ByteBuffer?], notes: Set<RestoreNote>) {
        var pages: [ByteBuffer?] = []
        var notes: Set<RestoreNote> = []
        while true {
            let name = try RestoreNote.name(ofPage: pages.count, partition: self.index.partition)
            let found = try await self.requests.patiently { try await self.requests.read(name) }.versions
            guard !found.isEmpty else { return (pages, notes) }
            for version in found {
                guard let page = try? RestoreNote.list(decoding: version.value) else {
                    let key = String(buffer: name.key)
                    throw BackupError(
                        "key \(key) of bucket gyre is of a newer version of gyre, or no note of a restore. "
                            + "'gyre delete --bucket gyre \(key)' lets the restore go on")
                }
                notes.formUnion(page)
            }
            pages.append(found.count == 1 ? found[0].value : nil)
        }
    }

    /// Writes the pages that differ. A note never becomes untrue, so any mix of old and new pages is safe.
    private func write(_ pages: [ByteBuffer], over old: [ByteBuffer?]) async throws {
        let changed = (0..<max(pages.count, old.count)).filter { page in
            page >= min(pages.count, old.count) || pages[page] != old[page]
        }
        try await sideBySide(changed) { page in
            let name = try RestoreNote.name(ofPage: page, partition: self.index.partition)
            try await self.requests.patiently {
                let seen = Seen.given(try await self.requests.read(name).context)
                guard page < pages.count else { return try await self.requests.delete(name, seen: seen) }
                try await self.requests.put(
                    PutRequest(id: self.requests.nextID(), name: name, seen: seen, value: pages[page]))
            }
        } done: { _ in
        }
    }
}

/// Does `work` for each of `items`, many at once, and hands each result to `done`.
private func sideBySide<Item: Sendable, Result: Sendable>(
    _ items: [Item], _ work: @escaping @Sendable (Item) async throws -> Result, done: (Result) -> Void
) async throws {
    let atOnce = 256
    try await withThrowingTaskGroup(of: Result.self) { group in
        for (number, item) in items.enumerated() {
            if number >= atOnce, let result = try await group.next() { done(result) }
            group.addTask { try await work(item) }
        }
        for try await result in group { done(result) }
    }
}

extension Siblings {
    /// What a restore writes of a record with `conflicts=siblings`, in this order. The latest comes last: until it is there, what was interrupted does not look complete
    /// where only the latest is shown.
    ///
    /// A put carries neither the tally of a counter nor what a deleted sibling had seen, so the latest is written as readers saw it, with what
    /// the others add to it or take from it.
    fileprivate func versionsToRestore(at now: WallTime) -> [Version] {
        guard let latest = self.showingLatest(at: now).withoutJournals().versions.first else { return [] }
        guard self.versions.count > 1 else { return [latest] }
        let others = self.hidingExpired(at: now).withoutJournals().versions.filter { other in
            (other.time, other.dot) < (latest.time, latest.dot)
                && (other.collectionKind == nil || other.collectionKind != latest.collectionKind)
        }
        return others.sorted { ($0.time, $0.dot) < ($1.time, $1.dot) } + [latest]
    }
}

extension Version {
    /// A collection with each member new. An end mark that one owner has not dropped yet has seen the old ones, and would remove them again.
    fileprivate var anew: Version {
        Collection(self).map { self.with(metadata: self.metadata, value: $0.anew.encoded) } ?? self
    }

    /// Whether it says the same as a version of a backup; its dot is its own, and so are the store's own fields.
    fileprivate func isCopy(of other: Version) -> Bool {
        (self.value == other.value || self.anew.value == other.value) && (self.expiry == nil) == (other.expiry == nil)
            && self.metadata.contentType == other.metadata.contentType
            && self.metadata.shownFields == other.metadata.shownFields
    }
}
