import GyreStorage
import GyreSystem

/// Verifies that a store's manifest, tables and logs belong together, before LevelDB opens them. LevelDB deletes every
/// table that the manifest does not name, and replays logs without checking that they continue it.
extension StoreRepair {
    /// Returns the manifest, or throws if the store is unusable. Missing tables become damaged ones.
    mutating func checkFiles(requiresLog: Bool = true) throws(StoreRepairError) -> Manifest {
        let number = try self.manifestNumber()
        let name = ManifestFiles.manifestName(number)
        let manifest = try self.manifest(number)
        let names = Files.names(inDirectory: self.store)
        let tables = Manifest.numbers(".ldb", among: names)
        let missing = Set(manifest.tables.keys).subtracting(tables)
        let hasOthers = !tables.isSubset(of: manifest.tables.keys)
        let logs = Manifest.numbers(".log", among: names).filter { $0 >= manifest.logNumber }
        let lacksLog =
            manifest.logNumber > 0 && !logs.contains(manifest.logNumber)
            && !self.notes.numbers(in: .emptyLog).contains(manifest.logNumber)
        // Files that have been replaced by others show that the manifest has lost its last edits.
        if hasOthers, !missing.isEmpty || lacksLog { throw .unusable("\(name) does not match the store's files") }
        if lacksLog, requiresLog {
            throw .unusable("the log \(Manifest.fileName(manifest.logNumber, ".log")) is missing")
        }
        if !lacksLog { try self.checkSequence(of: logs.sorted(), after: manifest, number) }
        let sizes = manifest.tables.filter { Files.size(self.tablePath($0.key)) != UInt64($0.value.bytes) }
        try self.files { () throws(FileError) in
            try self.notes.addDamagedTables(Set(sizes.keys))
            // LevelDB refuses to open without the file, but treats an empty one as damaged.
            for number in missing { try AtomicFile.write([], to: self.tablePath(number), mode: 0o644) }
        }
        self.manifests.removeMirrors(except: number)
        return manifest
    }

    private var mayReplaceFiles: Bool { self.options.repairsItself || self.notes.has(.acceptLoss) }

    private mutating func manifestNumber() throws(StoreRepairError) -> UInt64 {
        let manifests = self.manifests
        if let number = try self.files(manifests.current) { return number }
        guard let number = manifests.numbers.first else { throw .unusable("the manifest is missing") }
        guard manifests.numbers.count == 1, self.mayReplaceFiles else {
            throw .unusable("the file CURRENT is missing or damaged")
        }
        try self.files { () throws(FileError) in try manifests.makeCurrent(number) }
        self.events.append(.restoredFile("CURRENT"))
        return number
    }

    /// Reads the manifest, and first replaces it by its mirror if that has more edits.
    private mutating func manifest(_ number: UInt64) throws(StoreRepairError) -> Manifest {
        let name = ManifestFiles.manifestName(number)
        let manifest = try self.files { () throws(FileError) in try self.manifests.read(name) }
        let mirror = try self.files { () throws(FileError) in
            try self.manifests.read(ManifestFiles.mirrorName(number))
        }
        guard let mirror, mirror.editCount > manifest?.editCount ?? 0, self.mayReplaceFiles else {
            guard let manifest else { throw .unusable("\(name) is missing or damaged") }
            return manifest
        }
        try self.files { () throws(FileError) in try self.manifests.restoreFromMirror(number) }
        self.events.append(.restoredFile(name))
        return mirror
    }

    /// Throws if writes are missing between the manifest and the logs, as after older files were copied over the store.
    /// It notes a corrupt last write, before opening the store truncates it.
    private func checkSequence(of logs: [UInt64], after manifest: Manifest, _ number: UInt64) throws(StoreRepairError) {
        let hole = StoreRepairError.unusable(
            "writes are missing between its files, which may be a mixture of different copies of the store")
        var next = manifest.lastSequence + 1
        var logWithLostWrite: UInt64?
        for log in logs {
            let path = self.tablePath(log, ".log")
            guard let contents = try self.files({ () throws(FileError) in try LogTail.contents(ofFile: path) })
            else { continue }
            // Opening the store reports this damage.
            if contents.ending == .corrupt { return }
            if let numbers = contents.sequenceNumbers, numbers.lowerBound > next { throw hole }
            if contents.ending == .corruptLastWrite { logWithLostWrite = log }
            next = contents.sequenceNumbers?.upperBound ?? next
        }
        // A crash can leave a later manifest, but not one with writes that the logs lack.
        for later in self.manifests.numbers where later > number {
            let name = ManifestFiles.manifestName(later)
            let last = try self.files { () throws(FileError) in try self.manifests.read(name) }?.lastSequence ?? 0
            if last > max(manifest.lastSequence, next - 1) { throw hole }
        }
        if let log = logWithLostWrite { try self.noteLostWrite(in: log) }
    }

    private func noteLostWrite(in log: UInt64) throws(StoreRepairError) {
        guard !self.notes.has(.lostWrite), !self.notes.has(.acceptLoss) else { return }
        // The copy only serves a diagnosis, so a full disk must not prevent the start.
        try? self.setAside.copy(Manifest.fileName(log, ".log"), of: self.store, in: self.setAside.nextNumber)
        try self.files { () throws(FileError) in try self.notes.write(.lostWrite) }
    }
}
