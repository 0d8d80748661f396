import GyreBase
import GyreMembership
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// What backup cuts need from their node.
protocol CutHost: NodeContext, ~Copyable {
    /// Whether the node is a member with a complete store and a responsive disk.
    var canTakeCut: Bool { get }
    /// Identifies the ring; nil while it is changing.
    var stableRing: CutMessage.RingStamp? { get }
    var disk: DiskSpace { get }
    var merkleShape: MerkleShape { get }
    /// A copy of the Merkle trees without those that may be wrong.
    var reliableForest: MerkleForest { get }
    /// Whether the store may have lost records that it has not recovered.
    var hasGaps: Bool { get }

    /// The smallest write quorum of any bucket. An individual request may still ask for a smaller one.
    mutating func leastWrites() -> UInt8
    mutating func noteBackupActivity()
    mutating func beginHeal(_ name: ObjectName)
}

/// Takes consistent cuts for backups, as their coordinator and as a member (docs/internals/backups.md).
///
/// Each member begins a *hold*, during which it delays its disk's replies to writes, and opens a *view*, a snapshot of
/// its store. If all members were holding at one moment, their views together show the cluster at that moment.
final class BackupCuts<Host: CutHost & ~Copyable> {
    private var attempts: [CutAttempt] = []
    private var views: [CutView] = []
    private var hold: ReplyHold?
    /// The disk replies that wait for the end of the hold, in their original order. `NodeOptions.inFlightMax` limits
    /// them.
    private var heldReplies: [StorageReply] = []
    private var inbox: [LocalCutMessage] = []
    private var readsInFlight = 0
    private var lastNumber: UInt64
    /// Whether the node must call `finishWork` at the end of the step.
    private(set) var hasWork = false

    init(incarnation: UInt64) { self.lastNumber = incarnation }

    var openViewCount: Int { self.views.count }
    var isHolding: Bool { self.hold != nil }

    /// Queues a reply of the disk if it must wait for the end of a hold. Returns whether it was queued.
    @inline(__always)
    func deferIfHolding(_ reply: StorageReply) -> Bool {
        guard self.hold != nil, reply.outcome.waitsForCut else { return false }
        self.heldReplies.append(reply)
        return true
    }

    private func nextNumber() -> UInt64 {
        self.lastNumber &+= 1
        return self.lastNumber
    }

    // MARK: - Inputs

    /// Handles a request from a backup client.
    func onRequest(_ request: CutRequest, _ target: ReplyTarget, _ host: inout Host) {
        switch request {
        case .take(let limit, let excluded): self.beginCut(limitMilliseconds: limit, excluded: excluded, target, &host)
        case .view(let number, let question): self.onViewQuestion(question, view: number, target, &host)
        }
    }

    /// Handles a message about an attempt, from another node or from this one.
    func onMessage(from node: NodeID, _ attempt: UInt64, _ message: CutMessage, _ host: inout Host) {
        switch message {
        case .probe(let ring):
            let answer = self.refusalOfCut(in: ring, &host).map { CutMessage.refused($0) } ?? .ready
            self.sendCut(answer, attempt, to: node, &host)
        case .hold(let ring, let limit): self.beginHold(for: node, attempt, in: ring, limitMilliseconds: limit, &host)
        case .release(let view): self.onRelease(of: view, from: node, attempt, &host)
        case .cancel: self.closeViews(&host) { $0.coordinator == node && $0.attempt == attempt }
        case .ready, .holding, .refused, .released:
            guard let index = self.attempts.firstIndex(where: { $0.number == attempt }) else { return }
            self.attempts[index].take(message, from: node)
            self.advanceCut(at: index, &host)
        }
    }

    /// Advances the attempts and expires views. Called on every tick.
    func onTick(_ host: inout Host) {
        for index in self.attempts.indices.reversed() { self.advanceCut(at: index, &host) }
        if !self.views.isEmpty { self.expireViews(&host) }
    }

    /// Processes the node's messages to itself. Returns the replies that are no longer held back, in their original order.
    func finishWork(_ host: inout Host) -> [StorageReply] {
        while !self.inbox.isEmpty {
            let entry = self.inbox.removeFirst()
            self.onMessage(from: host.me, entry.attempt, entry.message, &host)
        }
        self.hasWork = false
        guard self.hold == nil else { return [] }
        defer { self.heldReplies = [] }
        return self.heldReplies
    }

    /// Closes all views, because the node is shutting down.
    func closeAllViews(_ host: inout Host) { self.closeViews(&host) { _ in true } }

    private func sendCut(_ message: CutMessage, _ attempt: UInt64, to node: NodeID, _ host: inout Host) {
        guard node == host.me else { return host.send(node, .cut(attempt: attempt, message)) }
        self.inbox.append(LocalCutMessage(attempt: attempt, message: message))
        self.hasWork = true
    }

    // MARK: - Coordinating

    private func beginCut(limitMilliseconds: UInt32, excluded: [NodeID], _ target: ReplyTarget, _ host: inout Host) {
        guard !host.isNoMember else { return host.answer(target, .failed(.notMember)) }
        guard let ring = host.stableRing else { return host.answer(target, .cut(.report(CutReport(.ringChanging)))) }
        guard self.attempts.count < CutAttempt.countMax else {
            return host.answer(target, .cut(.report(CutReport(.busy))))
        }
        // Include leaving nodes: they own no partitions, but may still store hints and transaction records.
        let leaving = host.membership.members.filter { $0.state == .leaving }.map(\.node)
        let all = Set(host.ring.members.map(\.node) + leaving).sorted()
        let absent = all.filter { excluded.contains($0) || self.isKnownToBeDown($0, host) }
        let attempt = CutAttempt(
            number: self.nextNumber(), target: target, ring: ring,
            limitMilliseconds: min(limitMilliseconds, CutReport.limitMilliseconds.upperBound),
            members: all.filter { !absent.contains($0) }, absent: absent, at: host.now.instant)
        self.attempts.append(attempt)
        self.advanceCut(at: self.attempts.count - 1, &host)
    }

    private func isKnownToBeDown(_ node: NodeID, _ host: borrowing Host) -> Bool {
        guard let record = host.membership.record(of: node), !host.isReachable(node) else { return false }
        return record.state == .removed || record.liveness == .dead
    }

    /// Advances an attempt through all phases that are complete, and resends its probes when they are due.
    private func advanceCut(at index: Int, _ host: inout Host) {
        var attempt = self.attempts[index]
        while attempt.isPhaseOver(at: host.now.instant) {
            switch attempt.phase {
            case .probing where !attempt.hasFailed:
                attempt.beginHolding(at: host.now.instant)
                let hold = CutMessage.hold(attempt.ring, limitMilliseconds: attempt.limitMilliseconds)
                for node in attempt.members { self.sendCut(hold, attempt.number, to: node, &host) }
            case .holding:
                let late = attempt.waiting
                attempt.beginReleasing(at: host.now)
                for node in late { self.sendCut(.cancel, attempt.number, to: node, &host) }
                for view in attempt.report.views {
                    self.sendCut(.release(view: view.number), attempt.number, to: view.node, &host)
                }
            case .probing, .releasing:
                self.attempts.remove(at: index)
                return self.endCut(attempt, &host)
            }
        }
        if attempt.phase == .probing, host.now.instant >= attempt.probesAt {
            attempt.probesAt = host.now.instant.advanced(by: CutAttempt.probeInterval)
            for node in attempt.waiting where host.isReachable(node) {
                self.sendCut(.probe(attempt.ring), attempt.number, to: node, &host)
            }
        }
        self.attempts[index] = attempt
    }

    private func endCut(_ attempt: CutAttempt, _ host: inout Host) {
        var attempt = attempt
        attempt.end()
        var report = attempt.report
        if !attempt.hasFailed, host.stableRing != attempt.ring { report = CutReport(.ringChanging) }
        if report.outcome == .taken {
            report.owners = (0..<host.options.partitionCount).map {
                Array(host.ring.owners(of: PartitionID(index: $0)))
            }
        } else if attempt.phase == .releasing {
            report.pauseMicroseconds = attempt.report.pauseMicroseconds
            for node in attempt.members { self.sendCut(.cancel, attempt.number, to: node, &host) }
        }
        host.answer(attempt.target, .cut(.report(report)))
    }

    // MARK: - Holding back replies, as a member

    /// Returns the reason why this node cannot take part in a cut now, or nil if it can.
    private func refusalOfCut(in ring: CutMessage.RingStamp, _ host: inout Host) -> CutMessage.Refusal? {
        if !host.canTakeCut { return .unavailable }
        if host.stableRing != ring { return .ringChanging }
        // Overlapping holds could pause writes indefinitely.
        if self.hold != nil || self.views.count >= CutView.countMax { return .busy }
        return nil
    }

    private func beginHold(
        for coordinator: NodeID, _ attempt: UInt64, in ring: CutMessage.RingStamp, limitMilliseconds: UInt32,
        _ host: inout Host
    ) {
        guard !self.views.contains(where: { $0.coordinator == coordinator && $0.attempt == attempt }) else {
            return
        }
        if let refusal = self.refusalOfCut(in: ring, &host) {
            return self.sendCut(.refused(refusal), attempt, to: coordinator, &host)
        }
        let now = host.now.instant
        let number = self.nextNumber()
        let limit = TimeSpan.milliseconds(Int64(min(limitMilliseconds, CutReport.limitMilliseconds.upperBound)))
        // A hold ends only at a tick, so schedule its end early enough to stay within the limit.
        let margin = min(host.options.tickInterval, limit / 5)
        self.hold = ReplyHold(view: number, began: now, resumesAt: now.advanced(by: limit + -margin))
        self.views.append(
            CutView(
                number: number, coordinator: coordinator, attempt: attempt, forest: host.reliableForest,
                hasGaps: host.hasGaps, disk: host.disk, closesAt: now.advanced(by: CutView.unclaimedMax)))
        let tag = host.diskTag(.cut(.open(view: number)))
        host.store(.view(tag, number, .open))
    }

    /// Handles the disk's reply to a request about a view.
    func onDiskReply(_ work: CutWork, _ outcome: StorageOutcome, _ host: inout Host) {
        var result = ViewOutcome.closed
        if case .viewed(let viewed) = outcome { result = viewed }
        switch work {
        case .open(let number): self.onViewOpened(number, result, &host)
        case .read(let number, let question, let target): self.onViewRead(question, view: number, target, result, &host)
        }
    }

    private func onViewOpened(_ number: UInt64, _ outcome: ViewOutcome, _ host: inout Host) {
        // If the view was closed meanwhile, close it again: the disk may have processed the close before the open.
        guard let view = self.views.first(where: { $0.number == number }) else {
            return self.closeStored(number, &host)
        }
        guard case .open = outcome else {
            self.closeViews(&host) { $0.number == number }
            return self.sendCut(.refused(.unavailable), view.attempt, to: view.coordinator, &host)
        }
        let leastWrites = host.leastWrites()
        self.sendCut(.holding(view: number, leastWrites: leastWrites), view.attempt, to: view.coordinator, &host)
    }

    private func onRelease(of number: UInt64, from coordinator: NodeID, _ attempt: UInt64, _ host: inout Host) {
        guard let index = self.views.firstIndex(where: { $0.number == number }) else {
            return self.sendCut(
                .released(view: number, wasHolding: false, pauseMicroseconds: 0), attempt, to: coordinator, &host)
        }
        if self.hold?.view == number {
            self.views[index].isConfirmed = true
            self.endHold(&host)
        }
        let view = self.views[index]
        let pause = UInt64(clamping: view.pause.nanoseconds / 1_000)
        self.sendCut(
            .released(view: number, wasHolding: view.isConfirmed, pauseMicroseconds: pause), attempt, to: coordinator,
            &host)
    }

    /// Ends the hold. The delayed replies are processed at the end of the step.
    private func endHold(_ host: inout Host) {
        guard let hold = self.hold else { return }
        self.hold = nil
        self.hasWork = true
        if let index = self.views.firstIndex(where: { $0.number == hold.view }) {
            self.views[index].pause = host.now.instant.since(hold.began)
        }
    }

    /// Ends a hold whose coordinator is silent, and closes the views that are idle or cost too much disk space.
    private func expireViews(_ host: inout Host) {
        let now = host.now.instant
        if let hold = self.hold, now >= hold.resumesAt { self.endHold(&host) }
        let room = host.disk.room
        self.closeViews(&host) { view in now >= view.closesAt || room.map { view.takesTooMuchSpace(on: $0) } ?? false }
    }

    private func closeViews(_ host: inout Host, where shouldClose: (CutView) -> Bool) {
        for view in self.views where shouldClose(view) {
            if self.hold?.view == view.number { self.endHold(&host) }
            self.closeStored(view.number, &host)
        }
        self.views.removeAll(where: shouldClose)
    }

    private func closeStored(_ number: UInt64, _ host: inout Host) {
        let tag = host.diskTag(.note)
        host.store(.view(tag, number, .close))
    }

    func checkInvariants() throws(InvariantViolation) {
        let holdsForView = self.views.contains { $0.number == self.hold?.view && !$0.isConfirmed }
        try require(self.hold == nil || holdsForView, "replies are held without a view")
        try require(self.hold != nil || self.heldReplies.isEmpty, "replies are still held after a cut")
        try require(self.inbox.isEmpty, "a message about a cut was not processed")
    }

    // MARK: - Answering from a view

    private func onViewQuestion(
        _ question: ViewQuestion, view number: UInt64, _ target: ReplyTarget, _ host: inout Host
    ) {
        guard let index = self.views.firstIndex(where: { $0.number == number && $0.isConfirmed }) else {
            return host.answer(target, .cut(.closed))
        }
        self.views[index].closesAt = host.now.instant.advanced(by: CutView.idleMax)
        host.noteBackupActivity()
        let shape = host.merkleShape
        let request: ViewRequest
        switch question {
        case .keepOpen: return host.answer(target, .cut(.open))
        case .close:
            self.closeViews(&host) { $0.number == number }
            return host.answer(target, .cut(.closed))
        case .compare(let partition, _) where partition >= shape.partitionCount,
            .hints(let partition, _, _) where partition >= shape.partitionCount:
            return host.answer(target, .failed(.badRequest("partition \(partition) does not exist")))
        case .compare(let partition, let comparison):
            return self.compare(comparison, partition: partition, in: self.views[index], target, &host)
        case .transactions(let after):
            request = .transactions(
                after: after, countMax: ExchangeQuestion.objectsMax, bytesMax: host.options.exchange.batchBytesMax)
        case .storedPartitions: request = .storedPartitions(partitionCount: shape.partitionCount)
        case .hintedPartitions(let after):
            request = .hintedPartitions(after: after, partitionCount: shape.partitionCount)
        case .hints(let partition, let node, let after):
            let tokens = shape.tokens(of: Int(partition))
            var range = self.viewRange(tokens.lowerBound, tokens.upperBound, after: after, wantsRecords: true, host)
            range.target = node
            request = .list(range)
        }
        self.readView(number, request, for: question, target, &host)
    }

    private func compare(
        _ comparison: ExchangeQuestion, partition: UInt32, in view: CutView, _ target: ReplyTarget, _ host: inout Host
    ) {
        let request: ViewRequest
        switch comparison {
        case .root(let root), .gatedRoot(let root):
            let answer: ExchangeAnswer =
                switch view.forest.answer(root: root, of: Int(partition)) {
                case .same: .same
                case .inners(let words): .inners(words)
                case .notReady: .notReady
                }
            return host.answer(target, .cut(.compared(answer, isDamaged: false)))
        case .leaves(let mask):
            let groups = view.forest.leaves(of: Int(partition), mask: mask)
            let answer = groups.map { ExchangeAnswer.leaves($0.flatMap(\.leaves)) } ?? .notReady
            return host.answer(target, .cut(.compared(answer, isDamaged: false)))
        case .keys(let first, let last, let after):
            request = .list(self.viewRange(first, last, after: after, wantsRecords: false, host))
        case .objects(let first, let last, let after):
            request = .list(self.viewRange(first, last, after: after, wantsRecords: true, host))
        case .records(let names): request = .read(names, bytesMax: host.options.exchange.batchBytesMax)
        case .merge, .suspect: return host.answer(target, .failed(.badRequest("a view cannot be modified")))
        }
        self.readView(view.number, request, for: .compare(partition: partition, comparison), target, &host)
    }

    private func viewRange(
        _ first: Token, _ last: Token, after: ObjectName?, wantsRecords: Bool, _ host: borrowing Host
    ) -> ViewRange {
        var range = ViewRange(first: first, last: last, after: after)
        range.wantsRecords = wantsRecords
        range.countMax = ExchangeMachine.pageMaxDefault
        range.bytesMax = host.options.exchange.batchBytesMax
        return range
    }

    private func readView(
        _ number: UInt64, _ request: ViewRequest, for question: ViewQuestion, _ target: ReplyTarget, _ host: inout Host
    ) {
        guard self.readsInFlight < CutView.readsMax else {
            host.counters.overloaded += 1
            return host.answer(target, .failed(.overloaded))
        }
        self.readsInFlight += 1
        let tag = host.diskTag(.cut(.read(view: number, question, target)))
        host.store(.view(tag, number, request))
    }

    private func onViewRead(
        _ question: ViewQuestion, view number: UInt64, _ target: ReplyTarget, _ outcome: ViewOutcome, _ host: inout Host
    ) {
        self.readsInFlight -= 1
        // LevelDB may return a deleted value in place of an unreadable block, so a view with lost blocks is normally
        // rejected. With N below 3 the backup needs every view, so it reads this one anyway and warns.
        let hasGaps = self.views.contains { $0.number == number && $0.hasGaps }
        let isUsable = !outcome.hasLostBlocks && !hasGaps || host.ring.ownersPerPartition < 3
        if case .page(let page) = outcome, case .compare = question {
            for name in page.corruptNames { host.beginHeal(name) }
        }
        let response: CutResponse
        switch isUsable ? outcome : .closed {
        case .open, .closed:
            self.closeViews(&host) { $0.number == number }
            response = .closed
        case .page(let page):
            response = .compared(Self.exchangeAnswer(to: question, page), isDamaged: page.isDamaged || hasGaps)
        case .partitions(let found):
            response = .partitions(found.indexes, target: found.target, isDamaged: found.hasLostBlocks || hasGaps)
        case .transactions(let records, let isComplete):
            let stored = records.map { StoredTransaction(key: $0.key, value: $0.value) }
            response = .transactions(stored, isComplete: isComplete)
        }
        host.answer(target, .cut(response))
    }

    private static func exchangeAnswer(to question: ViewQuestion, _ page: ViewPage) -> ExchangeAnswer {
        if case .compare(_, .keys) = question {
            let digests = page.entries.map { NamedDigest(name: $0.name, digest: $0.digest?.rawValue ?? 0) }
            return .keys(digests, isComplete: page.isComplete)
        }
        let records = page.entries.map { NamedRecord(name: $0.name, record: $0.record) }
        if case .compare(_, .records) = question { return .records(records) }
        return .objects(records, isComplete: page.isComplete)
    }
}
