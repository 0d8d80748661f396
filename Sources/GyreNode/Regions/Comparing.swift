import GyreBase
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage

/// The comparison of one node's partitions with another region.
struct RegionComparison {
    /// One comparison of all partitions that this node owns.
    struct Pass {
        let epoch: UInt64
        let began: WallTime
        let ticket = Ticket()
        /// Whether a record could not be sent during the pass. The pass then does not count.
        var isIncomplete = false
    }

    /// The maximum number of concurrent exchanges. It is high because they mostly wait for the other region.
    static let activeMax = 32

    /// The last `Node.comparisonEpoch` that was seen, and when it changed.
    var epoch: UInt64 = 0
    var epochChangedAt = Instant.start
    /// The time, in milliseconds, of the oldest change that the log may not deliver; nil if no comparison is due.
    var since: UInt64?
    /// The pass in progress.
    var pass: Pass?
    /// The partitions that the pass has not begun. The next one is at the end of the array.
    var rest: [Int] = []
    var active = 0
    var retryAt = Instant.start
    /// The number of listings that may still begin in this tick. They are limited because they delay clients' reads.
    var listingsLeft = 0
    /// When the periodic background comparison continues, and with which partition.
    var roundAt = Instant.start
    var roundPartition = 0
    /// When a record was first given up as undeliverable, or when the last incomplete pass ended; nil after a complete
    /// pass.
    var gaveUpAt: Instant?
    /// The number of incomplete passes in a row.
    var incompletePasses = 0

    /// Whether a pass may begin. The pause after an incomplete pass doubles from 5 s up to a minute, but stays at 5 s
    /// if a barrier is waiting (`isAwaited`).
    func mayBeginPass(at now: Instant, isAwaited: Bool) -> Bool {
        // Wait until `epoch` is stable, because several members may report the same lost write.
        guard now.since(self.epochChangedAt) > .milliseconds(1_200) else { return false }
        guard let gaveUpAt = self.gaveUpAt else { return true }
        let seconds: Int64 = isAwaited ? 5 : min(60, 5 << Int64(min(self.incompletePasses, 4)))
        return now.since(gaveUpAt) > .seconds(seconds)
    }
}

/// Comparisons between regions, which find the writes that no change log delivers. A node sends its own version of each
/// record that differs, as it does for logged writes. It fetches nothing, because the other region runs its own
/// comparison.
extension Node {
    /// A hash that changes whenever another region may lack a write that no change log will send.
    var comparisonEpoch: UInt64 {
        // A third region that was removed or lost a node may have sent a write to only some regions.
        let lost = self.regions.table.records.reduce(0) { $0 + $1.banned.count + ($1.isRemoved ? 1 : 0) }
        let gone = UInt64(self.ringChange.banned.count + lost)
        return StableHash.xxh3(self.ring.hash, self.regions.losses, seed: gone << 32 &+ self.ringChange.state.version)
    }

    /// Makes all members compare with the other regions, because a write may be missing from the logs.
    mutating func noteLoss() {
        guard self.isLinked else { return }
        self.regions.losses = max(self.regions.losses &+ 1, self.now.wall.milliseconds)
    }

    /// Gives up on a shipment, and leaves its record to the next comparison. Until that pass is complete, barriers,
    /// region removals and the reported lag treat the link as behind.
    ///
    /// The log position after the shipment is stored in the same disk write as the need for a comparison, so a crash
    /// cannot lose the record.
    mutating func leaveToComparison(_ shipment: Shipment, for remote: RemoteRegion) {
        let changedAt = (shipment.ticket.page?.time ?? self.now.wall).milliseconds
        remote.comparison.since = min(remote.comparison.since ?? changedAt, changedAt)
        remote.comparison.pass?.isIncomplete = true
        remote.note.compared = 0
        remote.outbox.finish(shipment)
        // This node compares only the partitions that it owns, so other members may have to compare.
        if shipment.holder != nil || self.rank(in: self.ring.partition(of: shipment.name.token).index) == nil {
            self.noteLoss()
        }
        guard remote.comparison.gaveUpAt == nil else { return }
        remote.comparison.gaveUpAt = self.now.instant
        self.event(.region(remote.record.region, "has not accepted some records; a comparison will send them again"))
    }

    mutating func continueComparison(with remote: RemoteRegion) {
        let state = self.regions
        let now = self.now.instant
        remote.comparison.listingsLeft = 3
        if self.changeLog.isOn, remote.note.epoch != self.changeLog.extent.epoch { self.skipLog(for: remote) }
        if state.comparesAfterHints, !self.handoff.hasHints {
            state.comparesAfterHints = false
            self.noteLoss()
        }
        let epoch = self.comparisonEpoch
        if epoch != remote.comparison.epoch {
            remote.comparison.epoch = epoch
            remote.comparison.epochChangedAt = now
            if self.handoff.hasHints { state.comparesAfterHints = true }
        }
        if let pass = remote.comparison.pass, remote.comparison.rest.isEmpty, remote.comparison.active == 0,
            pass.ticket.openShipments == 0
        {
            self.endPass(pass, with: remote)
        }
        let isDue = remote.note.compared != epoch
        if isDue, remote.comparison.since == nil {
            remote.comparison.since = remote.note.oldest ?? self.now.wall.milliseconds
        }
        // Send the log's backlog first, or its records would be sent twice.
        guard !remote.connections.isEmpty, remote.ring != nil, self.changeLog.isOn, !self.draining,
            !self.repairs.mustRebuild, !self.gaps.hasGaps,
            remote.outbox.hasRoom, remote.outbox.backlogTime == nil, !self.mustYield
        else { return }
        if remote.comparison.pass != nil { return self.continuePass(with: remote) }
        guard isDue else { return self.continueRound(with: remote) }
        guard remote.comparison.mayBeginPass(at: now, isAwaited: !state.flushes.isEmpty) else { return }
        remote.comparison.pass = RegionComparison.Pass(epoch: epoch, began: self.now.wall)
        // Start where this node is the first owner. The other owners then find little left to send.
        let ranks = (0..<self.options.partitionCount).compactMap { partition in
            self.rank(in: partition).map { ($0, partition) }
        }
        remote.comparison.rest = ranks.sorted(by: >).map(\.1)
    }

    private func endPass(_ pass: RegionComparison.Pass, with remote: RemoteRegion) {
        remote.comparison.pass = nil
        if pass.isIncomplete {
            remote.comparison.gaveUpAt = self.now.instant
            remote.comparison.incompletePasses += 1
            return
        }
        remote.note.compared = pass.epoch
        remote.comparison.since = pass.epoch == remote.comparison.epoch ? nil : pass.began.milliseconds
        remote.comparison.gaveUpAt = nil
        remote.comparison.incompletePasses = 0
    }

    private func rank(in partition: Int) -> Int? {
        self.ring.members.isEmpty ? nil : self.ring.owners(of: PartitionID(index: partition)).slot(of: self.me)
    }

    private mutating func continuePass(with remote: RemoteRegion) {
        // End an incomplete pass early, so that its abandoned records do not wait for owners that are down.
        if remote.comparison.pass?.isIncomplete == true {
            let shape = self.trees.shape
            let canContinue = remote.comparison.rest.contains {
                remote.route(shape.tokens(of: $0).lowerBound, rank: 0) != nil
            }
            if !canContinue { remote.comparison.rest = [] }
        }
        while remote.comparison.active < RegionComparison.activeMax, self.now.instant >= remote.comparison.retryAt,
            let partition = remote.comparison.rest.popLast()
        {
            if !self.compare(partition, with: remote, isDue: true) { self.repeatLater(partition, with: remote) }
        }
    }

    private func repeatLater(_ partition: Int, with remote: RemoteRegion) {
        remote.comparison.rest.insert(partition, at: 0)
        remote.comparison.retryAt = self.now.instant.advanced(by: .milliseconds(20))
    }

    private mutating func continueRound(with remote: RemoteRegion) {
        guard self.options.exchange.hasRounds, self.now.instant >= remote.comparison.roundAt,
            remote.comparison.active < 4
        else { return }
        let partition = remote.comparison.roundPartition
        remote.comparison.roundPartition = (partition + 1) % self.options.partitionCount
        remote.comparison.roundAt = self.now.instant.advanced(
            by: self.options.exchange.interval / Int64(self.options.partitionCount))
        if self.rank(in: partition) == 0 { _ = self.compare(partition, with: remote, isDue: false) }
    }

    /// Begins the comparison of a partition. Returns false if it cannot begin now.
    ///
    /// Each owner compares with the remote owner of the same rank, so a write that W local disks have is checked on W
    /// remote disks.
    private mutating func compare(_ partition: Int, with remote: RemoteRegion, isDue: Bool) -> Bool {
        guard let rank = self.rank(in: partition), self.trees.root(of: partition) != 0 else { return true }
        guard
            let peer = remote.route(self.trees.shape.tokens(of: partition).lowerBound, rank: rank)?.hello?.node,
            self.beginExchange(partition, with: peer, for: .region(remote.record.name, isDue: isDue))
        else { return false }
        remote.comparison.active += 1
        return true
    }

    mutating func sendDiffering(_ names: [ObjectName], to region: UInt64) {
        guard let remote = self.regions[region] else { return }
        let ticket = remote.comparison.pass?.ticket ?? Ticket()
        remote.outbox.add(differing: names, ticket)
        self.regions.hasWork = true
    }

    /// Whether an exchange with that region may list a page now.
    func takesListing(for region: UInt64) -> Bool {
        guard let remote = self.regions[region] else { return true }
        remote.comparison.listingsLeft -= 1
        return remote.outbox.hasRoom && remote.comparison.listingsLeft >= 0
    }

    func onCompared(_ partition: Int, with region: UInt64, mustRepeat: Bool) {
        guard let remote = self.regions[region] else { return }
        remote.comparison.active -= 1
        if mustRepeat { self.repeatLater(partition, with: remote) }
    }

    /// Answers a question from another region's exchange. It may only read hashes and digests, and only of partitions
    /// that this node owns and is not rebuilding.
    mutating func onRemoteQuestion(
        _ question: ExchangeQuestion, of partition: Int, from node: NodeID, _ tag: UInt64, _ step: UInt32
    ) {
        switch question {
        case .root, .gatedRoot, .leaves, .keys:
            guard partition < self.options.partitionCount, self.rank(in: partition) != nil,
                !self.isIncomplete(partition)
            else { return self.say(node, .exchanged(tag: tag, step: step, .overloaded)) }
            self.exchanges.respond(to: question, of: partition, ExchangeAsker(node: node, tag: tag, step: step), &self)
        case .records, .objects, .merge, .suspect: self.counters.malformedMessages += 1
        }
    }
}
