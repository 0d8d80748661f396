import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage

/// What a node knows about a dead one whose name it has, while it has no share of the ring itself.
struct Takeover {
    /// The tag of the question to other owners; no operation has it.
    static let tag: UInt64 = 0
    /// How often they are asked, and how often this node looks whether it should.
    private static let askInterval = TimeSpan.seconds(5)
    private static let lookInterval = TimeSpan.milliseconds(200)

    /// The dead node.
    private var old: NodeID?
    /// By other owner: since when it holds that node dead, by this node's clock.
    private var deadSince: [NodeID: Instant] = [:]
    private var lookAt = Instant.start
    private var askAt = Instant.start

    /// Whether it is time to look.
    mutating func isDue(at now: Instant) -> Bool {
        guard now >= self.lookAt else { return false }
        self.lookAt = now.advanced(by: Self.lookInterval)
        return true
    }

    /// Whether the others are to be asked about `old`; what was known of another one is forgotten.
    mutating func mustAsk(about old: NodeID?, at now: Instant) -> Bool {
        if old != self.old { self = Takeover(old: old, lookAt: self.lookAt) }
        guard old != nil, now >= self.askAt else { return false }
        self.askAt = now.advanced(by: Self.askInterval)
        return true
    }

    /// Another owner has told for how long it holds the node dead; nil when it does not.
    mutating func note(_ span: TimeSpan?, from node: NodeID, at now: Instant) {
        self.deadSince[node] = span.map { now.advanced(by: -$0) }
    }

    /// Whether all of `owners` hold it dead for `span` or longer.
    func isDead(for span: TimeSpan, by owners: [NodeID], at now: Instant) -> Bool {
        owners.allSatisfy { owner in self.deadSince[owner].map { now.since($0) >= span } ?? false }
    }

    init() {}

    private init(old: NodeID?, lookAt: Instant) {
        self.old = old
        self.lookAt = lookAt
    }
}

/// A new disk under the name of a dead node (docs/internals/ring.md): it has the place of the dead one once
/// that has been dead for long enough, as if the store alone had been lost. If the old node comes back before the new
/// disk is whole, it keeps its place. The place of a node that has the last copy of something is an operator's to give.
extension Node {
    /// The counter of a status report that says for how many milliseconds a member has been dead; its NodeID follows.
    private static let deadCounter = StatusReport.deadMilliseconds

    /// Takes the place of a dead node of this name, or gives it back.
    mutating func continueTakeover() {
        guard self.ringChange.takeover.isDue(at: self.now.instant) else { return }
        if let old = self.membership.me.replaces {
            if self.repairs.mustRebuild, self.isReachable(old) { self.giveBackPlace(of: old) }
            return
        }
        let old = self.deadNamesake
        let others = self.baseOwners.map(\.node).filter { $0 != old && self.isReachable($0) }
        if self.ringChange.takeover.mustAsk(about: old, at: self.now.instant) {
            for node in others {
                self.send(node, .forward(tag: Takeover.tag, timeoutMilliseconds: 1_000, .admin(.status)))
            }
        }
        guard let old, let span = self.options.replaceAfter,
            self.membership.deadTime(of: old, at: self.now.instant) ?? .zero >= span
                || self.ringChange.takeover.isDead(for: span, by: others, at: self.now.instant)
        else { return }
        // A disk that is filled from nobody is whole at once, and would ban the only one that has the keys.
        guard self.lastCopies(of: old) == nil else { return }
        // Noted on disk before anybody hears of it: a life that forgot it would speak for what it does not hold.
        self.effects.append(.notePlace(of: old))
        self.repairs.beginRebuild()
        self.withMembership { membership, _, out in membership.takeOver(old, into: &out) }
    }

    /// The dead owner that has this node's name, if this node may take its place: it owns nothing and waits for nothing else, and most
    /// owners are there, so that this is no side of a partition that the old node is beyond; or the only other one.
    private var deadNamesake: NodeID? {
        let me = self.membership.me
        guard self.ringChange.state.version > 0, me.state == .normal, !me.isHeld, me.placeTaken == nil,
            self.options.trees.isOn, !self.draining,
            !self.ringChange.state.participants.contains(self.me)
        else { return nil }
        let owners = self.baseOwners.map(\.node)
        let namesakes = owners.filter { self.membership.record(of: $0)?.name == me.name }
        guard !owners.contains(self.me), namesakes.count == 1, let old = namesakes.first,
            self.membership.record(of: old)?.liveness == .dead, !self.ringChange.isBanned(old)
        else { return nil }
        let reachable = owners.count { self.isReachable($0) }
        return reachable * 2 > owners.count || reachable == 1 && owners.count == 2 ? old : nil
    }

    private mutating func giveBackPlace(of old: NodeID) {
        self.effects.append(.notePlace(of: nil))
        self.repairs.abandonRebuild()
        self.withMembership { membership, _, out in membership.giveBackPlace(into: &out) }
    }

    /// Another owner says for how long it has held members dead.
    mutating func noteDead(_ response: ClientResponse, from node: NodeID) {
        guard case .status(let report) = response, let old = self.deadNamesake else { return }
        let counter = report.counters.first { $0.name == Self.deadCounter + old.description }
        let span = counter.map { TimeSpan.milliseconds(Int64(clamping: min($0.value, 1 << 40))) }
        self.ringChange.takeover.note(span, from: node, at: self.now.instant)
    }

    /// For how long this node has held each dead member dead, for status.
    func deadFigures() -> [(name: String, value: UInt64)] {
        self.membership.members.compactMap { record in
            guard record.state != .removed, let span = self.membership.deadTime(of: record.node, at: self.now.instant)
            else {
                return nil
            }
            return (Self.deadCounter + record.node.description, UInt64(max(0, span.wholeMilliseconds)))
        }
    }
}
