import GyreSystem

/// Verifies the store's files by reading them from the disk (docs/internals/damage.md). The scrub of the records cannot
/// do this: it reads only objects, and through the caches of LevelDB and the kernel. Confined to the `gyre-watch` thread.
struct FileScrub {
    /// The log and the manifest are verified at least this often, in nanoseconds.
    private static let logIntervalMax: Int64 = 60_000_000_000
    /// The pause after a verification is at least this many times its duration.
    private static let restFactor: Int64 = 10

    private let engine: LevelDBEngine
    /// The files that remain in this pass, each with its share of the store's bytes.
    private var pending: [(name: String, share: Double)] = []
    private var fileVerifiedAt = Mailbox.clock
    private var logsVerifiedAt = Mailbox.clock
    private var restsUntil: Int64 = 0

    init(_ engine: LevelDBEngine) { self.engine = engine }

    /// What one step has found.
    struct Findings {
        var damagedTable: UInt64?
        var hasDamagedLog = false
        var hasDamagedManifest = false
        /// Whether the small files were due.
        var includesLogs = false
    }

    /// Verifies what is due. A file that cannot be opened is left to the checks for missing files.
    mutating func step() -> Findings {
        var findings = Findings()
        let began = Mailbox.clock
        guard began >= self.restsUntil else { return findings }
        let period = self.engine.scrubPeriod
        if began - self.logsVerifiedAt >= min(period, Self.logIntervalMax) {
            self.logsVerifiedAt = began
            findings.includesLogs = true
            findings.hasDamagedLog = self.names(endingIn: ".log").contains { self.isDamaged(log: $0) }
            findings.hasDamagedManifest = !ManifestFiles(store: self.store).areIntact
            if self.pending.isEmpty { self.beginPass() }
        }
        if let (name, share) = self.pending.last, Double(began - self.fileVerifiedAt) >= Double(period) * share {
            self.pending.removeLast()
            self.fileVerifiedAt = began
            findings.damagedTable = self.verify(name)
        }
        let ended = Mailbox.clock
        self.restsUntil = ended + (ended - began) * Self.restFactor
        return findings
    }

    private var store: String { self.engine.database.path }

    private func names(endingIn suffix: String) -> [String] {
        Files.names(inDirectory: self.store).filter { $0.hasSuffix(suffix) }
    }

    /// The order is random, so that a node which restarts often does not verify the same files each time.
    private mutating func beginPass() {
        let names = Files.names(inDirectory: self.store).filter {
            $0.hasSuffix(".ldb") || $0.hasPrefix(ValueFiles.prefix)
        }
        let sizes = names.map { Double(Files.size("\(self.store)/\($0)") ?? 0) }
        let total = max(1, sizes.reduce(0, +))
        self.pending = zip(names, sizes).map { (name: $0, share: $1 / total) }.shuffled()
    }

    /// Returns the number of the file if it is a damaged table. A value file is only dropped from the kernel's cache, so
    /// that the scrub of the records reads it from the disk.
    private func verify(_ name: String) -> UInt64? {
        let path = "\(self.store)/\(name)"
        Files.dropCache(of: path)
        // A table that is being written has no size yet.
        guard let number = Manifest.numbers(".ldb", among: [name]).first,
            let size = self.engine.database.tableSizes[number], let bytes = try? Files.read(path)
        else { return nil }
        let table = Manifest.Table(bytes: Int(size), keys: KeyRange(first: [], last: []))
        return PatchedTable(bytes, table) == nil ? nil : number
    }

    /// The log is read twice, because a write in progress can look like damage once.
    private func isDamaged(log name: String) -> Bool {
        let path = "\(self.store)/\(name)"
        guard let first = try? LogTail.contents(ofFile: path) else { return false }
        // The rest stays cached, or each later write would have to read its page first.
        if first.validBytes > 0 { Files.dropCache(of: path, bytes: first.validBytes) }
        guard let second = try? LogTail.contents(ofFile: path) else { return false }
        return second.validBytes < first.validBytes
            || second.validBytes == first.validBytes && first.ending != .intact && second.ending != .intact
    }
}
