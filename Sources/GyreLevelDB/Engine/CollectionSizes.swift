public import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Synchronization

/// Finds the collections that are near their size limit. It measures them as the limit check does.
///
/// The size of the record is not sufficient: a journal also contains removed members, and the limit counts short
/// members as larger than they are on disk. Reading a collection takes up to a second, so the `gyre-space` thread does
/// it. Sendable: a lock protects the state.
public final class CollectionSizes: Sendable {
    private struct Entry {
        /// The size of the collection's record. A change in this size shows that the collection has changed.
        var recordBytes: Int
        var measured: (bytes: Int, recordBytes: Int, at: Int64)?

        func isDue(at now: Int64, bytesLeast: Int) -> Bool {
            guard let measured = self.measured else { return true }
            guard measured.recordBytes != self.recordBytes else { return false }
            let most = measured.bytes + CollectionSizes.factorMost * max(0, self.recordBytes - measured.recordBytes)
            return most >= bytesLeast || now - measured.at >= CollectionSizes.ageMost
        }
    }

    private struct State {
        var entries: [ObjectName: Entry] = [:]
        var bytesLeast = 0
        var restsUntil: Int64 = 0
    }

    /// The maximum ratio of a collection's measured size to the size of its record.
    public static let factorMost = 4
    /// After this many nanoseconds, a changed collection is measured again even if it was far below the limit.
    private static let ageMost: Int64 = 60_000_000_000
    /// The pause after a measurement, as a multiple of the time that it took.
    private static let restFactor: Int64 = 20

    private let state = Mutex(State())

    /// Replaces the watched collections with `wanted`, which maps names to record sizes. Returns the collections that
    /// have been measured at `bytesLeast` or more.
    public func watch(_ wanted: [ObjectName: Int], bytesLeast: Int) -> Set<ObjectName> {
        self.state.withLock { state in
            state.bytesLeast = bytesLeast
            state.entries = state.entries.filter { wanted[$0.key] != nil }
            for (name, bytes) in wanted { state.entries[name, default: Entry(recordBytes: bytes)].recordBytes = bytes }
            return Set(state.entries.filter { $0.value.measured?.bytes ?? 0 >= bytesLeast }.keys)
        }
    }

    /// Measures the due collection that was measured least recently, if there is one.
    func step(_ engine: LevelDBEngine) {
        let began = Mailbox.clock
        let due = self.state.withLock { state in
            state.entries.filter {
                began >= state.restsUntil && $0.value.isDue(at: began, bytesLeast: state.bytesLeast)
            }
        }
        guard let (name, entry) = due.min(by: { $0.value.measured?.at ?? 0 < $1.value.measured?.at ?? 0 }) else {
            return
        }
        let bytes = Self.bytes(of: name, engine)
        let ended = Mailbox.clock
        self.state.withLock { state in
            state.restsUntil = ended + (ended - began) * Self.restFactor
            state.entries[name]?.measured = (bytes, entry.recordBytes, ended)
        }
    }

    private static func bytes(of name: ObjectName, _ engine: LevelDBEngine) -> Int {
        // A large collection records its own size. Its limit is higher, so the size is scaled down to be comparable
        // with the ordinary limit.
        if case .record(let tail, _)? = try? engine.read(name, .tail(after: .start)),
            let window = Siblings.largeJournal(in: tail)?.journalWindow
        {
            return window.liveBytes / (CollectionLimits.large.bytesMax / Collection.bytesMax)
        }
        // A read error is ignored here. Requests that need the record will detect it.
        guard case .record(let record, _)? = try? engine.read(name, .record),
            let version = try? Siblings(encoded: record).showingLatest().versions.first
        else { return 0 }
        // A list without segments counts as zero, because it can move elements into segments. If a list that has
        // segments is near the limit, it has been unable to move more, so its size counts.
        return Collection(version).flatMap { $0.kind == .list && !$0.isLong ? nil : $0.bytes } ?? 0
    }
}
