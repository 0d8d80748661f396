import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import GyreWire
import NIOCore

/// The disk of one simulated node: an in-memory engine behind a queue with realistic latencies.
///
/// Writes wait until the previous batch is synced. They are then written as a group, synced, and only then
/// acknowledged. A group that contains only the merges of transactions is acknowledged without a sync, so a power cut
/// can undo it. The disk has its own random stream, and is not shared between threads.
struct SimDisk: Sendable {
    private(set) var engine: MemoryEngine
    /// The queued foreground writes. They can overtake the writes in `background`.
    private var queue: [StorageRequest] = []
    private var background: [StorageRequest] = []
    /// Whether a batch is being written or synced.
    private(set) var isBusy = false
    /// Whether the group that is being written is answered without a sync.
    private(set) var skipsSync = false
    /// The number of syncs that included a record or a transaction's entry. Syncs caused only by the node's periodic
    /// work do not count.
    private(set) var dataSyncs = 0
    /// Replies that wait for the current sync.
    private var due: [StorageReply] = []
    /// Records that are written but not synced, for the injected bug `readBeforeSync`.
    private var written: [ObjectName: (ByteBuffer, RecordDigest)] = [:]
    /// Records that arrived through read repair, for the injected bug `readRepairWritesLoser`.
    private var repairs: Set<RecordDigest> = []
    /// The tags of hint writes, for the injected bug `countHintInMemory`.
    private var hintTags: Set<StorageTag> = []
    /// For each corrupted object, the record that was on disk before the corruption.
    private var beforeRot: [ObjectName: Siblings] = [:]
    private let bug: PlantedBug?
    private let syncMost: TimeSpan
    private var random: SeededRandom

    /// The maximum number of foreground writes in one group commit.
    static let batchMax = 64
    /// The maximum number of background writes in one group commit. It is small, so that they are often overtaken.
    static let pieceMax = 8

    init(bug: PlantedBug?, syncMost: TimeSpan, hintBytesMax: UInt64, random: SeededRandom) {
        self.engine = MemoryEngine(hintBytesMax: hintBytesMax)
        self.bug = bug
        self.syncMost = syncMost
        self.random = random
    }

    /// The durable record of `name`.
    func storedBody(_ name: ObjectName) -> ByteBuffer? { self.storedBody(RecordPlace(name)) }

    /// The durable record at `place`.
    func storedBody(_ place: RecordPlace) -> ByteBuffer? {
        guard case .present(let record) = self.engine.storedRecord(place) else { return nil }
        return record.body
    }

    /// All durable data about an object: its record, followed by every hint.
    func knowledge(_ name: ObjectName) -> [Siblings] {
        let hints = self.engine.hintBacklogs.compactMap { backlog -> Siblings? in
            guard let body = self.storedBody(RecordPlace(name, hintFor: backlog.target)) else { return nil }
            return try? Siblings(encoded: body)
        }
        return [self.siblings(name)] + hints
    }

    /// The decoded durable record of `name`. It is empty if there is none.
    func siblings(_ name: ObjectName) -> Siblings {
        guard let body = self.storedBody(name) else { return Siblings() }
        return (try? Siblings(encoded: body)) ?? Siblings()
    }

    /// Whether the record of `name` is corrupt.
    func isUnreadable(_ name: ObjectName) -> Bool {
        if case .corrupt = self.engine.storedRecord(name) { return true }
        return false
    }

    /// The state that the node recovers when it starts.
    var recovered: RecoveredState {
        var state = self.engine.recovered
        if self.bug == .countIncompleteIndex { state.hasEndings = true }
        if self.bug == .reissueDot { state.counterFloor = 1 }
        if self.bug == .restartForgetsPromises { state.ballots = nil }
        if self.bug == .forgetEntry || self.bug == .forgetDecision {
            let kind: TransactionRecord.Kind = self.bug == .forgetEntry ? .entry : .decision
            state.transactions.removeAll { $0.key.readableBytesView.last == kind.rawValue }
        }
        return state
    }

    /// Silently removes the record of `name`.
    mutating func lose(_ name: ObjectName) { self.remove(name) }

    /// Removes the record and the hints of `name` from an idle disk without a trace. Returns whether there were hints.
    mutating func loseRecordAndHints(of name: ObjectName) -> Bool {
        let places = self.engine.allPlaces.filter { $0.name == name }
        for place in places { self.engine.set(place, to: nil) }
        return places.contains { $0.target != nil }
    }

    /// Puts suspects back without a trace, for the injected bug `keepSuspects`.
    mutating func restore(_ suspects: [SuspectRecord]) {
        for suspect in suspects { self.engine.set(RecordPlace(suspect.name), to: suspect.record) }
    }

    /// Stores the members and the ring of a migrated cluster that predates cluster IDs. Held members own no partitions.
    /// With `missedLastJoin`, the ring is the one before the last owner joined.
    mutating func storeClusterWithoutID(_ members: [MemberRecord], missedLastJoin: Bool = false) throws(Violation) {
        var members = members.sorted { $0.node < $1.node }
        for index in members.indices {
            if !members[index].isHeld { members[index].state = .normal }
            members[index].note(format: .previous, disk: .previous)
            members[index].hasClusterID = false
        }
        var writer = ByteWriter()
        do { try MemberRecord.encode(members, into: &writer) } catch {
            throw Violation("wire", "the members cannot be encoded: \(error)")
        }
        self.engine.set(.members, to: writer.finish())
        let owners = members.filter { !$0.isHeld }.map { RingMember(node: $0.node) }
        let ring = RingState(
            version: missedLastJoin ? 1 : 2, base: missedLastJoin ? owners.dropLast() : owners, next: nil)
        self.engine.set(.ring, to: ring.document)
    }

    /// Stores what the server leaves for a node that keeps an outdated copy.
    mutating func keepOutdated(at now: WallTime) {
        let recovered = self.engine.recovered
        var gaps = recovered.gaps
        gaps.mustCompareAll = true
        gaps.mayHaveRevived = true
        self.engine.set(.gaps, to: gaps.body)
        let ceiling = recovered.ballots?.peekInteger(as: UInt64.self) ?? 0
        self.engine.set(.ballots, to: ByteBuffer(integer: BallotClock.ceilingAfterLoss(leased: ceiling, at: now)))
        var replies: [StorageReply] = []
        let lease = StorageRequest.lease(
            StorageTag(rawValue: 0), ceiling: DotClock.leaseAfterLoss(leased: recovered.counterFloor, at: now))
        self.engine.stage([lease], into: &replies)
        self.engine.sync()
    }

    /// Stores what a salvage leaves for the node.
    mutating func finishSalvage(_ gaps: GapDocument, suspects: [SuspectRecord], losingTrees: Bool) {
        self.engine.addSuspects(suspects)
        self.engine.set(.gaps, to: gaps.body)
        if losingTrees { self.engine.loseTrees() }
    }

    mutating func loseIndexEntries() { self.engine.loseIndexEntries() }

    mutating func setAuthor(_ author: NodeID) { self.engine.set(.author, to: ByteBuffer(integer: author.rawValue)) }

    /// Flips one bit in the record of `name`.
    mutating func rot(_ name: ObjectName, bit: UInt64) {
        self.beforeRot[name] = self.siblings(name)
        self.engine.corrupt(name, bit: bit)
    }

    /// The record that this disk made durable for `name`, even if it has since been corrupted.
    func madeSafe(_ name: ObjectName) -> Siblings {
        self.isUnreadable(name) ? self.beforeRot[name] ?? Siblings() : self.siblings(name)
    }

    // MARK: - Latencies

    /// Draws the two parts of a read's latency: `before` the lookup, and the `rest` until the reply. For one read in
    /// 32, `rest` is much longer, as if it waited for the other reads of its batch.
    mutating func drawRead() -> (before: TimeSpan, rest: TimeSpan) {
        // Keep the random draws unchanged in runs with an injected bug, so that their seeds still expose it.
        guard self.bug == nil else { return (.microseconds(self.random.within(50...500)), .zero) }
        let rest = self.random.within(20...200)
        let most = self.random.chance(1, in: 32) ? rest * 50 : rest
        return (.microseconds(self.random.within(30...300)), .microseconds(most))
    }
    /// Draws the time to write a batch.
    mutating func drawWrite() -> TimeSpan { .microseconds(self.random.within(10...200)) }
    /// Draws the duration of a sync. One in 32 takes ten times as long.
    mutating func drawSync() -> TimeSpan {
        let usual = self.random.within(100_000...self.syncMost.nanoseconds)
        return TimeSpan(nanoseconds: self.random.chance(1, in: 32) ? usual * 10 : usual)
    }

    // MARK: - Work

    /// Queues a write. Returns true if the disk was idle, in which case the caller must schedule the write.
    mutating func enqueue(_ request: StorageRequest) -> Bool {
        if request.isBackground { self.background.append(request) } else { self.queue.append(request) }
        if self.isBusy { return false }
        self.isBusy = true
        return true
    }

    /// Answers a read.
    mutating func read(_ request: StorageRequest) -> StorageReply {
        if self.bug == .readBeforeSync, case .read(let tag, let name, _) = request,
            let (bytes, digest) = self.written[name]
        {
            return StorageReply(tag: tag, outcome: .record(bytes, digest))
        }
        var replies: [StorageReply] = []
        self.engine.stage([request], into: &replies)
        if self.bug == .dropHintBeforeAck, case .hint(_, .list(let target, _, _, _)) = request,
            case .listed(let page) = replies[0].outcome
        {
            let drops = page.entries.map { entry in
                StorageRequest.hint(request.tag, .drop(target: target, entry.name, digest: entry.digest))
            }
            var ignored: [StorageReply] = []
            self.engine.stage(drops, into: &ignored)
        }
        return replies[0]
    }

    /// Writes the queued requests, each as its own batch, so that a power cut can keep any prefix. Returns the requests
    /// and their outcomes.
    mutating func writeQueue() -> [(request: StorageRequest, outcome: StorageOutcome, batch: Int)] {
        let taken = Array(self.queue.prefix(Self.batchMax))
        let piece = Array(self.background.prefix(Self.pieceMax))
        self.queue.removeFirst(taken.count)
        self.background.removeFirst(piece.count)
        self.skipsSync = piece.isEmpty && taken.arePreparedMerges(in: taken.indices)
        let syncsData = taken.contains { request in
            if case .transactions = request { return true }
            return request.written != nil && !request.isPreparedMerge
        }
        if syncsData { self.dataSyncs += 1 }
        return (taken + piece).map { request in
            let (asked, planted) = self.planted(request)
            var replies: [StorageReply] = []
            if planted == nil { self.engine.stage(self.withBallotBug(self.bug, asked), into: &replies) }
            let outcome = self.plantedAnswer(to: request, planted ?? replies[replies.count - 1].outcome)
            self.due.append(StorageReply(tag: request.tag, outcome: outcome))
            if case .updated(let bytes, let digest, _, _) = outcome, case .update(_, let name, _) = request {
                self.written[name] = (bytes, digest)
            }
            return (request, outcome, max(0, self.engine.stagedBatches - 1))
        }
    }

    /// Returns the replies that an injected bug releases before the sync.
    mutating func takeEarlyReplies() -> [StorageReply] {
        switch self.bug {
        case .acknowledgeBeforeSync:
            defer { self.due.removeAll() }
            return self.due
        case .countHintInMemory:
            let early = self.due.filter { self.hintTags.contains($0.tag) }
            self.due.removeAll { self.hintTags.contains($0.tag) }
            return early
        case .sendBeforeOwnDisk:
            let early = self.due.filter { if case .updated = $0.outcome { true } else { false } }
            self.due.removeAll { reply in early.contains { $0.tag == reply.tag } }
            return early
        default: return []
        }
    }

    /// Syncs the written group, unless `skipsSync` is set, and returns its replies. `isBusy` stays true if more writes
    /// are queued.
    mutating func sync() -> [StorageReply] {
        if self.skipsSync {
            self.engine.publish()
        } else {
            self.engine.sync()
        }
        self.written.removeAll()
        if self.bug == .removeTombstoneEarly { self.removeTombstones() }
        self.isBusy = !self.queue.isEmpty || !self.background.isEmpty
        defer { self.due.removeAll() }
        return self.due
    }

    /// Describes which unsynced writes survived a stop.
    struct Remains {
        /// The number of batches that were written but not acknowledged. `kept` is the number that survived.
        let written: Int
        let kept: Int
        /// The objects whose merges were answered without a sync and are now undone.
        let lostMerges: [ObjectName]
    }

    /// Stops the disk. Queued writes are lost, and a power cut keeps only a prefix of the unsynced writes.
    mutating func stop(losingPower: Bool) -> Remains {
        let published = self.engine.publishedBatches
        let written = self.engine.stagedBatches
        let prefix = losingPower ? Int(self.random.below(UInt64(published + written) + 1)) : published + written
        let isReordered = losingPower && self.bug == .removalOvertakesMerge
        let lostMerges = self.engine.losePublished(keepingBatches: isReordered ? 0 : prefix)
        let kept = isReordered ? written : max(0, prefix - published)
        self.engine.crash(keepingBatches: kept)
        self.queue.removeAll()
        self.background.removeAll()
        self.due.removeAll()
        self.written.removeAll()
        self.isBusy = false
        return Remains(written: written, kept: kept, lostMerges: lostMerges)
    }
}

/// Injected bugs.
extension SimDisk {
    /// Notes that `record` comes from a read repair.
    mutating func noteRepair(_ record: ByteBuffer, of name: ObjectName) {
        if self.bug == .readRepairWritesLoser { self.repairs.insert(RecordDigest(of: record, name: name)) }
    }

    /// Applies the injected bug. Returns the request to execute, or an outcome to report without executing anything.
    private mutating func planted(_ request: StorageRequest) -> (StorageRequest, StorageOutcome?) {
        switch (self.bug, request) {
        case (
            .contextTooNarrow,
            .update(let tag, let name, .put(let version, .given(let context), let ifAbsent, let now, _, _, _, _, _, _))
        ):
            let narrow = VersionVector(Array(context.entries.dropLast()))
            return (.update(tag, name, .put(version, seen: .given(narrow), ifAbsent: ifAbsent, now: now)), nil)
        case (
            .dateByOwnClock,
            .update(let tag, let name, .put(let version, let seen, let ifAbsent, let now, _, _, _, _, _, _))
        ):
            return (.update(tag, name, .put(version, seen: seen, ifAbsent: ifAbsent, now: now, isDated: true)), nil)
        case (
            .countByValue,
            .update(let tag, let name, .put(let version, let seen, let ifAbsent, let now, _, _, _, _, _, _))
        )
        where version.isCounter && version.collectionKind == nil && version.metadata.increment != nil:
            let sum = self.siblings(name).showingLatest().versions.first.flatMap { Counter.number($0.value) } ?? 0
            let plain = Version(
                dot: version.dot, time: version.time, expiry: nil, metadata: .none,
                value: ByteBuffer(string: String(sum + (version.metadata.increment ?? 0))))
            return (.update(tag, name, .put(plain, seen: seen, ifAbsent: ifAbsent, now: now)), nil)
        case (
            .countOnOwnRecord,
            .update(let tag, let name, .put(let version, let seen, let ifAbsent, let now, _, _, _, _, _, _))
        )
        where version.isCounter && version.collectionKind == nil && version.metadata.increment != nil:
            let bare = Version(
                dot: version.dot, time: version.time, expiry: nil,
                metadata: Counter.adding(version.metadata.increment ?? 0), value: version.value)
            return (.update(tag, name, .put(bare, seen: seen, ifAbsent: ifAbsent, now: now)), nil)
        case (.gatherByValue, .update(let tag, let name, .put(let version, _, let ifAbsent, let now, _, _, _, _, _, _)))
        where version.collectionKind != nil:
            let all = Seen.given(self.siblings(name).context)
            return (
                .update(
                    tag, name, .put(version, seen: all, ifAbsent: ifAbsent, now: now, isDated: true, byRules: true)),
                nil
            )
        case (.mergeByTime, .merge(_, let name, let record, _, _, _)):
            guard case .present(let mine) = self.engine.storedRecord(name) else { return (request, nil) }
            if Self.time(mine.body) > Self.time(record) {
                return (request, .merged(mine.digest, clash: false, change: nil))
            }
            self.remove(name)
        case (.readRepairWritesLoser, .merge(_, let name, let record, _, _, _)):
            if self.repairs.remove(RecordDigest(of: record, name: name)) != nil { self.remove(name) }
        case (.forgetSiblingsOnMerge, .merge(let tag, let name, let record, _, _, _)):
            guard var merged = try? Siblings(encoded: record) else { return (request, nil) }
            merged.merge(self.siblings(name))
            guard merged.versions.count > 1,
                let one = Siblings(context: merged.context, versions: Array(merged.versions.suffix(1)))
            else { return (request, nil) }
            return (.merge(tag, name, record: one.encoded), nil)
        default: break
        }
        return (request, nil)
    }

    /// Applies the injected bug to the outcome of a request.
    private mutating func plantedAnswer(to request: StorageRequest, _ outcome: StorageOutcome) -> StorageOutcome {
        guard case .hint(let tag, .keep(_, let name, let record, _)) = request else {
            return self.withBallotBug(self.bug, outcome, of: request)
        }
        if self.bug == .countHintInMemory { self.hintTags.insert(tag) }
        if self.bug == .dropHintAtCap, case .refused(.hintsFull) = outcome {
            return .merged(RecordDigest(of: record, name: name), clash: false, change: nil)
        }
        return outcome
    }

    private mutating func removeTombstones() {
        for (name, stored) in self.engine.records {
            if case .present(let record) = stored, record.versionCount == 0 { self.remove(name) }
        }
    }

    private mutating func remove(_ name: ObjectName) {
        guard let nowhere = try? ObjectName(bucket: ByteBuffer(string: "none"), key: ByteBuffer(string: "none")) else {
            return
        }
        self.engine.misplace(from: nowhere, to: name)
    }

    private static func time(_ record: ByteBuffer) -> HybridTime {
        return (try? Siblings(encoded: record))?.versions.map(\.time).max() ?? .zero
    }
}
