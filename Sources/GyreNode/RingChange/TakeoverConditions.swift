import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage

/// What a waiting node knows about a dead owner from the reports of the other members.
struct Takeover {
    /// The conclusions from one member's report.
    struct Report {
        /// Since when the member has considered the old node dead, by the local clock.
        let deadSince: Instant?
        /// Whether the member is rebuilding its data or is damaged.
        let isIncomplete: Bool
        let diskBytes: UInt64
        /// Whether the member is waiting too, and is able to take over.
        let isCandidate: Bool
        let receivedAt: Instant
    }

    /// The tag of the requests to the other members. No operation uses this tag.
    static let tag: UInt64 = 0
    /// How often the other members are asked. `lookInterval` is how often the conditions for a takeover are checked.
    private static let askInterval = TimeSpan.seconds(2)
    private static let lookInterval = TimeSpan.milliseconds(200)
    private static let reportLifetime = TimeSpan.seconds(10)

    /// The dead node.
    private(set) var old: NodeID?
    private var reports: [NodeID: Report] = [:]
    private var lookAt = Instant.start
    private var askAt = Instant.start

    /// Whether a check is due. If so, the next one is scheduled.
    mutating func isDue(at now: Instant) -> Bool {
        guard now >= self.lookAt else { return false }
        self.lookAt = now.advanced(by: Self.lookInterval)
        return true
    }

    /// Whether it is time to ask the other members about `old`. Reports about a different node are discarded.
    mutating func mustAsk(about old: NodeID?, at now: Instant) -> Bool {
        if old != self.old { self = Takeover(old: old, lookAt: self.lookAt) }
        guard old != nil, now >= self.askAt else { return false }
        self.askAt = now.advanced(by: Self.askInterval)
        return true
    }

    mutating func note(_ view: TakeoverView, from node: NodeID, at now: Instant) {
        guard let old = self.old else { return }
        self.reports[node] = Report(
            deadSince: view.deadMilliseconds[old].map { now.advanced(by: .milliseconds(-Int64(min($0, 1 << 40)))) },
            isIncomplete: view.isIncomplete, diskBytes: view.diskBytes, isCandidate: view.isCandidate, receivedAt: now)
    }

    /// The last report of `node`, unless it is too old to rely on.
    func report(of node: NodeID, at now: Instant) -> Report? {
        self.reports[node].flatMap { now.since($0.receivedAt) <= Self.reportLifetime ? $0 : nil }
    }

    /// How long all `owners` have considered the old node dead; nil if one of them does not.
    func deadTime(at owners: [NodeID], _ now: Instant) -> TimeSpan? {
        let starts = owners.compactMap { self.report(of: $0, at: now)?.deadSince }
        return starts.count == owners.count ? starts.max().map { now.since($0) } : nil
    }

    init() {}

    private init(old: NodeID?, lookAt: Instant) {
        self.old = old
        self.lookAt = lookAt
    }
}

/// The conditions under which a waiting node begins a takeover by itself (docs/internals/takeovers.md#beginning).
extension Node {
    /// Takes over from a dead owner if the conditions hold.
    mutating func takeOverIfDue() {
        let old = self.deadOwner
        if self.ringChange.takeover.mustAsk(about: old, at: self.now.instant), let old {
            self.askForViews(self.owners(besides: old) + self.waitingPeers.map(\.node))
        }
        guard let old, self.isNamesake(old) ? self.mayReplaceNamesake(old) : self.obstacle(toReplacing: old) == nil
        else { return }
        self.takeOver(old, as: .automatic)
    }

    /// Why this node does not take over from a dead owner with another name.
    var takeoverWait: NodeStatus.TakeoverWait? {
        guard let old = self.deadOwner, !self.isNamesake(old) else { return nil }
        return NodeStatus.TakeoverWait(
            obstacle: self.obstacle(toReplacing: old) ?? .delay,
            delayMilliseconds: UInt64(max(0, self.remainingDelay(for: old).wholeMilliseconds)))
    }

    /// The dead owner that this node would replace; nil if there is none, or if this node is not waiting to join. If an
    /// owner has this node's name, this node replaces no other.
    private var deadOwner: NodeID? {
        let me = self.membership.me
        guard !me.isHeld, me.placeTaken == nil, me.replaces == nil, self.isFreeToTakeOver else { return nil }
        let owners = self.baseOwners.compactMap { self.membership.record(of: $0.node) }
        let namesakes = owners.filter { $0.name == me.name }
        guard namesakes.count <= 1 else { return nil }
        return (namesakes.isEmpty ? owners : namesakes).first { $0.liveness == .dead && $0.state != .removed }?.node
    }

    private func isNamesake(_ node: NodeID) -> Bool { self.nameOf(node) == self.membership.me.name }

    private func owners(besides old: NodeID) -> [NodeID] { self.baseOwners.map(\.node).filter { $0 != old } }

    /// The other running members that own no partitions.
    private var waitingPeers: [MemberRecord] {
        let owners = Set(self.baseOwners.map(\.node))
        return self.membership.members.filter {
            $0.node != self.me && $0.state == .normal && $0.liveness != .dead && !owners.contains($0.node)
        }
    }

    /// The name shows that the disk of `old` is gone, so waiting would save none of its writes.
    private func mayReplaceNamesake(_ old: NodeID) -> Bool {
        let now = self.now.instant
        let others = self.owners(besides: old).filter { self.isReachable($0) }
        let spans = [self.membership.deadTime(of: old, at: now), self.ringChange.takeover.deadTime(at: others, now)]
        guard let delay = self.options.replaceAfter, spans.contains(where: { $0 ?? .zero >= delay }) else {
            return false
        }
        // Do not replace a node that has the only copy of a partition, because the takeover would lose those keys.
        return self.reachesMostOwners && self.lastCopies(of: old) == nil
    }

    /// The first unmet condition for replacing `old`, whose disk may be intact. The conditions that only this node can
    /// check come first, because other waiting nodes learn them from its status.
    private func obstacle(toReplacing old: NodeID) -> TakeoverObstacle? {
        let now = self.now.instant
        let others = self.owners(besides: old)
        let reports = others.compactMap { self.ringChange.takeover.report(of: $0, at: now) }
        if self.options.replaceAfter == nil { return .disabled }
        if !others.allSatisfy({ self.isReachable($0) }) { return .severalOwnersDown }
        if self.membership.record(of: old)?.zone != self.membership.me.zone { return .otherZone }
        if self.disk.room?.shortfall(for: self.estimatedBytes(of: old)) ?? 0 > 0 { return .diskSpace }
        if self.ringChange.staged.next != nil { return .ringChange }
        // Each of two owners could be replaced on its side of a network partition.
        if others.count < 2 { return .noMajority }
        if self.smallestWrites < 2 { return .singleCopies }
        if reports.contains(where: \.isIncomplete) || others.contains(where: { self.isPeerRebuilding($0) }) {
            return .incompleteOwner
        }
        if self.waitingPeers.contains(where: { self.hasPrecedence($0, toReplace: old) }) { return .otherCandidate }
        let isDeadForAll = self.ringChange.takeover.deadTime(at: others, now) != nil
        return isDeadForAll && self.remainingDelay(for: old) <= .zero ? nil : .delay
    }

    private func hasPrecedence(_ peer: MemberRecord, toReplace old: NodeID) -> Bool {
        let place = self.baseOwners.first { $0.node == old }?.place
        if peer.name == self.nameOf(old) || peer.placeTaken == place { return true }
        guard peer.node < self.me, !peer.isHeld, self.isReachable(peer.node) else { return false }
        return self.ringChange.takeover.report(of: peer.node, at: self.now.instant)?.isCandidate ?? true
    }

    private func remainingDelay(for old: NodeID) -> TimeSpan {
        let dead = self.ringChange.takeover.deadTime(at: self.owners(besides: old), self.now.instant)
        return (self.options.replaceAfter ?? .zero) + -(dead ?? .zero)
    }

    /// Estimates the size of the data of `old` from the other owners. Keys are spread evenly over partitions.
    private func estimatedBytes(of old: NodeID) -> UInt64 {
        var bytes = 0.0
        var replicas = 0
        for node in self.owners(besides: old) {
            guard let report = self.ringChange.takeover.report(of: node, at: self.now.instant) else { continue }
            bytes += Double(report.diskBytes)
            replicas += self.ring.share(of: node).owned
        }
        return UInt64(min(bytes * Double(self.ring.share(of: old).owned) / Double(max(1, replicas)), 1e18))
    }
}
