import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// Reads and decodes large collections for the `CollectionCache`, without a lock and once for all waiting readers.
///
/// Any replica's copy will do, because every command still asks a majority for the entries that follow it.
final class CollectionLoader {
    private static let timeout = TimeSpan.seconds(30)

    private unowned let store: any Store
    /// The readers that wait for each load, by key.
    private var waiting: [ObjectName: [(Failure?) -> Void]] = [:]
    /// The mark of the collection that was loaded last.
    private var lastLoaded: JournalMark?

    init(_ store: any Store) { self.store = store }

    /// Whether no load is under way.
    var isIdle: Bool { self.waiting.isEmpty }

    /// Calls `then` when the first of these keys that is being loaded has been. Returns false if there is no such key.
    func awaitLoad(ofAny names: [ObjectName], then: @escaping () -> Void) -> Bool {
        guard let name = names.first(where: { self.waiting[$0] != nil }) else { return false }
        self.waiting[name]?.append { _ in then() }
        return true
    }

    /// Loads a collection unless that is under way. `unusable` is the mark that the replicas could not continue.
    /// `keep` gets the result before any `then` is called.
    func load(
        _ name: ObjectName, after unusable: JournalMark?, keep: @escaping (CollectionJournal) -> Void,
        then: @escaping (Failure?) -> Void
    ) {
        guard self.waiting[name] == nil else {
            self.waiting[name]?.append(then)
            return
        }
        self.waiting[name] = [then]
        var get = GetRequest(name: name)
        get.journal = .whole
        // If the last load was of no use, its replica may be out of date.
        if unusable == nil || unusable != self.lastLoaded {
            get.reads = .one
            get.primaryReads = .one
        }
        self.store.ask(.get(get), timeout: Self.timeout) { response in
            guard case .found(let record) = response else {
                guard case .failed(let failure) = response else { return self.finish(name, nil) }
                return self.finish(name, failure)
            }
            self.store.doAside { () -> CollectionJournal? in
                var journal = Siblings.largeJournal(in: record).flatMap { CollectionJournal($0) }
                // The first scan would otherwise sort all members on the node's thread.
                if journal?.all.kind != .stream { journal?.keepHashOrder() }
                return journal
            } then: { journal in
                self.lastLoaded = journal?.mark
                if let journal { keep(journal) }
                self.finish(name, nil)
            }
        }
    }

    private func finish(_ name: ObjectName, _ failure: Failure?) {
        for waiter in self.waiting.removeValue(forKey: name) ?? [] { waiter(failure) }
    }
}
