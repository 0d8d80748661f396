package import GyreBase
import GyreCausality
import GyreStorage
import NIOCore
import Synchronization

/// Finds the collections that have so many bytes by the measure of their limit. Their records do not say: a journal also holds what was
/// removed, and short members count for more than they take. Reading one takes up to a second, so `gyre-space` does it. Sendable: locked.
package final class CollectionSizes: Sendable {
    private struct Entry {
        /// The bytes of its record, which stand for its state.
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

    /// A collection counts for at most so many times the bytes of its record.
    package static let factorMost = 4
    /// After so many nanoseconds one that has changed is measured again, however small it was.
    private static let ageMost: Int64 = 60_000_000_000
    /// After a collection was measured, the next waits this many times as long as that took.
    private static let restFactor: Int64 = 20

    private let state = Mutex(State())

    /// Watches these collections, given with the bytes of their records, and no others. Returns those found to have `bytesLeast` or more.
    package func watch(_ wanted: [ObjectName: Int], bytesLeast: Int) -> Set<ObjectName> {
        self.state.withLock { state in
            state.bytesLeast = bytesLeast
            state.entries = state.entries.filter { wanted[$0.key] != nil }
            for (name, bytes) in wanted { state.entries[name, default: Entry(recordBytes: bytes)].recordBytes = bytes }
            return Set(state.entries.filter { $0.value.measured?.bytes ?? 0 >= bytesLeast }.keys)
        }
    }

    /// Measures the one that has waited longest, if any is due.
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
        // A large collection records its size, which is scaled to the ordinary limit here.
        if case .record(let tail, _)? = try? engine.read(name, .tail(after: .start)),
            let window = Siblings.largeJournal(in: tail)?.journalWindow
        {
            return window.liveBytes / (CollectionLimits.large.bytesMax / Collection.bytesMax)
        }
        // A record that cannot be read is found out by those who need it.
        guard case .record(let record, _)? = try? engine.read(name, .record),
            let version = try? Siblings(encoded: record).showingLatest(at: .ended).versions.first
        else { return 0 }
        // A list goes on in segments, unless it has some already and cannot be sealed.
        return Collection(version).flatMap { $0.kind == .list && !$0.isLong ? nil : $0.bytes } ?? 0
    }
}
