/// The order in which the backups of a destination were taken. It differs from the order of their names if a clock was
/// wrong.
struct BackupHistory {
    /// The maximum length of `BackupReceipt.takenAfter`.
    private static let takenAfterMax = 1_000
    /// How far a backup's start may lie in the future before the clock counts as wrong.
    private static let skewMillisecondsMax: UInt64 = 600_000

    /// The readable receipts, sorted by the names under which the backups were taken.
    private let receipts: [BackupReceipt]
    /// The backups whose names are later than that of a backup that was taken after them.
    let misdated: Set<String>

    init(_ receipts: [BackupReceipt]) {
        self.receipts = receipts.sorted { $0.backup < $1.backup }
        self.misdated = Set(receipts.flatMap { $0.takenAfter ?? [] })
    }

    /// Reads the receipts, and skips those that are damaged or archived.
    init(of destination: BackupDestination) throws(BackupError) {
        var receipts: [BackupReceipt] = []
        for name in try destination.backups() {
            do throws(BackupError) { receipts.append(try destination.receipt(of: name)) } catch {
                guard !error.isStoreFailure || error.isArchived else { throw error }
            }
        }
        self.init(receipts)
    }

    /// The backup that a cluster took last.
    func latest(of owner: String) -> BackupReceipt? {
        self.receipts.last { $0.owner == owner && !self.misdated.contains($0.backup) }
    }

    /// The value of `takenAfter` for a new backup.
    func names(after new: BackupReceipt) -> [String]? {
        let names = self.receipts.filter { $0.owner == new.owner && $0.backup > new.backup }.map(\.backup)
        return names.isEmpty ? nil : Array(names.suffix(Self.takenAfterMax))
    }

    /// Whether a backup began so long after the time `now` that one of the two clocks must be wrong.
    static func isInFuture(_ receipt: BackupReceipt, at now: UInt64) -> Bool {
        receipt.beganMilliseconds - min(receipt.beganMilliseconds, now) > Self.skewMillisecondsMax
    }
}

extension BackupDestination {
    /// Returns `name` if that backup exists, or the backup that was taken last if `name` is nil.
    ///
    /// - Throws: if the newest backup is dated in the future. A backup with an earlier date may then have newer data.
    package func chosen(_ name: String?, at now: UInt64, warn: (String) -> Void) throws(BackupError) -> String {
        let newest = try self.chosen(name)
        guard name == nil else { return newest }
        let misdated = try BackupHistory(of: self).misdated
        var chosen = newest
        if misdated.contains(newest),
            let latest = try self.backups().last(where: { BackupNames.isBackup($0) && !misdated.contains($0) })
        {
            warn("using backup \(latest), which was taken after \(newest) although its date is earlier")
            chosen = latest
        }
        // Opening the backup reports an unreadable receipt.
        guard let receipt = try? self.receipt(of: chosen), BackupHistory.isInFuture(receipt, at: now) else {
            return chosen
        }
        let earlier = try self.newest { !BackupHistory.isInFuture($0, at: now) }
        throw BackupError(
            "backup \(chosen) is dated in the future, so a clock is or was wrong, and it may not have the newest data. "
                + "Use '--backup \(chosen)' for this backup"
                + (earlier.map { ", or '--backup \($0.name)' for the newest one with a plausible date." } ?? "."))
    }
}
