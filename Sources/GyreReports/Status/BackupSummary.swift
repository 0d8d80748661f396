package import GyreAdmin

/// The age and result of the backups to each destination, based on the newest records of any node.
package struct BackupSummary: Sendable {
    /// Sorted by destination.
    package let records: [BackupRecord]
    private let now: UInt64

    /// Merges what the nodes have answered.
    package init(_ answers: [BackupsQuestion.Answer] = []) {
        let now = answers.map(\.now).max() ?? 0
        var ledger = BackupLedger()
        for answer in answers { ledger.merge(answer.ledger, at: now) }
        self.records = ledger.records(at: now)
        self.now = now
    }

    /// One line for each destination that has a maximum age. Of the other destinations, only the most recently used
    /// gets a line. A destination with several endpoints has a line for each.
    package var lines: [String] {
        let manual = self.records.filter { $0.maxAgeMilliseconds == nil }.max { $0.updated < $1.updated }
        let shown = self.records.filter { $0.maxAgeMilliseconds != nil || $0 == manual }.map(\.location)
        return self.records.filter { shown.contains($0.location) }.map(self.line)
    }

    /// A sentence for each destination that is overdue.
    package var problems: [String] {
        self.records.filter { $0.isOverdue(at: self.now) }.map { record in
            let limit = ageText(seconds: (record.maxAgeMilliseconds ?? 0) / 1_000)
            return "the backup to \(self.title(of: record)) is overdue: none has succeeded in the last \(limit). "
                + "Check the scheduled job, or run 'gyre backup DESTINATION --forget' if it is no longer needed"
        }
    }

    /// The destination, with its endpoint if another record has the same location.
    private func title(of record: BackupRecord) -> String {
        guard let endpoint = record.endpoint, self.records.count(where: { $0.location == record.location }) > 1 else {
            return record.location
        }
        return "\(record.location) at \(endpoint)"
    }

    private func hasFailed(_ record: BackupRecord) -> Bool { record.lastFailure(at: self.now) > record.succeeded }

    private func seconds(since time: UInt64) -> UInt64 { (self.now - min(self.now, time)) / 1_000 }

    private func line(_ record: BackupRecord) -> String {
        func age(_ time: UInt64) -> String { ageText(seconds: self.seconds(since: time)) }
        var parts: [String] = []
        if let started = record.runningSince(at: self.now) { parts.append("running for \(age(started))") }
        if self.hasFailed(record) {
            let failure =
                switch record.defect(at: self.now) {
                case .inconsistent: "stored a backup that is not consistent"
                case .cleanup: "failed to delete old backups"
                case nil: "failed"
                }
            parts.append("\(failure) \(age(record.lastFailure(at: self.now))) ago")
        }
        parts.append(record.succeeded > 0 ? "last succeeded \(age(record.succeeded)) ago" : "has never succeeded")
        return "backup to \(self.title(of: record)): \(parts.joined(separator: ", "))"
    }

    var json: JSONText { .list(self.records.map(self.document)) }

    private func document(_ record: BackupRecord) -> JSONText {
        func time(_ milliseconds: UInt64) -> JSONText { milliseconds > 0 ? .unsigned(milliseconds) : .null }
        let hasSucceeded = record.succeeded > 0
        let result: JSONText = self.hasFailed(record) ? .text("failed") : hasSucceeded ? .text("succeeded") : .null
        let age: JSONText = hasSucceeded ? .unsigned(self.seconds(since: record.succeeded)) : .null
        let maxAge: JSONText = record.maxAgeMilliseconds.map { .number(Double($0) / 1_000) } ?? .null
        let defect = self.hasFailed(record) ? record.defect(at: self.now) : nil
        let fields: [(String, JSONText)] = [
            ("destination", .text(record.location)),
            ("endpoint", record.endpoint.map(JSONText.text) ?? .null),
            ("result", result),
            ("failure", defect.map { .text($0.rawValue) } ?? .null),
            ("running", .bool(record.runningSince(at: self.now) != nil)),
            ("overdue", .bool(record.isOverdue(at: self.now))),
            ("age_s", age),
            ("max_age_s", maxAge),
            ("last_success_ms", time(record.succeeded)),
            ("last_failure_ms", time(record.lastFailure(at: self.now))),
            ("summary", .text(self.line(record))),
        ]
        return .object(fields)
    }
}
