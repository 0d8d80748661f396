import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// Reads and decodes large collections for the `CollectionCache`. A load takes no lock, and serves all waiting readers.
///
/// The journal may come from a stale replica, because every command still asks a majority for any later entries.
final class CollectionLoader {
    /// Consecutive bytes of one journal.
    private struct Pages: Sendable {
        let start: Int
        var end: Int
        var all: [ByteBuffer] = []

        /// Returns the whole journal that `version` describes, or nil if the pages do not contain it.
        func journal(of version: Version) -> Version? {
            var entries = ByteBufferAllocator().buffer(capacity: self.end - self.start)
            for page in self.all { entries.writeImmutableBuffer(page) }
            let offset = version.journalStart.length - self.start
            guard let value = entries.getSlice(at: offset, length: version.journalBytes) else { return nil }
            let whole = version.with(metadata: version.metadata, value: value)
            return whole.entries(after: .start) == nil ? nil : whole
        }
    }

    private static let timeout = TimeSpan.seconds(30)

    private unowned let store: any Store
    /// The readers that wait for each load, by key.
    private var waiting: [ObjectName: [(Failure?) -> Void]] = [:]
    /// The mark of the collection that was loaded last.
    private var lastLoaded: JournalMark?

    init(_ store: any Store) { self.store = store }

    /// Whether no load is under way.
    var isIdle: Bool { self.waiting.isEmpty }

    /// If one of `names` is being loaded, returns true and calls `then` when that load ends. Otherwise returns false.
    func awaitLoad(ofAny names: [ObjectName], then: @escaping () -> Void) -> Bool {
        guard let name = names.first(where: { self.waiting[$0] != nil }) else { return false }
        self.waiting[name]?.append { _ in then() }
        return true
    }

    /// Loads a collection, or joins a load in progress. `unusable` is the mark that the replicas could not continue.
    /// `keep` receives the result before any `then` is called.
    func load(
        _ name: ObjectName, after unusable: JournalMark?, keep: @escaping (CollectionJournal) -> Void,
        then: @escaping (Failure?) -> Void
    ) {
        guard self.waiting[name] == nil else {
            self.waiting[name]?.append(then)
            return
        }
        self.waiting[name] = [then]
        // If the journal that was loaded last could not be continued, it may have come from a stale replica.
        guard unusable == nil || unusable != self.lastLoaded else { return self.readWhole(name, keep: keep) }
        self.read(name, after: .start, from: .one) { version in
            guard let version, let mark = version.journal else { return self.readWhole(name, keep: keep) }
            let start = version.journalStart.length
            self.readPages(name, of: mark, after: Pages(start: start, end: start), keep: keep)
        }
    }

    /// Reads the rest of a journal page by page, so that the node's threads and connections stay free for other
    /// requests.
    private func readPages(
        _ name: ObjectName, of journal: JournalMark, after pages: Pages, keep: @escaping (CollectionJournal) -> Void
    ) {
        self.read(name, after: journal.page(at: pages.end), from: .one) { version in
            guard let version, let mark = version.journal, mark.name == journal.name, version.value.readableBytes > 0,
                pages.end - pages.start <= 2 * Version.valueBytesMax
            else { return self.readWhole(name, keep: keep) }
            var longer = pages
            longer.all.append(version.value)
            longer.end += version.value.readableBytes
            guard longer.end >= mark.length else { return self.readPages(name, of: journal, after: longer, keep: keep) }
            self.store.doAside { [longer] in
                longer.journal(of: version).flatMap { Self.decoded($0) }
            } then: { loaded in
                guard let loaded else { return self.readWhole(name, keep: keep) }
                self.finish(name, with: loaded, keep: keep)
            }
        }
    }

    /// Reads the journal in one piece from a quorum. This is needed if its pages came from replicas that differ.
    private func readWhole(_ name: ObjectName, keep: @escaping (CollectionJournal) -> Void) {
        self.read(name, after: .whole, from: .standard) { version in
            self.store.doAside {
                version.flatMap { Self.decoded($0) }
            } then: { loaded in
                self.finish(name, with: loaded, keep: keep)
            }
        }
    }

    /// Calls `then` with the journal, or with nil if the key is no longer a large collection. A failure ends the load.
    private func read(
        _ name: ObjectName, after mark: JournalMark, from reads: QuorumSize, then: @escaping (Version?) -> Void
    ) {
        var get = GetRequest(name: name, reads: reads, primaryReads: reads)
        get.journal = mark
        self.store.ask(.get(get), timeout: Self.timeout) { response in
            switch response {
            case .found(let record): then(Siblings.largeJournal(in: record))
            case .failed(let failure): self.wake(name, after: failure)
            default: then(nil)
            }
        }
    }

    private static func decoded(_ version: Version) -> CollectionJournal? {
        var journal = CollectionJournal(version)
        // Sort the members by hash now, because the first scan would otherwise do it on the node's thread.
        if journal?.all.kind != .stream { journal?.keepHashOrder() }
        return journal
    }

    private func finish(_ name: ObjectName, with journal: CollectionJournal?, keep: (CollectionJournal) -> Void) {
        self.lastLoaded = journal?.mark
        if let journal { keep(journal) }
        self.wake(name, after: nil)
    }

    private func wake(_ name: ObjectName, after failure: Failure?) {
        for waiter in self.waiting.removeValue(forKey: name) ?? [] { waiter(failure) }
    }
}
