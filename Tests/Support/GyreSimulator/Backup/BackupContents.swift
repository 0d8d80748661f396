import GyreBase
import GyreCausality
import GyreMessages
import GyreRedis
import NIOCore

/// The records of one simulated backup, and the checks of its consistency (INV 40).
struct BackupContents {
    private var records: [ObjectName: Siblings] = [:]

    /// The records in storage order.
    var sorted: [NamedRecord] {
        self.records.sorted { $0.key < $1.key }.map { NamedRecord(name: $0.key, record: $0.value.encoded) }
    }

    mutating func merge(_ entries: [NamedRecord]) throws(Violation) {
        for entry in entries {
            guard let siblings = try? Siblings(encoded: entry.record), !siblings.hasTail else {
                throw Violation("INV 40", "a backup got no whole record of \(String(buffer: entry.name.key))")
            }
            self.records[entry.name, default: Siblings()].merge(siblings)
        }
    }

    /// Checks the backup. `began` is the start time of its last cut attempt.
    func check(against clients: BackupClients, began: Instant) throws(Violation) {
        // The backup must contain every write acknowledged before `horizon`. That is the start of the cut or, if later,
        // the start of the newest write that the backup contains.
        var horizon = began
        for (number, note) in clients.notes.enumerated() where self.version(BackupClients.noteKey(number)) != nil {
            horizon = max(horizon, note.began)
        }
        try self.checkNotes(clients.notes, horizon: horizon)
        try self.checkBank(least: clients.transfersAt.count { $0 < horizon })
        for number in 0..<BackupClients.renamedCount {
            let keys = BackupClients.renamedKeys(number)
            let count = keys.count { self.version($0) != nil }
            guard count == 1 else { throw Violation("INV 40", "a backup has \(count) of the keys \(keys)") }
        }
        try self.checkJobs()
    }

    /// Whether a list has segments.
    var hasLongList: Bool { BackupClients.lists.contains { self.collection($0)?.isLong ?? false } }

    private func version(_ name: ObjectName) -> Version? {
        self.records[name]?.merged(at: WallTime(milliseconds: 1)).versions.first { !$0.isEnded }
    }

    private func version(_ key: String) -> Version? { RedisHistory.name(key).flatMap { self.version($0) } }

    private func collection(_ key: String) -> Collection? { self.version(key).flatMap { Collection($0) } }

    private func checkNotes(_ notes: [BackupClients.Note], horizon: Instant) throws(Violation) {
        for (number, note) in notes.enumerated() {
            let key = BackupClients.noteKey(number)
            let isPresent = self.version(key) != nil
            if let setAt = note.setAt, setAt < horizon, !note.mayBeDeleted, !isPresent {
                throw Violation("INV 40", "a backup of \(horizon) lacks \(key), which was acknowledged at \(setAt)")
            }
            if let deletedAt = note.deletedAt, deletedAt < horizon, isPresent {
                throw Violation("INV 40", "a backup of \(horizon) has \(key), which was deleted at \(deletedAt)")
            }
        }
    }

    private func checkBank(least: Int) throws(Violation) {
        func number(_ value: ByteBuffer?) -> Int { Int(value.flatMap(Counter.number) ?? 0) }
        let counts = Bank.twins.map { number(self.version($0)?.value) }
        let ledger = self.collection(Bank.ledger)?.value(of: ByteBuffer(string: "sum"), at: 0)
        let balances = Bank.accounts.map { number(self.version($0)?.value) } + [number(ledger)]
        guard counts[0] == counts[1], counts[0] >= least, balances.reduce(0, +) == 0 else {
            throw Violation(
                "INV 40", "a backup has the balances \(balances) and the counts \(counts) after \(least) transfers")
        }
    }

    private func checkJobs() throws(Violation) {
        var jobs: [Int] = []
        for key in BackupClients.lists {
            guard let head = self.collection(key) else { continue }
            var values: [SegmentID: ByteBuffer] = [:]
            for segment in head.segments {
                values[segment.id] = self.version(segment.id.name).flatMap { Collection($0) }?.segmentBytes
            }
            guard let list = head.expanded(from: values) else {
                throw Violation("INV 40", "a backup lacks a segment of \(key)")
            }
            jobs += (0..<list.length).map { Reply.bulk(list[$0].value).number }
        }
        guard jobs.sorted() == Array(1...BackupClients.jobCount) else {
            throw Violation("INV 40", "a backup does not have every job once: \(jobs.sorted())")
        }
    }
}
