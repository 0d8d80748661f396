import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreStorage
import NIOCore

extension ChangeLogState {
    /// Restores the log's state from the data that was recovered from the disk.
    init(_ recovered: RecoveredState, _ document: RegionDocument, _ options: RegionOptions, at now: Instant) {
        let watchLeft = options.watchSpan / 24 * Int64(min(24, document.watchedFor))
        // If the stored `LogRuns` cannot be decoded, their feed tokens are treated as a gap, which is safe.
        let runs = recovered.logRuns.flatMap { try? LogRuns(fieldBytes: $0) }
        self.init(
            extent: recovered.changes, runs: runs, mayLackWrites: recovered.mayHaveForgotten,
            isUntouched: recovered.counterFloor == 1,
            watchedUntil: watchLeft > .zero ? now.advanced(by: watchLeft) : nil)
    }
}

/// Control of the change log, which is on while a region is linked or the feed has readers.
extension Node {
    mutating func askLog(_ request: LogRequest, _ work: RegionWork) {
        if case .note = request { self.changeLog.noteWrite() }
        self.store(.changes(self.diskTag(.region(work)), request))
    }

    var watchedFor: TimeSpan { self.changeLog.watchedFor(at: self.now.instant) }

    /// `watchedFor` in 24ths of `watchSpan`, rounded up.
    var watchedParts: UInt64 {
        UInt64((self.watchedFor.seconds / self.options.regions.watchSpan.seconds * 24).rounded(.up))
    }

    /// Extends the time for which the log is kept for feed readers to another member's remaining time, but only if that
    /// is much longer than the local time. Otherwise members would keep extending each other's time forever.
    mutating func noteWatched(elsewhereFor milliseconds: UInt64) {
        let whole = self.options.regions.watchSpan
        let span = TimeSpan.milliseconds(min(Int64(clamping: milliseconds), whole.wholeMilliseconds))
        if span.nanoseconds > self.watchedFor.nanoseconds + whole.nanoseconds / 12 { self.watch(for: span) }
    }

    mutating func watch(for span: TimeSpan) {
        let isNew = self.changeLog.watch(until: self.now.instant.advanced(by: span))
        if isNew { self.keepRegions() }
        self.turnLog()
    }

    mutating func turnLog() {
        let isWanted = self.isLinked || self.watchedFor > .zero
        let turn = self.changeLog.beginTurn(
            isWanted: isWanted, hasPutsInFlight: self.puts.count > 0)
        guard let turn else { return }
        switch turn {
        case .off: self.askLog(.turn(epoch: 0), .turned)
        case .onFromFirstWrite: self.askLog(.turn(epoch: ChangeLogState.firstEpoch), .turned)
        case .onWithNewEpoch: self.askLog(.turn(epoch: self.newLogID()), .turned)
        case .newRun:
            let id = self.newLogID()
            self.changeLog.beginRun(id)
            let tag = self.diskTag(.region(.turned))
            self.store(.keep(tag, document: .logRuns, self.changeLog.runs.fieldBytes))
        }
    }

    /// Returns a new ID for an epoch or a run. It depends on the node's start time, so a node that is started from a
    /// copy of this disk chooses a different ID.
    private func newLogID() -> UInt64 { self.regions.nextTag() & 0xFFFF_FFFF | 1 << 32 }

    mutating func onLogTurned(_ extent: LogExtent) {
        for question in self.changeLog.endTurn(epoch: extent.epoch) { self.readLog(question) }
    }

    mutating func continueLog() {
        self.turnLog()
        if self.watchedFor == .zero, self.regions.kept?.watchedFor == 0 { self.changeLog.endWatch() }
        if self.isOut, !self.hasOtherRing, !self.mayAppendToChangeLog { self.changeLog.finish(at: self.now.instant) }
        guard !self.draining,
            let position = self.changeLog.beginTrim(
                needed: self.firstNeededLogPosition, bytesMax: self.options.regions.logBytesMax,
                isPeriodic: self.now.instant >= self.regions.secondAt)
        else { return }
        self.askLog(.trim(before: position), .trimmed)
    }

    /// The first log position that must be kept. Feed readers may need the whole log, and each region needs the entries
    /// from its stored position on.
    private var firstNeededLogPosition: UInt64 {
        guard self.watchedFor == .zero, let document = self.regions.kept else { return 0 }
        return document.notes.map(\.position).min() ?? self.changeLog.extent.end
    }

    /// Whether feed readers have had time to reach the end of this leaving node's log.
    var hasServedReaders: Bool {
        self.watchedFor == .zero || self.changeLog.finalAt.map { self.now.instant.since($0) > .seconds(5) } ?? false
    }

    /// Logs a change of a key that no put of this node has made.
    mutating func logChange(of name: ObjectName) {
        self.changeLog.noteWrite()
        guard self.changeLog.isInUse || self.isLinked else { return }
        self.askLog(.note([LoggedName(name, .own)], at: self.now.wall), .noted)
    }

    /// Logs a transaction's records that are merged here, before its prepared state is removed. If a record's author is
    /// known and reachable, only the author logs it.
    mutating func logChanges(of part: Participation) {
        self.changeLog.noteWrite()
        guard self.changeLog.isInUse || self.isLinked else { return }
        var names: [LoggedName] = []
        for one in part.records {
            let versions =
                self.showsOne(in: one.name.bucket) ? (try? Siblings(encoded: one.record))?.versions ?? [] : []
            if versions.count == 1, let writer = versions[0].dot.node.writer(among: part.parties?.holders ?? []),
                writer != self.me, self.isReachable(writer)
            {
                continue
            }
            names.append(LoggedName(one.name, .own))
        }
        if !names.isEmpty { self.askLog(.note(names, at: self.now.wall), .noted) }
    }
}
