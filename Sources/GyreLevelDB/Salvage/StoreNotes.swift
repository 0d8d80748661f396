import Glibc
import GyreSystem

/// The small files beside LevelDB's own through which one start tells the next what to do
/// (docs/internals/storage-format.md). They move with the store if that is set aside.
struct StoreNotes {
    enum Name: String {
        /// The numbers of the damaged tables, one on each line.
        case damagedTables = "DAMAGED"
        /// The number of a log that was empty at a clean shutdown.
        case emptyLog = "FLUSHED"
        /// The `SalvagePlan` that is being executed.
        case plan = "SALVAGE"
        /// The store must be set aside and rebuilt from the other nodes.
        case rebuild = "REBUILD"
        /// The store must be opened with whatever is readable.
        case acceptLoss = "ACCEPT-LOSS"
        /// Another member has shown that the store is an outdated copy.
        case behind = "BEHIND"
        /// The store is an outdated copy, and must be set aside.
        case putBack = "PUT-BACK"
        /// The last write of a log was corrupt, and no gap has been recorded for it yet.
        case lostWrite = "LOST-WRITE"
        /// The store is an outdated copy, but must be kept.
        case keepOutdated = "OUTDATED"
        /// An `OrderedKeyConversion` has begun, and must be repeated.
        case converting = "CONVERTING"
    }

    let store: String

    func path(_ name: Name) -> String { "\(self.store)/\(name.rawValue)" }
    func has(_ name: Name) -> Bool { Files.exists(self.path(name)) }

    /// The numbers in a note. An unreadable note has none.
    func numbers(in name: Name) -> Set<UInt64> {
        let bytes = (try? Files.read(self.path(name))) ?? []
        return Set(String(decoding: bytes, as: UTF8.self).split(separator: "\n").compactMap { UInt64($0) })
    }

    func write(_ name: Name, numbers: Set<UInt64> = []) throws(FileError) {
        let text = numbers.sorted().map { "\($0)\n" }.joined()
        try AtomicFile.write(Array(text.utf8), to: self.path(name), mode: 0o644)
    }

    func remove(_ name: Name) throws(FileError) {
        guard self.has(name) else { return }
        guard unlink(self.path(name)) == 0 else { throw FileError("delete", self.path(name)) }
        try Directories.sync(self.store)
    }

    func addDamagedTables(_ numbers: Set<UInt64>) throws(FileError) {
        guard !numbers.isEmpty else { return }
        let known = self.numbers(in: .damagedTables)
        if !numbers.isSubset(of: known) { try self.write(.damagedTables, numbers: known.union(numbers)) }
    }
}
