import GyreBase
import GyreMessages
import GyreRing

/// Measures the fetches of a ring change, and pauses them before they fill the disk
/// (docs/internals/ring.md#fetching-gained-partitions).
extension Node {
    /// Samples the progress, and pauses or resumes the fetches. Called on every tick.
    mutating func watchFetches() {
        guard let sync = self.ringChange.sync else { return }
        let now = self.now.instant
        let isDue = sync.recent.isDue(at: now)
        if isDue {
            let sample = self.sample(of: sync)
            self.ringChange.sync?.recent.add(sample)
        }
        // A running fetch is checked on every tick, because a fast disk can fill up within a second.
        let wasPaused = sync.bytesLacking > 0
        guard isDue || !wasPaused else { return }
        let lacking = self.bytesLacking(for: sync)
        self.ringChange.sync?.bytesLacking = lacking
        guard lacking > 0 else { return }
        if !wasPaused { self.exchanges.abortFetches(&self) }
        // A later request, such as a new node, may be the way out, so it must not wait behind this change.
        let wanted = self.wantedOwners ?? self.baseOwners.sorted { $0.place < $1.place }
        if wanted != self.ringChange.nextRing?.members { self.cancelChange() }
    }

    /// The disk space that the remaining fetches lack; 0 if they may continue.
    ///
    /// A node whose share does not grow never pauses, so that a full cluster can still add or replace a node.
    private func bytesLacking(for sync: RingSync) -> UInt64 {
        guard sync.isGrowing, let room = self.disk.room, room.isNearReserve else { return 0 }
        return room.shortfall(for: self.bytesToFetch(for: sync))
    }

    /// Estimates the remaining data from the sizes of the local partitions. Keys are spread evenly over partitions.
    private func bytesToFetch(for sync: RingSync) -> UInt64 {
        var complete: [Int] = []
        var incomplete: [Int] = []
        for index in 0..<self.options.partitionCount {
            let bytes = self.usage.table.partitions[index]?.rows.reduce(0) { $0 + $1.usage.bytes }
            if sync.begun.contains(index) || self.baseOwners(of: index).contains(self.me) {
                if let bytes { complete.append(bytes) }
            } else if sync.waiting[index] != nil {
                incomplete.append(bytes ?? 0)
            }
        }
        let typical = complete.isEmpty ? incomplete.max() ?? 0 : complete.reduce(0, +) / complete.count
        return UInt64(clamping: typical * incomplete.count - incomplete.reduce(0, +))
    }

    private func sample(of sync: RingSync) -> RecentTransfers.Sample {
        var bytes = self.repairs.counts(of: sync.purpose)?.bytesSent ?? sync.bytes
        self.visitExchanges { if $0.purpose == sync.purpose { bytes += $0.bytes } }
        return RecentTransfers.Sample(
            time: self.now.instant, bytes: bytes,
            partitionsToCopy: sync.waiting.keys.count { !sync.begun.contains($0) },
            partitionsToFinish: sync.waiting.count)
    }

    var transferStatus: NodeStatus.Transfers {
        let report = self.ringReport()
        var transfers = NodeStatus.Transfers()
        transfers.isRingChanging = report.isChanging
        transfers.partitionsGained = report.partitionsGained
        transfers.partitionsMissing = report.partitionsMissing
        transfers.partitionsForeign = report.partitionsForeign
        transfers.bytesFetched = report.bytesFetched
        transfers.keysFetched = report.keysFetched
        transfers.elapsedMilliseconds = report.elapsedMilliseconds
        transfers.rebuildComparisons = self.repairs.rebuildComparisonsLeft.map { UInt64($0) }
        transfers.pace = self.transferPace
        guard let sync = self.ringChange.sync, !sync.waiting.isEmpty else { return transfers }
        if sync.bytesLacking > 0 {
            transfers.bytesLacking = sync.bytesLacking
        } else {
            let latest = self.sample(of: sync)
            transfers.bytesPerSecond = sync.recent.bytesPerSecond(until: latest)
            transfers.secondsLeft = sync.recent.secondsLeft(after: latest)
        }
        return transfers
    }
}
