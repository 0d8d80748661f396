import GyreBase

/// The `BackupRecord` of each backup destination. Nodes merge their ledgers, so a node that was down or has just joined
/// catches up.
///
/// Every `now` is the cluster time in milliseconds since 1970.
package struct BackupLedger: Codable, Hashable, Sendable {
    /// The maximum number of records. Beyond that, the oldest record without a maximum age is dropped.
    package static let recordsMax = 32
    /// The maximum number of destinations that can have a maximum age.
    package static let limitsMax = 16
    /// The maximum number of `--forget` commands that are remembered after their records have been dropped.
    package static let forgottenMax = 256
    /// The maximum number of series of backups that are remembered. The least recently used one is dropped.
    package static let seriesMax = 1_024

    /// What remains of a dropped record that had been cleared with `--forget`.
    private struct Forgotten: Codable, Hashable, Sendable {
        /// The hash of the destination. Whole names would make the ledger too large to send.
        let hash: UInt64
        let time: UInt64
    }

    /// The records, sorted by destination. Those cleared with `--forget` are kept, so that an outdated node cannot
    /// bring them back.
    private var records: [BackupRecord] = []
    /// Newest first, or nil if there are none.
    private var forgotten: [Forgotten]?
    /// The highest serial of each series, newest first, or nil if there are none. `--forget` does not remove them.
    private var serials: [BackupSerial]?

    package init() {}

    /// Whether no backup has ever been recorded.
    package var isEmpty: Bool { self.records.isEmpty }

    /// The ledger as it is written to the disk.
    package var durable: BackupLedger {
        var ledger = self
        ledger.records = self.records.map(\.durable)
        return ledger
    }

    /// The records to show, sorted by destination.
    package func records(at now: UInt64) -> [BackupRecord] {
        self.records.map { $0.plausible(at: now) }.filter { !$0.isEmpty }
    }

    /// Whether this cluster has issued `serial`, or a later one in its series.
    package func knows(_ serial: BackupSerial) -> Bool {
        self.serials?.contains { $0.series == serial.series && $0.number >= serial.number } ?? false
    }

    /// The serial for a new backup.
    package func nextSerial(in series: UInt64) -> BackupSerial {
        BackupSerial(series: series, number: min(self.serials?.first?.number ?? 0, .max - 1) + 1)
    }

    /// Records a notice. Returns false if its maximum age was not set because of `limitsMax`.
    package mutating func apply(_ notice: BackupNotice, at now: UInt64) -> Bool {
        if let serial = notice.serial { self.remember([serial]) }
        var record = self.record(of: notice.recordName, at: now)
        if notice.endpoint != nil, notice.event == .succeeded || notice.maxAgeMilliseconds != nil {
            self.retire(notice.destination, for: &record, at: now)
        }
        let others = self.records.count { $0.maxAgeMilliseconds != nil && $0.destination != record.destination }
        let mayHaveLimit = others < Self.limitsMax || record.maxAgeMilliseconds != nil
        if let milliseconds = notice.maxAgeMilliseconds, mayHaveLimit {
            record.setMaxAge(milliseconds: milliseconds, at: now)
        }
        switch notice.event {
        case .reserve, .withdraw: break
        case .running: record.noteRunning(notice.run, at: now)
        case .succeeded: record.noteSuccess(notice.run, at: now)
        case .failed:
            record.noteFailure(
                notice.run, elapsedMilliseconds: notice.elapsedMilliseconds ?? 0, defect: notice.defect, at: now)
        case .forget: record.forget(at: now)
        }
        self.store(record)
        return mayHaveLimit || notice.maxAgeMilliseconds == nil
    }

    /// Merges the ledger of another node into this one.
    package mutating func merge(_ other: BackupLedger, at now: UInt64) {
        if let serials = other.serials { self.remember(serials) }
        if let forgotten = other.forgotten {
            self.remember(forgotten)
            self.records = self.records.map { self.record(of: $0.destination, at: now) }
        }
        for theirs in other.records.prefix(Self.recordsMax) where BackupNotice.isName(theirs.destination) {
            var record = self.record(of: theirs.destination, at: now)
            record.merge(theirs.plausible(at: now))
            self.store(record)
        }
    }

    /// Ends the record that versions before 0.25.0 kept for all endpoints of a location. No backup would update it, so
    /// it would stay overdue.
    private mutating func retire(_ location: String, for successor: inout BackupRecord, at now: UInt64) {
        var shared = self.record(of: location, at: now)
        guard !shared.isEmpty else { return }
        successor.inheritLimit(of: shared, at: now)
        shared.forget(at: now)
        self.store(shared)
    }

    private func record(of destination: String, at now: UInt64) -> BackupRecord {
        let known = self.records.first { $0.destination == destination }
        var record = known?.plausible(at: now) ?? BackupRecord(destination: destination)
        let hash = StableHash.xxh3(destination)
        // A time in the future comes from a wrong clock, and would hide later backups.
        if let entry = self.forgotten?.first(where: { $0.hash == hash && $0.time <= now }) {
            record.clear(through: entry.time)
        }
        return record
    }

    private mutating func remember(_ entries: [Forgotten]) {
        var hashes: Set<UInt64> = []
        let all = ((self.forgotten ?? []) + entries).sorted { ($0.time, $0.hash) > ($1.time, $1.hash) }
        self.forgotten = Array(all.filter { hashes.insert($0.hash).inserted }.prefix(Self.forgottenMax))
    }

    private mutating func remember(_ serials: [BackupSerial]) {
        var series: Set<UInt64> = []
        let all = ((self.serials ?? []) + serials).sorted { ($0.number, $0.series) > ($1.number, $1.series) }
        self.serials = Array(all.filter { series.insert($0.series).inserted }.prefix(Self.seriesMax))
    }

    private mutating func store(_ record: BackupRecord) {
        guard record.updated > 0 else { return }
        self.records.removeAll { $0.destination == record.destination }
        self.records.append(record)
        if self.records.count > Self.recordsMax {
            self.records.sort(by: Self.isMoreImportant)
            let dropped = self.records.removeLast()
            if dropped.forgotten > 0 {
                self.remember([Forgotten(hash: StableHash.xxh3(dropped.destination), time: dropped.forgotten)])
            }
        }
        self.records.sort { $0.destination < $1.destination }
    }

    private static func isMoreImportant(_ first: BackupRecord, than second: BackupRecord) -> Bool {
        let hasLimit = first.maxAgeMilliseconds != nil
        if hasLimit != (second.maxAgeMilliseconds != nil) { return hasLimit }
        return (first.updated, first.destination) > (second.updated, second.destination)
    }
}
