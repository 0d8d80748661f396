import GyreBase
import GyreCausality
import GyreMessages
import GyreRing

/// Determines the cutoff (`Moment`) of a clear (docs/internals/repair.md#clearing-a-bucket).
extension Node {
    /// Answers a request for a cutoff. A client receives a cutoff for the whole cluster. A peer receives the cutoff for
    /// this node's writes, after the local clock has advanced past `date`.
    mutating func tellMoment(after date: HybridTime?, isExact: Bool, _ target: ReplyTarget, timeout: TimeSpan) {
        if let failure = self.refusalToClear { return self.answer(target, .failed(failure)) }
        if case .peer = target {
            if let date { self.clocks.cluster.observe(date, at: self.now) }
            return self.answer(target, .moment(self.localMoment(isExact: isExact)))
        }
        let operation = ClearOperation(
            target: target, deadline: self.deadline(after: timeout),
            phase: .fixing(self.localMoment(isExact: false), isDateFixed: false))
        if isExact, self.hasAdoptedCurrent { return self.collectMoments(operation, for: nil) }
        let tag = self.clears.insert(operation)
        self.askForDatedMoments(tag)
    }

    /// A cutoff that covers this node's writes so far. Its later writes have later timestamps.
    private mutating func localMoment(isExact: Bool) -> Moment {
        self.transactions.flushedAt = self.now.instant
        let unissued = isExact ? VersionVector([self.unissuedDot()]) : self.unissuedDots()
        var moment = Moment(unissued: unissued, date: self.clocks.cluster.date(at: self.now), isExact: isExact)
        if isExact { moment.add(absent: self.handoff.nodesWithHints) }
        return moment
    }

    // MARK: - Exact cutoffs

    /// Asks all reachable nodes for their next dots and the targets of their hints. If `page` is set, it continues
    /// with the nodes that are absent now. Otherwise the cutoff is the response.
    mutating func collectMoments(_ operation: ClearOperation, for page: ClearRequest?) {
        let asked = self.peers.reachable.filter { $0 != self.me }
        var moment = self.localMoment(isExact: true)
        moment.add(absent: self.membersOfRings.filter { $0 != self.me && !asked.contains($0) })
        var operation = operation
        operation.phase = .collecting(moment, asked: asked, page: page)
        operation.pending = asked.count
        let tag = self.clears.insert(operation)
        // A silent node must leave time for the response.
        let deadline = self.now.halfWay(to: operation.deadline)
        for (place, node) in asked.enumerated() {
            self.handOver(.admin(.exactMoment), .clear(tag, place: place), to: node, deadline: deadline)
        }
        if asked.isEmpty, let index = self.clears.index(of: tag) { self.endCollecting(index, moment, page) }
    }

    /// The nodes that can have acknowledged a write, as owners or as fallbacks.
    private var membersOfRings: [NodeID] { (self.ring.members + (self.otherRing?.members ?? [])).map(\.node) }

    mutating func onExactMoment(_ index: Int, _ place: Int, _ response: ClientResponse) {
        guard case .collecting(var moment, let asked, let page) = self.clears[index].phase else { return }
        if case .moment(let other) = response, other.isExact {
            moment.merge(other)
        } else if self.membersOfRings.contains(asked[place]) {
            moment.add(absent: [asked[place]])
        }
        self.clears[index].phase = .collecting(moment, asked: asked, page: page)
        self.clears[index].pending -= 1
        if self.clears[index].pending == 0 { self.endCollecting(index, moment, page) }
    }

    private mutating func endCollecting(_ index: Int, _ moment: Moment, _ page: ClearRequest?) {
        guard var page else { return self.endClear(index, .moment(moment)) }
        page.moment.absent = moment.absent
        var operation = self.clears.remove(index)
        operation.hasRecountedAbsent = true
        self.listToClear(page, operation)
    }

    // MARK: - Cutoffs of the previous release

    /// Asks all reachable nodes for their cutoffs. The writes of an unreachable node are judged by their timestamps.
    private mutating func askForDatedMoments(_ tag: UInt64) {
        guard let index = self.clears.index(of: tag), case .fixing(let moment, _) = self.clears[index].phase else {
            return
        }
        let others = self.peers.reachable.filter { $0 != self.me }
        self.clears[index].pending = others.count
        let deadline = self.clears[index].deadline
        for node in others {
            self.handOver(
                .admin(.moment(after: moment.date)), .clear(tag, place: 0), to: node, deadline: deadline)
        }
        if others.isEmpty { self.endClear(index, .moment(moment)) }
    }

    mutating func onDatedMoment(_ index: Int, _ response: ClientResponse) {
        guard case .fixing(var moment, let isDateFixed) = self.clears[index].phase else { return }
        self.clears[index].pending -= 1
        switch response {
        case .moment(let other):
            moment.merge(other, isDateFixed: isDateFixed)
            self.clears[index].phase = .fixing(moment, isDateFixed: isDateFixed)
        // The node did not provide a cutoff, so it is treated as unreachable.
        case .failed(.unavailable), .failed(.clocksDisagree): break
        case .failed(let failure): return self.endClear(index, .failed(failure))
        default: return self.endClear(index, .failed(.unavailable(needed: 1, got: 0)))
        }
        guard self.clears[index].pending == 0 else { return }
        if isDateFixed { return self.endClear(index, .moment(moment)) }
        // Every node, starting with this one, must advance its clock past the cutoff before any later write.
        self.clocks.cluster.observe(moment.date, at: self.now)
        self.clears[index].phase = .fixing(moment, isDateFixed: true)
        self.askForDatedMoments(self.clears.tag(index))
    }
}
