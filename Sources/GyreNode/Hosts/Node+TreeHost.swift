import GyreBase
import GyreMembership
import GyreMerkle
import GyreStorage
import NIOCore

extension Node: TreeHost {
    func nextUncountedLeaf(skipping damaged: Set<Int>) -> LeafID? {
        guard !self.usage.table.wanted.isEmpty else { return nil }
        let skipped = damaged.union(self.ringChange.handovers.map(\.partition))
        guard let partition = self.usage.table.wanted.last(where: { !skipped.contains($0) }) else { return nil }
        return LeafID(partition: partition, leaf: self.usage.table.nextLeaf(of: partition))
    }

    mutating func countKeys(_ objects: [ListedObject], in partition: Int, leaves: Range<Int>, treeWasWrong: Bool) {
        if treeWasWrong { self.usage.table.forget(partition) }
        self.usage.table.onScanned(partition, leaves: leaves, objects)
    }

    mutating func noteDamagedStore() { self.disk.isDamaged = true }
}

/// The Merkle trees and the key counts are updated by the same changes, and are checkpointed together.
extension Node {
    /// How many partitions have a complete Merkle tree.
    package var treesBuilt: Int { (0..<self.options.partitionCount).count { self.trees.forest.isReady($0) } }

    /// Applies a change of a local record to the trees and counts. Changes must be noted in the order in which the
    /// store made them.
    mutating func noteChange(_ change: RecordChange?, of name: ObjectName) {
        guard let change else { return }
        if self.notices.reportsStored, change.effect != .ballotOnly { self.reportStored(change, of: name) }
        guard self.options.trees.isOn else { return }
        // The write may have refilled a partition that this leaving node had found empty, so restart that check.
        if self.membership.me.state == .leaving { self.ringChange.cleanCount = 0 }
        if !self.ringChange.handovers.isEmpty {
            self.ringChange.spoilHandover(of: self.trees.leaf(of: name.token).partition)
        }
        self.usage.table.onChange(change, of: name)
        self.trees.apply(change, of: name)
    }

    mutating func recoverTrees(_ recovered: RecoveredState) {
        let trees = self.trees
        trees.recover(recovered, &self)
        if !recovered.holdsObjects {
            for partition in 0..<self.options.partitionCount { self.usage.table.set(partition) }
        } else if let document = recovered.usage {
            // An unreadable document is harmless, because scans recompute the missing counts.
            try? self.usage.table.read(document) { trees.root(of: $0) }
        }
    }

    /// Stores the trees for the next start. They are valid only if nothing is written afterward.
    mutating func checkpointTrees() {
        guard self.options.trees.isOn else { return }
        let trees = self.trees
        let tag = self.diskTag(.note)
        self.store(.checkpoint(tag, trees: trees.checkpoints))
        self.checkpointUsage()
        if let document = trees.buckets.document(root: { trees.root(of: $0) }) {
            self.store(document, as: .bucketLeaves)
        }
    }
}
