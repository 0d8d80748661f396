/// What is known about the backups to one destination. Times are cluster time in milliseconds since 1970, or 0 for never.
///
/// Records are stored and exchanged as JSON, so a field that is added must be optional.
package struct BackupRecord: Codable, Hashable, Sendable {
    /// One run of `gyre backup`. A record keeps only the latest.
    struct Run: Codable, Hashable, Sendable {
        var id: UInt64
        var started: UInt64
        /// When the last `BackupNotice` of this run arrived.
        var heard: UInt64
        var isEnded: Bool
    }

    /// The setting of `--max-age`.
    struct Limit: Codable, Hashable, Sendable {
        var milliseconds: UInt64
        /// When a maximum age was first set. Until a backup succeeds, the age is measured from this time.
        var since: UInt64
        /// When the maximum age was last set. In a merge, the later setting wins.
        var changed: UInt64
    }

    /// The latest run that failed although it stored a backup.
    struct Flaw: Codable, Hashable, Sendable {
        var defect: BackupNotice.Defect
        var time: UInt64
    }

    /// An `s3://` URL cannot contain a question mark.
    static let endpointSeparator = "?endpoint="
    /// A timestamp that is further in the future than this is assumed to come from a wrong clock.
    private static let skewMillisecondsMax: UInt64 = 60_000

    /// The `location`, followed by `endpointSeparator` and the `endpoint` if there is one.
    package let destination: String
    /// When the last successful backup ended.
    package private(set) var succeeded: UInt64 = 0
    private var failed: UInt64 = 0
    /// Everything up to this time was cleared with `--forget`.
    private(set) var forgotten: UInt64 = 0
    private var run: Run?
    private var limit: Limit?
    private var flaw: Flaw?

    init(destination: String) { self.destination = destination }

    // MARK: - Reading

    /// The directory or `s3://` URL.
    package var location: String {
        self.separator.map { String(self.destination[..<$0.lowerBound]) } ?? self.destination
    }

    /// The URL of the S3 service; nil for a directory, or if the backup did not report it.
    package var endpoint: String? { self.separator.map { String(self.destination[$0.upperBound...]) } }

    private var separator: Range<String.Index>? {
        self.destination.hasPrefix("s3://") ? self.destination.firstRange(of: Self.endpointSeparator) : nil
    }

    /// What is wrong with the run that failed last, if it stored a backup.
    package func defect(at now: UInt64) -> BackupNotice.Defect? {
        self.flaw.flatMap { $0.time == self.lastFailure(at: now) ? $0.defect : nil }
    }

    /// The greatest allowed age of the last successful backup; nil if none was set.
    package var maxAgeMilliseconds: UInt64? { self.limit?.milliseconds }

    /// When the destination first got a maximum age.
    package var monitoredSince: UInt64 { self.limit?.since ?? 0 }

    /// The time of the latest event. The periodic notices of a running backup do not count as events.
    package var updated: UInt64 {
        max(self.succeeded, self.failed, self.forgotten, self.run?.started ?? 0, self.limit?.changed ?? 0)
    }

    /// Whether nothing has happened since the destination was forgotten.
    var isEmpty: Bool { self.updated == self.forgotten }

    /// When the run that is in progress started; nil if there is none.
    package func runningSince(at now: UInt64) -> UInt64? {
        guard let run = self.run, !run.isEnded else { return nil }
        return now - min(now, run.heard) < BackupNotice.leaseMilliseconds ? run.started : nil
    }

    /// The time of the last failure. An interrupted run is dated by its start, so that a node that missed only the end of
    /// a successful run does not report a failure after that success.
    package func lastFailure(at now: UInt64) -> UInt64 {
        guard let run = self.run, !run.isEnded, self.runningSince(at: now) == nil else { return self.failed }
        return max(self.failed, run.started)
    }

    /// Whether the last successful backup is older than the maximum age.
    package func isOverdue(at now: UInt64) -> Bool {
        guard let limit = self.limit else { return false }
        let start = self.succeeded > 0 ? self.succeeded : limit.since
        return now - min(now, start) > limit.milliseconds
    }

    /// Returns a copy without timestamps that are too far in the future. They would hide later events and overdue
    /// backups.
    func plausible(at now: UInt64) -> BackupRecord {
        func isFuture(_ time: UInt64) -> Bool { time - min(time, now) > Self.skewMillisecondsMax }
        var record = self
        if isFuture(record.succeeded) { record.succeeded = 0 }
        if isFuture(record.failed) { record.failed = 0 }
        if let flaw = record.flaw, isFuture(flaw.time) { record.flaw = nil }
        if isFuture(record.forgotten) { record.forgotten = 0 }
        if let run = record.run, isFuture(max(run.started, run.heard)) { record.run = nil }
        if let limit = record.limit, isFuture(max(limit.since, limit.changed)) {
            let oldest = record.forgotten + 1
            record.limit = Limit(milliseconds: limit.milliseconds, since: min(limit.since, oldest), changed: oldest)
        }
        return record
    }

    /// The copy that is stored on disk. It omits `Run.heard`, so that the periodic notices of a run cause no disk
    /// writes.
    var durable: BackupRecord {
        var record = self
        if let run = self.run { record.run?.heard = run.started }
        return record
    }

    // MARK: - Changing

    /// The time for a new event. Events keep their order even if the clock steps back.
    private func nextTime(at now: UInt64) -> UInt64 { max(now, self.updated + 1) }

    private func isBusy(besides id: UInt64, at now: UInt64) -> Bool {
        self.run?.id != id && self.runningSince(at: now) != nil
    }

    mutating func setMaxAge(milliseconds: UInt64, at now: UInt64) {
        let time = self.nextTime(at: now)
        self.limit = Limit(milliseconds: milliseconds, since: self.limit?.since ?? time, changed: time)
    }

    /// Takes over the maximum age of `other` and its deadline, unless this record has its own.
    mutating func inheritLimit(of other: BackupRecord, at now: UInt64) {
        guard self.limit == nil, let limit = other.limit else { return }
        let since = other.succeeded > 0 ? other.succeeded : limit.since
        self.limit = Limit(milliseconds: limit.milliseconds, since: since, changed: self.nextTime(at: now))
    }

    /// Records that a run has started or is still running. A second run is recorded only once the first has ended or
    /// timed out.
    mutating func noteRunning(_ id: UInt64, at now: UInt64) {
        if let run = self.run, run.id == id {
            self.run?.heard = max(run.heard, now)
        } else if !self.isBusy(besides: id, at: now) {
            let time = self.nextTime(at: now)
            self.failed = self.lastFailure(at: now)
            self.run = Run(id: id, started: time, heard: time, isEnded: false)
        }
    }

    mutating func noteSuccess(_ id: UInt64, at now: UInt64) {
        self.succeeded = self.end(id, at: now)
    }

    /// Records that a run has failed. The failure is ignored if the run overlapped with another run, because it then
    /// failed only by being refused.
    mutating func noteFailure(_ id: UInt64, elapsedMilliseconds: UInt64, defect: BackupNotice.Defect?, at now: UInt64) {
        if self.isBusy(besides: id, at: now) { return }
        let started = now - min(now, elapsedMilliseconds)
        if self.run?.id != id, self.succeeded > started { return }
        self.failed = self.end(id, at: now)
        if let defect { self.flaw = Flaw(defect: defect, time: self.failed) }
    }

    /// Marks a run as ended, and returns the time of its result.
    private mutating func end(_ id: UInt64, at now: UInt64) -> UInt64 {
        let time = self.nextTime(at: now)
        if self.run?.id == id {
            self.run?.isEnded = true
        } else {
            self.failed = self.lastFailure(at: now)
            self.run = Run(id: id, started: time, heard: time, isEnded: true)
        }
        return time
    }

    mutating func forget(at now: UInt64) { self.clear(through: self.nextTime(at: now)) }

    mutating func clear(through time: UInt64) {
        self.forgotten = max(self.forgotten, time)
        if self.succeeded <= time { self.succeeded = 0 }
        if self.failed <= time { self.failed = 0 }
        if let flaw = self.flaw, flaw.time <= time { self.flaw = nil }
        if let run = self.run, run.started <= time { self.run = nil }
        guard let limit = self.limit else { return }
        if limit.changed <= time {
            self.limit = nil
        } else if limit.since <= time {
            self.limit?.since = limit.changed
        }
    }

    /// Merges another node's record of the same destination into this one.
    mutating func merge(_ other: BackupRecord) {
        var other = other
        other.clear(through: self.forgotten)
        self.clear(through: other.forgotten)
        self.succeeded = max(self.succeeded, other.succeeded)
        self.failed = max(self.failed, other.failed)
        self.flaw = [self.flaw, other.flaw].compactMap { $0 }.max {
            ($0.time, $0.defect.rawValue) < ($1.time, $1.defect.rawValue)
        }
        self.run = Self.merged(self.run, other.run)
        self.limit = Self.merged(self.limit, other.limit)
    }

    private static func merged(_ first: Run?, _ second: Run?) -> Run? {
        guard let first, let second else { return first ?? second }
        guard first.id == second.id else {
            return (first.started, first.id) > (second.started, second.id) ? first : second
        }
        return Run(
            id: first.id, started: max(first.started, second.started), heard: max(first.heard, second.heard),
            isEnded: first.isEnded || second.isEnded)
    }

    private static func merged(_ first: Limit?, _ second: Limit?) -> Limit? {
        guard let first, let second else { return first ?? second }
        var later = (first.changed, first.milliseconds) > (second.changed, second.milliseconds) ? first : second
        later.since = min(first.since, second.since)
        return later
    }
}
