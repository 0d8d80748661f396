import GyreBase
public import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage

extension Node: CutHost {
    var canTakeCut: Bool { !self.isNoMember && !self.repairs.mustRebuild && !self.isStalled }
    var merkleShape: MerkleShape { self.trees.shape }
    var hasGaps: Bool { self.gaps.hasGaps }

    public var reliableForest: MerkleForest {
        var forest = self.trees.reliableForest
        for partition in self.gaps.partitionsWithGaps { forest.drop(partition) }
        return forest
    }

    var stableRing: CutMessage.RingStamp? {
        let state = self.ringChange.state
        guard state.version > 0, state.next == nil, self.ringChange.staged == state else { return nil }
        return CutMessage.RingStamp(version: state.version, hash: self.ring.hash)
    }

    func leastWrites() -> UInt8 { UInt8(clamping: min(self.smallestLocalWrites, self.ring.ownersPerPartition)) }

    mutating func noteBackupActivity() { self.clientJobs.noteBackup(at: self.now.instant) }
}

extension Node {
    /// The number of snapshots of the store that are open for backups.
    public var openViewCount: Int { self.cuts.openViewCount }

    /// Whether the node is delaying its disk's replies to writes while a backup takes a consistent cut.
    public var isHoldingForCut: Bool { self.cuts.isHolding }

    /// Processes the disk replies that were delayed for a backup's cut.
    mutating func finishCutWork() {
        for reply in self.cuts.finishWork(&self) {
            self.onStorage(reply)
            // Finish the step after each reply, as if the replies had arrived one by one without the delay.
            self.finishStep()
        }
    }
}
