import GyreBase
import GyreMerkle
import GyreMessages
import GyreRing

extension Node: ExchangeHost {
    var lastTick: Instant { self.clocks.lastTick }
    var forest: MerkleForest { self.trees.forest }
    var mustDelayTransfer: Bool { self.ringChange.sync.map { self.now.instant < $0.nextPage } ?? false }

    func isTreeDamaged(_ partition: Int) -> Bool { self.trees.isDamaged(partition) || self.gaps.isBlocked(partition) }
    func hasGap(in partition: Int) -> Bool { self.gaps.hasGap(in: partition) || self.trees.isDamaged(partition) }

    func baseOwners(of partition: Int) -> ArraySlice<NodeID> {
        self.ringChange.baseRing.owners(of: PartitionID(index: partition))
    }

    func isFirstFetch(_ partition: Int, for purpose: ExchangePurpose) -> Bool {
        if purpose == .rebuild { return !self.repairs.hasBegunRebuilding(partition) }
        guard let sync = self.ringChange.sync, sync.purpose == purpose else { return false }
        return !sync.begun.contains(partition)
    }

    mutating func suspect(_ leaf: LeafID) { self.trees.suspect(leaf) }

    mutating func chargeTransfer(keys: Int) { self.ringChange.sync?.charge(keys: keys, at: self.now.instant) }

    mutating func onExchangeOver(_ operation: ExchangeOperation, inSync: Bool, failure: ExchangeFailure?) {
        switch operation.purpose {
        case .region(let region, let isDue):
            self.onCompared(operation.partition, with: region, mustRepeat: isDue && failure != nil)
        case .missedWrites: self.handoff.onMissedWritesCompared(operation, succeeded: failure == nil, &self)
        case .gap: self.gaps.onFetched(operation, succeeded: failure == nil, &self)
        case .handover: self.noteHandedOver(operation, succeeded: failure == nil && !operation.hasLeftOut)
        case .round, .repair, .strictSwitch, .openFloor, .rebuild, .ringChange:
            self.repairs.onExchangeOver(operation, inSync: inSync, failure: failure, &self)
        }
    }
}

extension Node: RepairHost {
    var mustYield: Bool { self.exchanges.mustYield(self) }
    var localExchangeCount: Int { self.exchanges.count - self.regions.remotes.reduce(0) { $0 + $1.comparison.active } }
    var removedNodes: [NodeID] { self.ringChange.banned }
    var isFetchPaused: Bool { self.ringChange.sync.map { $0.bytesLacking > 0 } ?? false }

    func visitExchanges(_ body: (borrowing ExchangeOperation) -> Void) { self.exchanges.visit(body) }

    mutating func beginExchange(_ partition: Int, with peer: NodeID, for purpose: ExchangePurpose) -> Bool {
        self.exchanges.begin(partition, with: peer, for: purpose, &self)
    }

    mutating func noteCompared(_ operation: ExchangeOperation) {
        if operation.purpose.isRingChange { self.noteSynced(operation) }
        if operation.purpose.closesFloor { self.noteComparedForFloor(operation) }
    }

    mutating func onMissedWrite(in partition: Int, by owner: NodeID) {
        self.handoff.onMissedWrite(in: partition, by: owner, &self)
    }
}

extension Node {
    /// Whether the local replica of this token may still lack acknowledged writes.
    @inline(__always)
    func isRebuilding(_ token: Token) -> Bool {
        self.isRebuildingDisk(at: token) || self.isInGap(token)
            || self.ringChange.unusableReplicas != nil && self.isUnusableInChange(token)
    }

    /// Whether the partition of this token has yet to be rebuilt after the loss of the whole disk.
    @inline(__always)
    func isRebuildingDisk(at token: Token) -> Bool {
        self.repairs.mustRebuild && self.repairs.isRebuilding(self.trees.shape.partition(of: token))
    }

    /// Whether `isRebuilding` or `isIncomplete` can be true for any token.
    var mayBeRebuilding: Bool {
        self.repairs.mustRebuild || self.gaps.hasGaps || self.ringChange.unusableReplicas != nil
    }

    /// Whether the local replica of a partition may lack acknowledged writes anywhere.
    func isIncomplete(_ partition: Int) -> Bool {
        self.repairs.isRebuilding(partition) || self.gaps.hasGap(in: partition)
    }
}
