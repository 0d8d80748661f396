import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage

/// Replacement of a dead node by an empty node, without a ring change (docs/internals/takeovers.md).
///
/// The new node takes the ring position of the old one, as if only the store had been lost. It does so at an operator's
/// request, or by itself if the old node has been dead for long enough. If the old node
/// returns before the takeover is complete, it keeps its position.
extension Node {
    /// Takes the position of a dead node, or gives it back if that node returns.
    mutating func continueTakeover() {
        guard self.ringChange.takeover.isDue(at: self.now.instant) else { return }
        self.storeTakeovers()
        if let old = self.membership.me.replaces {
            if self.repairs.isProvisional { return self.completeTakeover(of: old) }
            // The old identity of a lost store runs only if this data directory is a copy.
            if self.repairs.mustRebuild, self.isReachable(old) { self.giveBackPlace() }
            return
        }
        self.takeOverIfDue()
    }

    /// Requests the `TakeoverView` of those `nodes` that are reachable. `noteView` receives the replies.
    mutating func askForViews(_ nodes: [NodeID]) {
        let request: AdminRequest = self.hasAdoptedCurrent ? .takeoverView : .status
        for node in nodes where self.isReachable(node) {
            self.send(node, .forward(tag: Takeover.tag, timeoutMilliseconds: 1_000, .admin(request)))
        }
    }

    /// Continues a takeover after a restart, or after the loss of the store with which it began.
    private mutating func resumeTakeover() {
        let me = self.membership.me
        guard self.repairs.mustRebuild, !self.repairs.isProvisional, let old = me.replaces else { return }
        if me.isTakingOver {
            self.repairs.beginTakeover()
        } else if let record = self.membership.record(of: old), record.isTakingOver, let state = record.takeover {
            self.takeOver(old, as: state)
        }
    }

    /// During a rebuild, continues what an operator had asked of this node's earlier identity. The first member that
    /// this node meets may have an outdated record of it.
    mutating func inheritRequests() {
        self.resumeTakeover()
        // A node that takes over from another one has its own requests.
        guard self.repairs.mustRebuild, let old = self.membership.me.replaces,
            let record = self.membership.record(of: old), record.state != .removed,
            record.name == self.membership.me.name
        else { return }
        var isNew = false
        self.withMembership { membership, _, out in isNew = membership.inheritRequests(of: record, into: &out) }
        if isNew { self.announceLocalRecord() }
    }

    /// Takes the position of the dead owner `old`, and begins to rebuild its data.
    mutating func takeOver(_ old: NodeID, as state: TakeoverState = .requested) {
        // Persist the takeover before announcing it. Otherwise, after a restart, the node would answer for data that it
        // lacks.
        self.effects.append(.notePlace(of: old))
        self.repairs.beginTakeover()
        self.withMembership { membership, _, out in membership.takeOver(old, as: state, into: &out) }
        self.announceLocalRecord()
    }

    /// The error message if this node cannot take over from `old` at an operator's request; nil if it can.
    func objection(toTakingOver old: NodeID) -> String? {
        let name = self.nameOf(old)
        guard self.isFreeToTakeOver, self.membership.me.replaces == nil else {
            return "\(self.nameOf(self.me)) cannot take over from \(name) in its present state; start another node "
                + "with an empty data directory and --hold"
        }
        guard self.membership.record(of: old)?.liveness == .dead, !self.ringChange.isBanned(old) else {
            return "\(self.nameOf(self.me)) does not consider \(name) to be down; check 'gyre status' and try again"
        }
        guard self.reachesMostOwners else {
            return "\(self.nameOf(self.me)) cannot reach more than half of the nodes; check 'gyre status' and try again"
        }
        return self.lastCopies(of: old)?.refusal(of: "gyre replace \(name) --with \(self.nameOf(self.me))")
    }

    /// Whether this node is in no ring, and can rebuild partitions.
    var isFreeToTakeOver: Bool {
        self.isFormed && self.membership.me.state == .normal && self.options.trees.isOn && !self.draining
            && !self.ringChange.staged.participants.contains(self.me)
    }

    var reachesMostOwners: Bool {
        let owners = self.baseOwners
        return RingOptions.allowsTakeover(reachable: owners.count { self.isReachable($0.node) }, of: owners.count)
    }

    /// Why this node does not count as a replica, for a readiness probe; nil if it does, or is simply joining.
    public var replicaShortcoming: String? {
        let me = self.membership.me
        if me.state == .leaving { return "leaving" }
        if self.repairs.mustRebuild { return "rebuilding its data" }
        if self.ringChange.whoActs(for: me.node) != me.node { return "being replaced" }
        let owners = self.baseOwners.map(\.node)
        guard !owners.contains(self.me) else { return nil }
        // An owner whose record has not arrived yet may have this node's name.
        let hasNamesake = owners.contains { self.membership.record(of: $0).map { $0.name == me.name } ?? true }
        return hasNamesake ? "waiting to replace the previous node with its name" : nil
    }

    /// Withdraws this node's takeover. It then hands over the writes that it has stored.
    mutating func giveBackPlace() {
        let wasRequested = self.membership.me.takeover == .requested
        self.effects.append(.notePlace(of: nil))
        self.repairs.abandonRebuild()
        self.ringChange.completion = nil
        self.withMembership { membership, _, out in
            membership.giveBackPlace(into: &out)
            // The operator asked for a replacement, and not for an additional owner.
            if wasRequested { membership.hold(into: &out) }
        }
        self.announceLocalRecord()
    }

    /// Records what a member knows about this node's takeover or about the dead node.
    mutating func noteView(_ response: ClientResponse, from node: NodeID) {
        let view: TakeoverView
        switch response {
        case .takeoverView(let received): view = received
        case .status(let status) where !self.hasAdoptedCurrent:
            // The previous release reports only which records it knows.
            let version = status.members.first { $0.record.node == self.me }?.record.recordVersion
            view = TakeoverView(status, storedVersions: version.map { [self.me: $0] } ?? [:])
        default: return
        }
        if let version = view.storedVersions[self.me] {
            self.ringChange.completion?.note(storedVersion: version, at: node)
        }
        self.ringChange.takeover.note(view, from: node, at: self.now.instant)
    }
}
