import GyreBase
import GyreMessages
import GyreRing

/// Which nodes are catching up (docs/internals/repair.md#reads-during-a-catch-up).
///
/// A write that fallback nodes have acknowledged may be on only one owner, so a read quorum of the other owners would
/// miss it. Only the nodes that have the hints know this, so each tells all its peers for whom it has a lasting backlog.
struct Backlogs {
    /// A backlog is announced again this often, because an overloaded connection may drop the message.
    static let renewal = TimeSpan.seconds(10)
    /// The announcement of a reachable node ends after this time, in case the message that ended it was dropped.
    static let lifetime = TimeSpan.seconds(30)

    /// The nodes for which this node has a lasting backlog, sorted.
    var own: [NodeID] = []
    /// Whether this node compares all partitions because its store may have lost writes. It is then in `own` itself.
    var mayLackWrites = false
    var renewAt = Instant.distantFuture
    var announced: [NodeID: (targets: [NodeID], at: Instant)] = [:]
    /// The nodes in `own` and `announced`.
    private(set) var catchingUp: Set<NodeID> = []

    mutating func recompute() { self.catchingUp = Set(self.own + self.announced.values.flatMap(\.targets)) }
}

extension Node {
    /// Whether this node has just started, and a member that it has not heard from yet may have acknowledged writes as a
    /// fallback node.
    var awaitsBacklogs: Bool {
        self.startup.phase == .connecting && self.ring.members.count > self.quorum.replicas
            && self.ring.members.contains { self.startup.expects($0.node) }
    }

    /// Whether `isCatchingUp` may be true for some node.
    @inline(__always)
    var mayAnyBeCatchingUp: Bool { !self.backlogs.catchingUp.isEmpty || self.startup.phase == .connecting }

    func isCatchingUp(_ node: NodeID) -> Bool {
        self.mayAnyBeCatchingUp && (self.backlogs.catchingUp.contains(node) || self.awaitsBacklogs)
    }

    /// The reachable owners that are not catching up; nil if that is all of them.
    func currentPlaces(among reachable: SlotSet, of replicas: ReplicaSet) -> SlotSet? {
        let owners = reachable.intersection(replicas.primaries)
        var current = owners
        for place in owners where self.isCatchingUp(replicas.node(at: place)) { current.remove(place) }
        return current == owners ? nil : current
    }

    /// Announces a change of this node's backlogs, and ends the outdated announcements of others. Called on every tick.
    mutating func continueBacklogs() {
        let now = self.now.instant
        var own = self.handoff.nodesWithLastingBacklog(self)
        if self.backlogs.mayLackWrites {
            self.backlogs.mayLackWrites = self.startup.phase == .connecting || own.contains { self.isReachable($0) }
            own = Array((own + [self.me]).sorted().prefix(RepairMessage.nodesMax))
        }
        if own != self.backlogs.own || now >= self.backlogs.renewAt {
            self.backlogs.own = own
            self.backlogs.renewAt = own.isEmpty ? .distantFuture : now.advanced(by: Backlogs.renewal)
            self.backlogs.recompute()
            for node in self.peers.connected { self.tellBacklogs(to: node) }
        }
        for (node, entry) in self.backlogs.announced
        where self.isRemoved(node) || self.isReachable(node) && now.since(entry.at) >= Backlogs.lifetime {
            self.onBacklogs(of: node, for: [])
        }
    }

    mutating func tellBacklogs(to node: NodeID) {
        if self.hasAdoptedCurrent { self.send(node, .repair(.backlogs(self.backlogs.own))) }
    }

    mutating func onBacklogs(of node: NodeID, for targets: [NodeID]) {
        self.backlogs.announced[node] = targets.isEmpty ? nil : (targets, self.now.instant)
        self.backlogs.recompute()
    }

    /// What the node lacks, apart from damaged files.
    var damageStatus: NodeStatus.Damage {
        var damage = self.gaps.status
        damage.isVerifying = self.trees.isSurveying
        damage.isRebuilding = self.repairs.mustRebuild
        damage.isCatchingUp = self.backlogs.catchingUp.contains(self.me)
        return damage
    }
}
