import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Comparisons that make up for refused and lost hints, as soon as the node that missed the writes is reachable.
extension Node {
    /// Notes that `owner` lacks a write, and that no hint will deliver it.
    mutating func noteMissedWrite(_ name: ObjectName, by owner: NodeID) {
        guard self.options.exchange.comparesMissedWrites else { return }
        let partition = self.ring.partition(of: name.token)
        let isOwner = self.ring.owners(of: partition).contains(self.me)
        if !isOwner, self.delegateComparison(of: partition, with: owner) { return }
        self.healing.missedWrites.note(partition.index, for: owner)
        self.keepMissedWrites()
    }

    /// A node that does not own the partition has reported that `owner` lacks a write in it.
    mutating func onMissedWrite(in partition: Int, by owner: NodeID) {
        guard partition < self.options.partitionCount, owner != self.me, self.membership.record(of: owner) != nil,
            self.ring.owners(of: PartitionID(index: partition)).contains(self.me)
        else { return }
        self.healing.missedWrites.note(partition, for: owner)
        self.keepMissedWrites()
    }

    /// Asks the other owners to compare a partition with `owner`, and returns whether any of them is reachable. A node that is not
    /// an owner, such as the coordinator of a transaction, has no copy of the write.
    private mutating func delegateComparison(of partition: PartitionID, with owner: NodeID) -> Bool {
        let others = self.ring.owners(of: partition).filter { $0 != owner && self.isReachable($0) }
        for other in others { self.send(other, .repair(.missed(owner: owner, partition: UInt32(partition.index)))) }
        return !others.isEmpty
    }

    /// Takes up what was left when the node stopped.
    mutating func recoverMissedWrites(_ document: ByteBuffer?) {
        self.healing.keptMissedWrites = document.map(MissedWrites.nodes(in:)) ?? []
        let count = self.options.partitionCount
        // Nodes begin at different partitions, or they would send the same records at the same time.
        let first = Int(StableHash.xxh3(self.me.rawValue, seed: 0) % UInt64(count))
        for node in self.healing.keptMissedWrites {
            for step in 0..<count { self.healing.missedWrites.note((first + step) % count, for: node) }
        }
    }

    /// Begins the comparisons that can begin; wanted with every tick.
    mutating func compareMissedWrites() {
        for node in self.healing.missedWrites.nodes {
            if self.ringChange.isBanned(node) {
                self.healing.missedWrites.forget(node)
            } else if self.isReachable(node), !self.isNoMember {
                self.compareMissedWrites(of: node)
            }
        }
        self.keepMissedWrites()
    }

    private mutating func compareMissedWrites(of node: NodeID) {
        while !self.mustYield, let index = self.healing.missedWrites.begin(for: node, at: self.now.instant) {
            let partition = PartitionID(index: index)
            let owners = self.ring.owners(of: partition)
            var isSettled = false
            if !owners.contains(node) {
                // While the ring changes, the node may be about to gain the partition.
                isSettled = self.otherRing == nil
            } else if !owners.contains(self.me) {
                isSettled = owners.count == 1 || self.delegateComparison(of: partition, with: node)
            } else if self.beginExchange(index, with: node, for: .missedWrites) {
                continue
            }
            if isSettled {
                self.healing.missedWrites.finish(for: node)
            } else {
                self.healing.missedWrites.retry(index, for: node, at: self.now.instant)
            }
        }
    }

    /// A comparison for missed writes is over.
    mutating func onMissedWritesCompared(_ operation: ExchangeOperation, succeeded: Bool) {
        guard succeeded, !operation.hasLeftOut else {
            return self.healing.missedWrites.retry(operation.partition, for: operation.peer, at: self.now.instant)
        }
        self.healing.missedWrites.finish(for: operation.peer)
        self.compareMissedWrites()
    }

    /// Writes to disk which nodes need comparisons after a restart. `CatchUps` exist only in memory, so an unreachable node that
    /// is owed any counts too.
    private mutating func keepMissedWrites() {
        guard self.options.exchange.comparesMissedWrites else { return }
        var nodes = self.healing.missedWrites.nodes
        for (node, _) in self.catchUps.lines where !nodes.contains(node) {
            if !self.isReachable(node) || self.healing.keptMissedWrites.contains(node) { nodes.append(node) }
        }
        nodes.sort()
        guard nodes != self.healing.keptMissedWrites else { return }
        self.healing.keptMissedWrites = nodes
        let tag = self.diskTag(.note)
        self.store(.keep(tag, document: .missedWrites, MissedWrites.document(nodes)))
    }
}
