import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreStorage

/// What a node knows of its change log.
struct LogState {
    /// That of a log which began before its node's first write.
    static let firstEpoch: UInt64 = 1

    var extent: LogExtent
    /// Whether the disk's epoch is of a life whose last writes it may lack.
    var isBroken: Bool
    var isTurning = false
    var isTrimming = false
    /// Counts the updates that the disk has answered, and how many they were at the last trim.
    var updates: UInt64 = 0
    var trimmedAt: UInt64 = 0
    /// Whether nothing was ever to be logged on this disk.
    var isUntouched: Bool
    /// Until then it is kept for readers of the feed.
    var watchedUntil: Instant?
    /// Their questions, while it is being turned on.
    var questions: [FeedQuestion] = []
    /// Since when the node, which leaves, logs nothing more.
    var finalAt: Instant?

    var isOn: Bool { self.extent.epoch != 0 && !self.isBroken && !self.isTurning }
    var isInUse: Bool { self.extent.epoch != 0 || self.extent.start < self.extent.end || self.watchedUntil != nil }

    /// Answers to reads may be overtaken.
    mutating func note(_ extent: LogExtent) {
        (self.extent.start, self.extent.end) = (max(self.extent.start, extent.start), max(self.extent.end, extent.end))
    }
}

extension RegionState {
    convenience init(_ recovered: RecoveredState, _ options: RegionOptions, at now: Now) throws(RegionDocumentError) {
        let document = try RegionDocument(recovered.regions, region: options.name)
        let left = options.watchSpan / 24 * Int64(min(24, document.watchedFor))
        let log = LogState(
            extent: recovered.changes, isBroken: recovered.mayHaveForgotten && recovered.changes.epoch != 0,
            isUntouched: recovered.counterFloor == 1, watchedUntil: left > .zero ? now.instant.advanced(by: left) : nil)
        let number = StableHash.xxh3(recovered.counterFloor, seed: now.wall.milliseconds)
        self.init(document, log: log, life: NodeLife(number: number, floor: recovered.counterFloor))
    }
}

/// The change log runs while a region is linked or the feed is read.
extension Node {
    mutating func askLog(_ request: LogRequest, _ work: RegionWork) {
        if case .note = request { self.regions.log.isUntouched = false }
        self.store(.changes(self.diskTag(.region(work)), request))
    }

    var watchedFor: TimeSpan { max(.zero, self.regions.log.watchedUntil?.since(self.now.instant) ?? .zero) }

    /// The same in 24ths of the whole span, rounded up.
    var watchedParts: UInt64 {
        UInt64((self.watchedFor.seconds / self.options.regions.watchSpan.seconds * 24).rounded(.up))
    }

    /// Only what is far longer counts, or members would keep the log on by telling each other.
    mutating func noteWatched(elsewhereFor milliseconds: UInt64) {
        let whole = self.options.regions.watchSpan
        let span = TimeSpan.milliseconds(min(Int64(clamping: milliseconds), whole.wholeMilliseconds))
        if span.nanoseconds > self.watchedFor.nanoseconds + whole.nanoseconds / 12 { self.watch(for: span) }
    }

    mutating func watch(for span: TimeSpan) {
        let isNew = self.regions.log.watchedUntil == nil
        self.regions.log.watchedUntil = self.now.instant.advanced(by: span)
        if isNew { self.keepRegions() }
        self.turnLog()
    }

    mutating func turnLog() {
        let (log, isWanted) = (self.regions.log, self.isLinked || self.watchedFor > .zero)
        guard !log.isTurning, log.isBroken || isWanted != (log.extent.epoch != 0) else { return }
        let isFirst = log.isUntouched && log.updates == 0 && self.puts.count == 0
        (self.regions.log.isTurning, self.regions.log.isUntouched) = (true, false)
        self.askLog(
            .turn(
                epoch: !isWanted ? 0 : isFirst ? LogState.firstEpoch : self.regions.nextTag() & 0xFFFF_FFFF | 1 << 32),
            .turned)
    }

    mutating func onLogTurned(_ extent: LogExtent) {
        let (state, questions) = (self.regions, self.regions.log.questions)
        (state.log.extent.epoch, state.log.isTurning, state.log.isBroken, state.log.questions) = (
            extent.epoch, false, false, []
        )
        for question in questions { self.readLog(question) }
    }

    mutating func continueLog() {
        let state = self.regions
        self.turnLog()
        if self.watchedFor == .zero, state.kept?.watchedFor == 0 { state.log.watchedUntil = nil }
        if self.isOut, state.log.finalAt == nil, self.otherRing == nil, self.puts.count == 0,
            self.transactions.underWay.isEmpty,
            state.inbox.arrivals.isEmpty
        {
            state.log.finalAt = self.now.instant
        }
        let extent = state.log.extent
        let needed = self.watchedFor > .zero ? 0 : state.kept.map { $0.notes.map(\.position).min() ?? extent.end } ?? 0
        let start = min(extent.end, max(needed, extent.end - min(extent.end, self.options.regions.logBytesMax)))
        // The answer also says how far the log has grown.
        let hasGrown = state.log.updates != state.log.trimmedAt
        let isDue =
            self.now.instant >= state.secondAt ? hasGrown || start > extent.start : start > extent.start + 2_048
        guard isDue, !state.log.isTrimming, !self.draining else { return }
        (state.log.isTrimming, state.log.trimmedAt) = (true, state.log.updates)
        // In pieces, since the writes of the same commit wait for it.
        let piece = 2_048 + (start - min(start, extent.start)) / 32
        self.askLog(.trim(before: min(start, extent.start + piece)), .trimmed)
    }

    /// Whether readers have had the time to come to the end of the log of this node, which leaves.
    var hasServedReaders: Bool {
        self.watchedFor == .zero || self.regions.log.finalAt.map { self.now.instant.since($0) > .seconds(5) } ?? false
    }

    /// Logs the records of a transaction that are merged here, before its entry goes. Where the author can be told, it alone does.
    mutating func logChanges(of part: Participation) {
        self.regions.log.isUntouched = false
        guard self.regions.log.isInUse || self.isLinked else { return }
        var names: [LoggedName] = []
        for one in part.records {
            let versions =
                self.mergesByRules(in: one.name.bucket) ? (try? Siblings(encoded: one.record))?.versions ?? [] : []
            if versions.count == 1, versions[0].dot.node != self.me,
                part.parties?.holders.contains(versions[0].dot.node) ?? false,
                self.isReachable(versions[0].dot.node)
            {
                continue
            }
            names.append(LoggedName(one.name, .own))
        }
        if !names.isEmpty { self.askLog(.note(names, at: self.now.wall), .noted) }
    }
}
