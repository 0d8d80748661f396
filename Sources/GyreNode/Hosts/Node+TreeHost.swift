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

    mutating func noteScanned(_ objects: [ListedObject], in partition: Int, leaves: Range<Int>, corrected: LeafSet) {
        if !corrected.isEmpty { self.usage.table.forget(partition) }
        if !corrected.isEmpty || self.usage.table.partitions[partition] == nil { self.checkpoints.noteScan() }
        self.usage.table.onScanned(partition, leaves: leaves, objects)
        if self.gaps.hasGaps { self.gaps.onScanned(leaves, of: partition, corrected: corrected) }
    }
}

extension Node: CheckpointHost {
    var diskBytes: UInt64? { self.disk.room?.sizeBytes }
    var areTreesUnsettled: Bool { self.trees.hasUnreliableLeaves }
    var hasUnrecordedLoss: Bool { self.gaps.needsCheckpoint }

    func checkpointContents() -> (forest: MerkleForest, documents: [CheckpointDocument]) {
        let forest = self.trees.storedForest
        let usage = self.usage.table.document(mayCountNotes: self.hasAdoptedCurrent) { forest.root(of: $0) }
        var documents: [CheckpointDocument] = [(.usage, usage)]
        // An earlier document must not remain. It would be valid again if its roots recurred.
        documents.append((.bucketLeaves, self.trees.buckets.document { forest.root(of: $0) } ?? ByteBuffer()))
        return (forest, documents)
    }

    mutating func beginStoringGaps() -> ByteBuffer { self.gaps.beginStoring(self.trees.shape) }
    mutating func onGapsStored() { self.gaps.onStored(&self) }
}

/// The Merkle trees and the key counts are updated by the same changes, and are checkpointed together.
extension Node {
    /// How many partitions have a complete Merkle tree.
    public var treesBuilt: Int { (0..<self.options.partitionCount).count { self.trees.forest.isReady($0) } }

    /// Applies a change of a local record to the trees and counts. Changes must be noted in the order in which the
    /// store made them.
    mutating func noteChange(_ change: RecordChange?, of name: ObjectName) {
        guard let change else { return }
        if self.notices.reportsStored, change.effect != .ballotOnly { self.reportStored(change, of: name) }
        if let ending = change.fieldsEnding { self.expiry.hashes.expectEntries(from: EndingPlace(ending)) }
        self.checkpoints.noteChange(of: name)
        guard self.options.trees.isOn else { return }
        // The write may have refilled a partition that this leaving node had found empty, so restart that check.
        if self.membership.me.state == .leaving { self.ringChange.cleanCount = 0 }
        if !self.ringChange.handovers.isEmpty {
            self.ringChange.spoilHandover(of: self.trees.leaf(of: name.token).partition)
        }
        self.usage.table.onChange(change, of: name)
        self.trees.apply(change, of: name)
    }

    /// Applies the removal of a local record to the trees. `digest` is nil if the record was corrupt.
    mutating func noteRemoval(of name: ObjectName, digest: RecordDigest?) {
        self.trees.applyRemoval(of: name, digest: digest)
        self.checkpoints.noteChange(of: name)
        if digest == nil { self.gaps.noteHealed(name) }
    }

    /// Loads the last checkpoint, replays the changes since, and opens the gaps.
    mutating func recoverTrees(_ recovered: RecoveredState) {
        let trees = self.trees
        trees.recover(recovered, &self)
        if recovered.holdsObjects { self.expiry.hashes.expectEntries(from: ExpiredHashes.first) }
        let isEmpty = !recovered.holdsObjects && !recovered.gaps.hasGaps
        if isEmpty || recovered.trees.beginsEmpty {
            for partition in 0..<self.options.partitionCount { self.usage.table.set(partition) }
        } else if let document = recovered.usage {
            // An unreadable document is harmless, because scans recompute the missing counts.
            try? self.usage.table.read(document) { trees.root(of: $0) }
        }
        for entry in recovered.trees.entries { self.replay(entry, onlyCounting: isEmpty) }
        if !recovered.trees.isLogged { self.checkpoints.request() }
        self.gaps.recover(recovered, &self)
    }

    private mutating func replay(_ entry: ByteBuffer, onlyCounting: Bool) {
        guard let changes = try? TreeChange.all(in: entry) else {
            self.counters.checkpointsRefused += 1
            self.usage = UsageState(shape: self.trees.shape)
            return self.trees.discard()
        }
        for change in changes {
            switch change {
            case .write(let name, let change):
                self.checkpoints.noteChange(of: name)
                guard !onlyCounting else { continue }
                self.usage.table.onChange(change, of: name)
                self.trees.apply(change, of: name)
            case .removal(let name, let digest, let wasLive):
                self.checkpoints.noteChange(of: name)
                guard !onlyCounting else { continue }
                if wasLive { self.usage.table.forget(self.trees.shape.partition(of: name.token)) }
                self.trees.applyRemoval(of: name, digest: digest)
            }
        }
    }
}
