public import GyreBase
public import GyreMessages
public import GyreStorage

/// One member's part of a request to the change feed.
public struct FeedQuestion {
    /// The node that received the reader's request. `tag` identifies the request on that node.
    public let asker: NodeID
    public let tag: UInt64
    let request: FeedRequest
    /// Whether the node is leaving and had stopped adding entries when the log was read.
    var isFinal = false

    public init(asker: NodeID, tag: UInt64, request: FeedRequest) {
        self.asker = asker
        self.tag = tag
        self.request = request
    }
}

/// A node's in-memory state of its change log (docs/internals/regions.md). The storage engine writes the entries; see
/// `ChangeLog`.
public struct ChangeLogState {
    /// A request to the disk to turn the log on or off, or to begin a new run.
    public enum Turn {
        case off
        /// The log starts before the node's first write, so it is complete.
        case onFromFirstWrite
        /// The log starts with a new epoch, because writes may be missing from it.
        case onWithNewEpoch
        /// The log keeps its epoch, and the disk records a new run. See `LogRuns`.
        case newRun
    }

    /// The epoch of a log that began before its node's first write.
    static let firstEpoch: UInt64 = 1
    /// The maximum number of `FeedQuestion`s that wait for the log to be turned on.
    public static let questionsMax = 256
    /// The base amount that one trim removes. More unneeded log than this triggers a trim between the periodic ones.
    private static let trimBytes: UInt64 = 2_048

    /// The part of the log that is known to be on the disk.
    public private(set) var extent: LogExtent
    /// The runs of the current epoch, one for each start of the node. An epoch is a period in which the log missed no
    /// write.
    public private(set) var runs: LogRuns
    /// Whether the current run still belongs to an earlier start of the node.
    private var needsRun: Bool
    /// Counts the completed writes that may have added entries.
    public private(set) var updates: UInt64 = 0
    /// When the log became final because the node is leaving; nil before that.
    public private(set) var finalAt: Instant?
    /// Whether the log may lack changes, such as the last writes before a restart. If so, it needs a new epoch.
    private var isBroken: Bool
    /// Whether this disk has never had a write that belongs in the log.
    private var isUntouched: Bool
    private var isTurning = false
    private var isTrimming = false
    private var updatesAtLastTrim: UInt64 = 0
    /// The log is kept for readers of the feed until this time.
    private var watchedUntil: Instant?
    private var waitingQuestions: [FeedQuestion] = []

    /// The state at the start of a node.
    public init(
        extent: LogExtent, runs stored: LogRuns? = nil, mayLackWrites: Bool, isUntouched: Bool, watchedUntil: Instant?
    ) {
        var runs = LogRuns(epoch: extent.epoch, end: 0)
        if let stored, stored.epoch == extent.epoch { runs = stored }
        runs.extend(to: extent.end)
        self.runs = runs
        self.needsRun = extent.epoch != 0
        self.extent = extent
        self.isBroken = mayLackWrites && extent.epoch != 0
        self.isUntouched = isUntouched
        self.watchedUntil = watchedUntil
    }

    /// Whether every write is being logged under the present epoch.
    public var isOn: Bool { self.extent.epoch != 0 && !self.isBroken && !self.isTurning }

    /// Whether the log is on, has entries or has readers.
    public var isInUse: Bool {
        self.extent.epoch != 0 || self.extent.start < self.extent.end || self.watchedUntil != nil
    }

    // MARK: - Writes

    /// Records that a write that belongs in the log is about to reach the disk.
    public mutating func noteWrite() { self.isUntouched = false }

    /// Records the completion of a write that may have added an entry.
    public mutating func noteUpdate() { self.updates &+= 1 }

    /// Updates the extent from a disk reply. Replies can arrive out of order, so the extent only moves forward.
    public mutating func note(_ extent: LogExtent) {
        self.extent.start = max(self.extent.start, extent.start)
        self.extent.end = max(self.extent.end, extent.end)
    }

    /// Records that the node is leaving and will add no more entries.
    public mutating func finish(at now: Instant) {
        if self.finalAt == nil { self.finalAt = now }
    }

    // MARK: - Readers

    /// How much longer the log is kept for readers of the feed.
    public func watchedFor(at now: Instant) -> TimeSpan { max(.zero, self.watchedUntil?.since(now) ?? .zero) }

    /// Keeps the log for readers until `deadline`. Returns true if it had no readers.
    public mutating func watch(until deadline: Instant) -> Bool {
        let isNew = self.watchedUntil == nil
        self.watchedUntil = deadline
        return isNew
    }

    /// Stops keeping the log for readers, after that period has expired and the disk has recorded this.
    public mutating func endWatch() { self.watchedUntil = nil }

    /// The position from which a reader continues. Nil if the log lacks changes that the reader needs, or if the reader
    /// has seen changes that are not in this history.
    ///
    /// The first of `places` is the reader's position. A further one marks the end of a page that it has read in part.
    public func resumePosition(of places: [FeedPlace]) -> UInt64? {
        // The reader has no position in this log, perhaps because this member is new. It can start at 0 only in the
        // first epoch, in which the log has all of the node's writes.
        guard let first = places.first else { return self.extent.epoch == Self.firstEpoch ? 0 : nil }
        return places.allSatisfy(self.runs.contains) ? first.position : nil
    }

    /// Records that a reader receives `position` in a page of `epoch`. Returns the run ID for its feed token.
    public mutating func issue(_ position: UInt64, inEpoch epoch: UInt64) -> UInt64 {
        guard epoch == self.runs.epoch else { return epoch }
        self.runs.extend(to: position)
        return self.runs.currentID
    }

    /// Keeps a question until the log is on. A question beyond `questionsMax` is dropped, and its reader times out.
    public mutating func delay(_ question: FeedQuestion) {
        if self.waitingQuestions.count < Self.questionsMax { self.waitingQuestions.append(question) }
    }

    // MARK: - Turning on and off

    /// Records that a key has changed without an entry.
    public mutating func noteLoss() { self.isBroken = self.isBroken || self.extent.epoch != 0 }

    /// Returns the change that the disk has to make, if any. The caller must then call `endTurn` with the disk's reply.
    public mutating func beginTurn(isWanted: Bool, hasPutsInFlight: Bool) -> Turn? {
        guard !self.isTurning else { return nil }
        guard self.isBroken || isWanted != (self.extent.epoch != 0) else {
            guard self.needsRun else { return nil }
            self.isTurning = true
            return .newRun
        }
        let isComplete = self.isUntouched && self.updates == 0 && !hasPutsInFlight
        self.isTurning = true
        self.isUntouched = false
        guard isWanted else { return .off }
        return isComplete ? .onFromFirstWrite : .onWithNewEpoch
    }

    /// Begins the run for `Turn.newRun`. The caller must store `runs`.
    public mutating func beginRun(_ id: UInt64) {
        precondition(self.isTurning && self.needsRun, "no new run of the change log was due")
        self.runs.begin(id, logStart: self.extent.start)
        self.needsRun = false
    }

    /// Completes `beginTurn` after the disk has replied. Returns the `FeedQuestion`s that were waiting for that reply.
    public mutating func endTurn(epoch: UInt64) -> [FeedQuestion] {
        precondition(self.isTurning, "the change log was not being turned on or off")
        let questions = self.waitingQuestions
        if epoch != self.runs.epoch {
            self.runs = LogRuns(epoch: epoch, end: self.extent.end)
            self.needsRun = false
            self.isBroken = false
        }
        self.extent.epoch = epoch
        self.isTurning = false
        self.waitingQuestions = []
        return questions
    }

    // MARK: - Trimming

    /// Returns the position before which the disk has to remove entries, if a trim is due. The caller must then call `endTrim`.
    ///
    /// - Parameters:
    ///   - needed: the first position that a region or a reader still needs.
    ///   - bytesMax: beyond this size the oldest entries are removed even if they are needed.
    ///   - isPeriodic: true once a second. Such a trim is also due after any write, because its reply reports the new end.
    public mutating func beginTrim(needed: UInt64, bytesMax: UInt64, isPeriodic: Bool) -> UInt64? {
        let oldestAllowed = self.extent.end - min(self.extent.end, bytesMax)
        let start = min(self.extent.end, max(needed, oldestAllowed))
        let excess = start - min(start, self.extent.start)
        let hasGrown = self.updates != self.updatesAtLastTrim
        let isDue = isPeriodic ? hasGrown || excess > 0 : excess > Self.trimBytes
        guard isDue, !self.isTrimming else { return nil }
        self.isTrimming = true
        self.updatesAtLastTrim = self.updates
        // The log is trimmed in pieces, because the writes of the same commit wait for the trim.
        return min(start, self.extent.start + Self.trimBytes + excess / 32)
    }

    /// Completes `beginTrim` after the disk has replied.
    public mutating func endTrim() {
        precondition(self.isTrimming, "the change log was not being trimmed")
        self.isTrimming = false
    }

    /// Compares the state with the requests that the disk has not answered.
    public func checkInvariants(turnsInFlight: Int, trimsInFlight: Int) throws(InvariantViolation) {
        try requireTotal("requests to turn the change log", self.isTurning ? 1 : 0, recounted: turnsInFlight)
        try requireTotal("requests to trim the change log", self.isTrimming ? 1 : 0, recounted: trimsInFlight)
        try require(self.extent.start <= self.extent.end, "the change log starts after its end")
        try require(
            self.waitingQuestions.isEmpty || self.isTurning, "readers wait for a change log that is not being turned on"
        )
    }
}
