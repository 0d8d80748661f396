import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// The new node's progress toward the end of its takeover. A restart begins it again.
struct TakeoverCompletion {
    enum Phase {
        /// The node copies its partitions, and collects the confirmations of the other members.
        case copying
        /// No member uses the old node anymore. The node compares its partitions again, to get the last such writes.
        case comparing
        /// The end of the rebuild is being stored. The node no longer gives the position back.
        case storing
    }

    private static let askInterval = TimeSpan.milliseconds(400)

    var phase = Phase.copying
    /// The version of this node's member record that the others must have stored. An earlier one may belong to a
    /// takeover that was withdrawn.
    private let recordVersion: UInt64
    private var confirmed: Set<NodeID> = []
    private var askAt = Instant.start

    init(recordVersion: UInt64) { self.recordVersion = recordVersion }

    func isConfirmed(by node: NodeID) -> Bool { self.confirmed.contains(node) }

    mutating func note(storedVersion: UInt64, at node: NodeID) {
        if storedVersion >= self.recordVersion { self.confirmed.insert(node) }
    }

    /// Returns whether the members are to be asked now, and if so, schedules the next time.
    mutating func takeTurnToAsk(at now: Instant) -> Bool {
        guard now >= self.askAt else { return false }
        self.askAt = now.advanced(by: Self.askInterval)
        return true
    }
}

/// The takeovers of other nodes that this node has stored.
struct StoredTakeovers {
    /// For each node that is taking over, the version of its member record that is on disk.
    var versions: [NodeID: UInt64] = [:]
    /// Whether a disk request is in flight that will update `versions`.
    var isStoring = false
}

/// The storage requests of takeovers.
enum TakeoverWork {
    /// A write that follows the write of these versions of member records.
    case barrier([NodeID: UInt64])
    /// Storing the end of this node's rebuild.
    case end
}

/// The end of a takeover (docs/internals/takeovers.md#ending).
///
/// The old node may return at any time, with its data and its promises. At most one of the two nodes may therefore count
/// toward quorums, and the new one only when it can no longer give the position back.
extension Node {
    /// Whether any member is taking over. Ring changes then wait, because the acknowledgments of the new node would
    /// count for the old one.
    var isTakeoverPending: Bool { self.membership.members.contains(where: \.isTakingOver) }

    /// Whether `node` has been replaced by a takeover that is not final.
    func mayReturn(_ node: NodeID) -> Bool {
        let successors = self.ringChange.roster.chain(from: node).dropFirst()
        return !self.ringChange.isBanned(node)
            && successors.contains { self.membership.record(of: $0)?.isTakingOver ?? false }
    }

    /// Whether this node has given a position back, and a member that does not know that yet could still count on it.
    /// No such member acknowledges the ring change in which this node joins.
    func mayBeMistakenForOwner(_ base: Ring) -> Bool {
        let me = self.membership.me
        return me.takeover == .withdrawn && me.state == .normal && !base.members.contains { $0.node == me.node }
            && !self.ringChange.progress.hasReached(.knows)
    }

    // MARK: - The new node

    /// Takes the next step toward the end of this node's takeover from `old`, or gives the position back.
    mutating func completeTakeover(of old: NodeID) {
        let me = self.membership.me
        var completion = self.ringChange.completion ?? TakeoverCompletion(recordVersion: me.recordVersion)
        // A node that has been replaced itself waits until its successor has given the position back.
        guard completion.phase != .storing, self.isFormed, self.ringChange.whoActs(for: me.node) == me.node else {
            return
        }
        if self.isReachable(old) || !self.hasPosition(me.node)
            || self.rivals(of: me).contains(where: { !$0.isTakingOver })
        {
            return self.giveBackPlace()
        }
        let awaited = self.takeoverWitnesses.filter { !completion.isConfirmed(by: $0) }
        if completion.takeTurnToAsk(at: self.now.instant) { self.askForViews(awaited) }
        if awaited.isEmpty, self.repairs.hasComparedAll {
            if completion.phase == .copying {
                completion.phase = .comparing
                self.repairs.compareAgain()
            } else {
                completion.phase = .storing
                let tag = self.diskTag(.ring(.takeover(.end)))
                self.store(.keep(tag, document: .refilled, Rebuild.endDocument))
            }
        }
        self.ringChange.completion = completion
    }

    /// The members that must confirm this node's takeover. Any running member can lock keys at the old node.
    private var takeoverWitnesses: [NodeID] {
        let owners = Set(self.baseOwners.map(\.node))
        let members = self.membership.members.map(\.node).filter(self.membership.isAlive)
        return owners.union(members).filter { $0 != self.me && !self.ringChange.roster.isGone($0) }.sorted()
    }

    private func hasPosition(_ node: NodeID) -> Bool {
        self.ringState.participants.contains { self.ringChange.whoActs(for: $0) == node }
    }

    /// The other nodes that replace the same node as `record`, except those that were removed during their takeover.
    private func rivals(of record: MemberRecord) -> [MemberRecord] {
        self.membership.members.filter {
            $0.node != record.node && $0.replaces == record.replaces && ($0.state != .removed || $0.takeover == nil)
        }
    }

    mutating func onTakeoverWork(_ work: TakeoverWork) {
        switch work {
        case .barrier(let versions): self.ringChange.storedTakeovers = StoredTakeovers(versions: versions)
        case .end:
            self.ringChange.completion = nil
            self.repairs.endRebuild(&self)
        }
    }

    // MARK: - The other members

    /// Prepares the confirmation of other nodes' takeovers. This node must have stored them, and its operations that may
    /// have used an old node must have ended.
    mutating func storeTakeovers() {
        guard !self.ringChange.storedTakeovers.isStoring else { return }
        let records = self.membership.members.filter { $0.node != self.me && $0.isTakingOver }
        let versions = Dictionary(uniqueKeysWithValues: records.map { ($0.node, $0.recordVersion) })
        guard versions != self.ringChange.storedTakeovers.versions, self.isFormed, !self.usesEarlierRing else { return }
        self.ringChange.storedTakeovers.isStoring = true
        // The member records are written without a reply. Writing the ring again shows when they are on disk.
        let tag = self.diskTag(.ring(.takeover(.barrier(versions))))
        self.store(.keep(tag, document: .ring, self.ringChange.staged.document))
    }

    /// The takeovers that this node confirms. None is confirmed while it has a rival, so at most one becomes final.
    var confirmedTakeovers: [NodeID: UInt64] {
        self.ringChange.storedTakeovers.versions.filter { node, _ in
            guard let record = self.membership.record(of: node) else { return false }
            return record.isTakingOver && self.hasPosition(node) && self.rivals(of: record).isEmpty
        }
    }
}
