public import GyreBase
import GyreMembership
import GyreMerkle
public import GyreMessages
import GyreRing
import GyreStorage

extension Node: GapHost {
    var isRingStable: Bool { self.stableRing != nil }
    var isAwaitingRemoval: Bool { self.ringChange.isClosed && !self.isBanned && !self.draining }
    var isCheckpointing: Bool { self.checkpoints.isRunning }
    var freeHeals: Int { self.options.healsMax - self.heals.count }

    func unreliableLeaves(of partition: Int) -> LeafSet { self.trees.unreliableLeaves(of: partition) }
    func mayHaveForgottenHints(for node: NodeID) -> Bool { self.handoff.mayHaveForgottenHints(for: node) }

    func hasPendingBallotWrites(in tokens: ClosedRange<Token>) -> Bool {
        !self.ballots.pendingWrites.isEmpty && !self.ballots.pendingWrites.tags(in: tokens).isEmpty
    }

    mutating func nextTag() -> UInt64 { self.transactions.nextTag() }
    mutating func survey(_ leaves: LeafSet, of partition: Int) { self.trees.survey(salvaged: leaves, of: partition) }

    mutating func beginFetch(_ leaves: LeafSet, of partition: Int, from peer: NodeID) -> Bool {
        self.exchanges.beginFetch(leaves, of: partition, from: peer, &self)
    }

    mutating func compareAllPartitions() {
        self.backlogs.mayLackWrites = true
        for member in self.ring.members where member.node != self.me {
            self.handoff.noteAllMissed(by: member.node, &self)
        }
    }
}

extension Node {
    /// What the store has lost and not yet recovered.
    public var damage: DamageSummary { self.gaps.summary(self.trees.shape) }

    /// Why this replica may lack acknowledged writes. The node does not know about damaged files.
    public var shortfall: Shortfall { self.damageStatus.shortfall }

    /// Whether the key with this token lies in a gap, where a missing record proves nothing.
    @inline(__always)
    public func isInGap(_ token: Token) -> Bool {
        self.gaps.hasGaps
            && self.gaps.contains(leaf: self.trees.shape.leaf(of: token), of: self.trees.shape.partition(of: token))
    }

    /// Whether the key with this token lies in a gap that no owner can fill. Requests for it fail as `corrupt`.
    func isLostEverywhere(_ token: Token) -> Bool {
        let shape = self.trees.shape
        return self.isInGap(token)
            && self.gaps.isLostEverywhere(leaf: shape.leaf(of: token), of: shape.partition(of: token))
    }

    mutating func onRepairMessage(from node: NodeID, _ message: RepairMessage) {
        switch message {
        case .askGaps(let tag, let first, let last):
            let partition = self.trees.shape.partition(of: first)
            guard first <= last, self.trees.shape.partition(of: last) == partition else {
                self.counters.malformedMessages += 1
                return
            }
            self.answerAfterTransactions(.gaps(node, tag: tag, partition: partition), about: first...last)
        case .gaps(let tag, let words) where OperationKind(tag: tag) == .heal:
            self.onHealGatePassed(from: node, tag, isInTime: !words.isEmpty)
        case .gaps(let tag, let words): self.gaps.onAnswer(from: node, tag, incomplete: LeafSet(words: words), &self)
        case .storedLease(let number):
            self.withMembership { membership, _, out in membership.compareLease(remembered: number, into: &out) }
        case .finalLease(let number): self.onFinalLease(number, from: node)
        case .memberLeases(let numbers): self.onMemberLeases(numbers)
        case .backlogs(let targets): self.onBacklogs(of: node, for: targets)
        case .start, .counts, .cancel, .missed: self.repairs.onMessage(from: node, message, &self)
        }
    }

    /// Tells `node` the leaves of a partition that this node cannot vouch for.
    mutating func tellGaps(of partition: Int, to node: NodeID, tag: UInt64, isLate: Bool) {
        var leaves = self.gaps.incompleteLeaves(of: partition, self.trees.shape)
        leaves.formUnion(self.trees.unreliableLeaves(of: partition))
        let token = self.trees.shape.tokens(of: partition).lowerBound
        if self.repairs.isRebuilding(partition) || self.isNoMember || self.isForeign(token) { leaves = .all }
        self.send(node, .repair(.gaps(tag: tag, words: isLate ? [] : leaves.words)))
    }

    /// Scans the leaves of records whose value file is lost, which finds their keys and heals them.
    mutating func verify(_ tokens: [Token]) {
        for token in tokens {
            let leaf = self.trees.leaf(of: token)
            self.trees.survey(LeafSet([leaf.leaf]), of: leaf.partition)
        }
    }
}
