package import GyreBase
import GyreStorage
import GyreSystem
import NIOCore
import Synchronization

/// A fault that the watch over a running store has found.
package enum StoreAlarm: Hashable, Sendable {
    /// Tables or the manifest are damaged or missing. Only reopening the store repairs them.
    case mustReopen(reason: String)
    /// The log was deleted or truncated. Its writes were still in memory, and have been saved.
    case logReplaced
    /// A value file is missing or truncated. It contained records with these tokens.
    case lostValues(file: String, [Token])
}

/// Looks for damage that no request would notice in time. Confined to the `gyre-watch` thread.
struct StoreWatch {
    /// The pause between two checks, in nanoseconds.
    static let interval: Int64 = 250_000_000
    /// The pause after a check of all files is at least this long, and at least `restFactor` times its duration.
    private static let filesInterval: Int64 = 1_000_000_000
    private static let restFactor: Int64 = 200

    private let engine: LevelDBEngine
    private var filesDueAt: Int64 = 0
    private var hasAskedToReopen = false
    /// For each lost value file, the offset from which its records have not been reported.
    private var reportedOffsets: [UInt64: UInt64] = [:]

    init(_ engine: LevelDBEngine) { self.engine = engine }

    mutating func check() throws(StorageFailure) -> [StoreAlarm] {
        var alarms: [StoreAlarm] = []
        let database = self.engine.database
        if database.hasLostLog {
            database.flush()
            // A sync reports a flush that has failed.
            try database.sync()
            alarms.append(.logReplaced)
        }
        var damaged = database.damagedTables
        let began = Mailbox.clock
        if began >= self.filesDueAt {
            damaged.formUnion(self.incompleteTables())
            alarms += self.lostValues()
            let setAside = SetAside(in: Directories.parent(of: database.path))
            self.engine.counters.setAsideCount.store(setAside.numbers.count, ordering: .relaxed)
            let ended = Mailbox.clock
            self.filesDueAt = ended + max(Self.filesInterval, (ended - began) * Self.restFactor)
        }
        // If the note cannot be written, the next incarnation finds the damage again.
        try? StoreNotes(store: database.path).addDamagedTables(damaged)
        guard !self.hasAskedToReopen, let reason = self.reasonToReopen(damaged) else { return alarms }
        self.hasAskedToReopen = true
        self.engine.counters.noteDamagedFile(reason)
        return alarms + [.mustReopen(reason: reason)]
    }

    private func reasonToReopen(_ damaged: Set<UInt64>) -> String? {
        if let table = damaged.min() { return "the table \(Manifest.fileName(table, ".ldb")) is damaged or missing" }
        return self.engine.database.hasLostManifest ? "the manifest was deleted or truncated" : nil
    }

    /// The tables that are missing or have the wrong size. One that is open can still be read after it was deleted.
    private func incompleteTables() -> Set<UInt64> {
        let database = self.engine.database
        let incomplete = database.tableSizes.filter { number, bytes in
            Files.size("\(database.path)/\(Manifest.fileName(number, ".ldb"))") != bytes
        }
        // A compaction may have removed a table meanwhile.
        return incomplete.isEmpty ? [] : Set(incomplete.keys).intersection(database.tableSizes.keys)
    }

    /// Finds the indexed records that begin beyond the end of their value file.
    private mutating func lostValues() -> [StoreAlarm] {
        guard self.engine.values.isUsed else { return [] }
        var tokens: [UInt64: [Token]] = [:]
        var file: (number: UInt64, lostFrom: UInt64)?
        // The scan sees no entry that is newer than the sizes. Errors are reported by the requests that meet them.
        _ = try? self.engine.scan(from: ByteBuffer(integer: StorageTable.values.rawValue)) { key, value in
            guard let (place, token) = ValuePlace.entry(ByteBuffer(bytes: key), ByteBuffer(bytes: value)) else {
                return .end
            }
            if file?.number != place.file {
                let size = Files.size(self.engine.values.name(place.file)) ?? 0
                file = (place.file, max(size, self.reportedOffsets[place.file] ?? 0))
            }
            if let lostFrom = file?.lostFrom, place.offset < lostFrom {
                return .skip(to: ValuePlace(file: place.file, offset: lostFrom, length: 0).key)
            }
            tokens[place.file, default: []].append(token)
            self.reportedOffsets[place.file] = place.offset + 1
            return .next
        }
        return tokens.sorted { $0.key < $1.key }.map { number, tokens in
            self.engine.values.retire(number)
            return .lostValues(file: self.engine.values.name(number), tokens)
        }
    }
}
