import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage

/// A request that waits for the disk's statistics.
struct StatusAsker {
    let target: ReplyTarget
    /// Whether it asks for a `TakeoverView` instead of the whole status.
    let isForTakeover: Bool
}

/// Builds the status report, which includes statistics (`StorageFigures`) that the disk must provide.
extension Node {
    /// Queues a status request for the next query of the disk's statistics, unless `inFlightMax` requests already wait.
    mutating func startStatus(_ asker: StatusAsker) {
        guard self.status.askers.count < self.options.inFlightMax else {
            self.counters.overloaded += 1
            return self.answer(asker.target, .failed(.overloaded))
        }
        self.status.askers.append(asker)
        self.lookAtFigures()
        self.answerStatusWithoutDisk()
    }

    /// Queries the disk's statistics for all waiting requests. Only one query runs at a time, because each walks a
    /// directory and many clients may ask. A request is never answered by a query that began before it arrived.
    private mutating func lookAtFigures() {
        guard self.status.lookingSince == nil, !self.status.askers.isEmpty else { return }
        self.status.lookingSince = self.now.instant
        self.status.served = self.status.askers
        self.status.askers.removeAll(keepingCapacity: true)
        let tag = self.diskTag(.figures)
        self.store(.figures(tag))
    }

    /// Answers the status requests that waited for these statistics.
    mutating func onFigures(_ outcome: StorageOutcome) {
        let served = self.status.served
        self.status.served = []
        self.status.lookingSince = nil
        self.lookAtFigures()
        guard case .figures(let figures) = outcome else { return }
        self.answer(served, with: figures)
    }

    /// How long a degraded node waits for its disk's statistics. The wait is short if the disk is known to be stalled.
    private var figuresWaitMax: TimeSpan { self.health.fault == .stalledDisk ? .milliseconds(100) : .seconds(2) }

    /// Lets a degraded node report its status although its disk does not answer. Called on every tick.
    mutating func answerStatusWithoutDisk() {
        guard self.health.fault != nil, let since = self.status.lookingSince,
            self.now.instant.since(since) >= self.figuresWaitMax
        else { return }
        let askers = self.status.served + self.status.askers
        guard !askers.isEmpty else { return }
        self.status.served = []
        self.status.askers = []
        self.answer(askers, with: nil)
    }

    private mutating func answer(_ askers: [StatusAsker], with figures: StorageFigures?) {
        let report = self.report(figures)
        for asker in askers {
            let response: ClientResponse =
                asker.isForTakeover
                ? .takeoverView(TakeoverView(report, storedVersions: self.confirmedTakeovers)) : .status(report)
            self.answer(asker.target, response)
        }
    }

    /// The number of partitions in which this node cannot reach a majority of the owners.
    private var partitionsWithoutMajority: Int {
        (0..<self.options.partitionCount).count { index in
            let owners = self.ring.owners(of: PartitionID(index: index))
            let reachable = owners.count { self.isReachable($0) }
            return !owners.isEmpty && 2 * reachable <= owners.count
        }
    }

    private mutating func report(_ diskFigures: StorageFigures?) -> NodeStatus {
        let figures = diskFigures ?? StorageFigures()
        let members = self.membership.members.map { record in
            MemberView(record: self.shown(record), ownedSlots: UInt64(self.ring.share(of: record.node).owned))
        }
        var report = NodeStatus(
            me: self.me, cluster: self.options.cluster, members: members,
            partitionCount: UInt32(self.options.partitionCount), replicas: UInt8(self.quorum.replicas),
            ringEpoch: self.ringEpoch, ringHash: self.ring.hash,
            keys: figures.keys - min(figures.keys, self.usage.table.restoreNotes), diskBytes: figures.diskBytes,
            hints: self.handoff.backlogs(figures.hints, self))
        report.clusterID = self.clusterID
        report.disk = self.diskStatus(figures)
        report.disk.hasFigures = diskFigures != nil
        report.damage = self.damageStatus
        report.damage.hasDamagedFile = figures.isDamaged
        report.clock = self.clockStatus()
        report.strictness = self.strictnessFigures()
        report.quorums = self.quorumStatus(report.strictness)
        report.peers = self.peerStatus
        report.transactions = self.transactionStatus
        report.transfers = self.transferStatus
        report.takeover = self.takeoverWait
        report.longContext = self.longContextStatus
        for (name, value) in self.counters.named { report.counters[name] = value }
        report.counters["storage_commits"] = figures.commits
        report.counters["storage_committed_writes"] = figures.committedWrites
        return report
    }

    private func diskStatus(_ figures: StorageFigures) -> NodeStatus.Disk {
        var disk = NodeStatus.Disk()
        disk.room = self.disk.room
        disk.fullestPartitionKeys = self.usage.table.fullestPartitionKeys
        disk.refusesOrderedRecords = self.hasRefusedOrderedRecords && !self.hasAdoptedCurrent
        disk.tombstones = figures.tombstones
        disk.tombstonesCollected = self.counters.tombstonesCollected
        disk.collectorsMissing = UInt64(self.collectorsMissing)
        disk.filterChecks = figures.filterChecks
        disk.filterNegatives = figures.filterNegatives
        return disk
    }

    private func quorumStatus(_ strictness: StrictnessFigures) -> NodeStatus.Quorums {
        let settings = self.options.quorum
        var quorums = NodeStatus.Quorums()
        if settings.given.contains(.replicas) { quorums.replicasSetting = settings.replicas }
        if settings.given.contains(.reads) { quorums.readsSetting = settings.reads }
        if settings.given.contains(.writes) { quorums.writesSetting = settings.writes }
        quorums.nodesNeeded = max(self.quorum.reads, self.quorum.writes)
        quorums.smallestWrites = self.smallestWrites
        if strictness.inForce.total > 0 || strictness.waiting.total > 0 {
            quorums.partitionsWithoutMajority = self.partitionsWithoutMajority
        }
        return quorums
    }

    private var peerStatus: NodeStatus.Peers {
        var peers = NodeStatus.Peers()
        for record in self.membership.members {
            let node = record.node
            if record.state != .removed, let span = self.membership.deadTime(of: node, at: self.now.instant) {
                peers.deadMilliseconds[node] = UInt64(max(0, span.wholeMilliseconds))
            }
            if self.membership.isAlive(node), !self.isReachable(node) { peers.unreachable.insert(node) }
        }
        peers.backlogged = Set(self.backlogs.own)
        peers.missedPartitions = self.handoff.missedPartitions
        peers.slowCount = self.slowPeers.count
        return peers
    }
}
