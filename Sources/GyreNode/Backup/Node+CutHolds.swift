import GyreBase
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// A member's side of a cut: holding back replies, and opening and closing views.
extension Node {
    /// The number of views that are open for backups.
    package var openViewCount: Int { self.cuts.views.count }

    /// Whether the node is holding back its disk's replies to writes.
    package var isHoldingForCut: Bool { self.cuts.hold != nil }

    /// Why this node cannot take part in a cut now; nil if it can.
    mutating func refusalOfCut(in ring: CutMessage.RingStamp) -> CutMessage.Refusal? {
        if self.isNoMember || self.healing.mustRebuild || self.isStalled { return .unavailable }
        if self.stableRing != ring { return .ringChanging }
        // Overlapping holds could pause writes indefinitely.
        if self.cuts.hold != nil || self.cuts.views.count >= CutView.countMax { return .busy }
        return nil
    }

    mutating func beginHold(
        for coordinator: NodeID, _ attempt: UInt64, in ring: CutMessage.RingStamp, limitMilliseconds: UInt32
    ) {
        guard !self.cuts.views.contains(where: { $0.coordinator == coordinator && $0.attempt == attempt }) else {
            return
        }
        if let refusal = self.refusalOfCut(in: ring) {
            return self.sendCut(.refused(refusal), attempt, to: coordinator)
        }
        let now = self.now.instant
        let number = self.cuts.nextNumber()
        let limit = TimeSpan.milliseconds(Int64(min(limitMilliseconds, CutReport.limitMilliseconds.upperBound)))
        // The node resumes at a tick, which must come before the limit.
        let margin = min(self.options.tickInterval, limit / 5)
        self.cuts.hold = ReplyHold(view: number, began: now, resumesAt: now.advanced(by: limit + -margin))
        self.cuts.views.append(
            CutView(
                number: number, coordinator: coordinator, attempt: attempt, forest: self.trees.reliableForest,
                disk: self.disk, closesAt: now.advanced(by: CutView.unclaimedMax)))
        let tag = self.diskTag(.cut(.open(view: number)))
        self.store(.view(tag, number, .open))
    }

    /// The disk has answered about a view.
    mutating func onCutWork(_ work: CutWork, _ outcome: StorageOutcome) {
        var result = ViewOutcome.closed
        if case .viewed(let viewed) = outcome { result = viewed }
        switch work {
        case .open(let number): self.onViewOpened(number, result)
        case .read(let number, let question, let target): self.onViewRead(question, view: number, target, result)
        }
    }

    private mutating func onViewOpened(_ number: UInt64, _ outcome: ViewOutcome) {
        // The node has closed the view in the meantime, but the disk may have received the two requests in either order.
        guard let view = self.cuts.views.first(where: { $0.number == number }) else { return self.closeStored(number) }
        guard case .open = outcome else {
            self.closeViews { $0.number == number }
            return self.sendCut(.refused(.unavailable), view.attempt, to: view.coordinator)
        }
        let leastWrites = self.leastWrites()
        self.sendCut(.holding(view: number, leastWrites: leastWrites), view.attempt, to: view.coordinator)
    }

    /// The fewest nodes that acknowledge a write of any bucket, unless a request asks for less.
    private mutating func leastWrites() -> UInt8 {
        var least = min(self.quorum.writes, self.ring.ownersPerPartition)
        for record in self.buckets.table.records {
            least = min(least, self.standardWrites(of: record.name.bytes).ofRead)
        }
        return UInt8(clamping: least)
    }

    mutating func onRelease(of number: UInt64, from coordinator: NodeID, _ attempt: UInt64) {
        guard let index = self.cuts.views.firstIndex(where: { $0.number == number }) else {
            return self.sendCut(
                .released(view: number, wasHolding: false, pauseMicroseconds: 0), attempt, to: coordinator)
        }
        if self.cuts.hold?.view == number {
            self.cuts.views[index].isConfirmed = true
            self.endHold()
        }
        let view = self.cuts.views[index]
        let pause = UInt64(clamping: view.pause.nanoseconds / 1_000)
        self.sendCut(
            .released(view: number, wasHolding: view.isConfirmed, pauseMicroseconds: pause), attempt, to: coordinator)
    }

    /// Resumes. The held replies are processed at the end of the step.
    private mutating func endHold() {
        guard let hold = self.cuts.hold else { return }
        self.cuts.hold = nil
        self.cuts.hasWork = true
        if let index = self.cuts.views.firstIndex(where: { $0.number == hold.view }) {
            self.cuts.views[index].pause = self.now.instant.since(hold.began)
        }
    }

    /// Ends a hold whose coordinator is silent, and closes the views that are idle or cost too much disk space.
    mutating func expireViews() {
        let now = self.now.instant
        if let hold = self.cuts.hold, now >= hold.resumesAt { self.endHold() }
        let room = self.disk.room
        self.closeViews { view in now >= view.closesAt || room.map { view.takesTooMuchSpace(on: $0) } ?? false }
    }

    mutating func closeViews(where shouldClose: (CutView) -> Bool) {
        for view in self.cuts.views where shouldClose(view) {
            if self.cuts.hold?.view == view.number { self.endHold() }
            self.closeStored(view.number)
        }
        self.cuts.views.removeAll(where: shouldClose)
    }

    private mutating func closeStored(_ number: UInt64) {
        let tag = self.diskTag(.note)
        self.store(.view(tag, number, .close))
    }

    func checkCutInvariants() throws(InvariantViolation) {
        let holdsForView = self.cuts.views.contains { $0.number == self.cuts.hold?.view && !$0.isConfirmed }
        try require(self.cuts.hold == nil || holdsForView, "replies are held without a view")
        try require(self.cuts.hold != nil || self.cuts.heldReplies.isEmpty, "replies are still held after a cut")
        try require(self.cuts.inbox.isEmpty, "a message about a cut was not processed")
    }
}
