import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage

/// Builds the status report, which includes statistics (`StorageFigures`) that the disk must provide.
extension Node {
    /// Queues a status request for the next query of the disk's statistics, unless `inFlightMax` requests already wait.
    mutating func startStatus(_ target: ReplyTarget) {
        guard self.status.askers.count < self.options.inFlightMax else {
            self.counters.overloaded += 1
            return self.answer(target, .failed(.overloaded))
        }
        self.status.askers.append(target)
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
        let report = self.report(figures)
        for asker in served { self.answer(asker, .status(report)) }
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
        let report = self.report(nil)
        for asker in askers { self.answer(asker, .status(report)) }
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
        var counters = self.counters.named.map { NodeStatus.Counter(name: $0.name, value: $0.value) }
        counters.append(NodeStatus.Counter(name: "storage_commits", value: figures.commits))
        counters.append(NodeStatus.Counter(name: "storage_committed_writes", value: figures.committedWrites))
        counters.append(NodeStatus.Counter(name: "storage_filter_checks", value: figures.filterChecks))
        counters.append(NodeStatus.Counter(name: "storage_filter_negatives", value: figures.filterNegatives))
        counters.append(NodeStatus.Counter(name: "storage_tombstones", value: figures.tombstones))
        counters.append(NodeStatus.Counter(name: "tombstones_wait_for", value: UInt64(self.collectorsMissing)))
        counters.append(NodeStatus.Counter(name: "slow_peers", value: UInt64(self.slowPeers.count)))
        let ahead = self.clocks.cluster.localDifference
        if let room = self.disk.room {
            counters.append(NodeStatus.Counter(name: NodeStatus.diskFree, value: room.freeBytes))
            counters.append(NodeStatus.Counter(name: NodeStatus.diskSize, value: room.sizeBytes))
        }
        counters.append(NodeStatus.Counter(name: NodeStatus.clockAhead, value: UInt64(max(0, ahead))))
        counters.append(NodeStatus.Counter(name: NodeStatus.clockBehind, value: UInt64(max(0, -ahead))))
        for figure in self.transferFigures() {
            counters.append(NodeStatus.Counter(name: figure.name, value: figure.value))
        }
        counters += self.transactionFigures + self.transferPace.counters + self.longContextCounters
        counters += self.timeCounters + self.handoff.statusCounters + self.shortfallCounters
        counters += self.takeoverConfirmations + self.obstacleCounters
        if diskFigures == nil { counters.append(NodeStatus.Counter(name: NodeStatus.figuresMissing, value: 1)) }
        if figures.isDamaged { counters.append(NodeStatus.Counter(name: NodeStatus.storeDamaged, value: 1)) }
        let quorumNodes = max(self.quorum.reads, self.quorum.writes)
        counters.append(NodeStatus.Counter(name: NodeStatus.quorumNodes, value: UInt64(quorumNodes)))
        let strictness = self.strictnessFigures()
        counters += strictness.counters
        if strictness.inForce.total > 0 || strictness.waiting.total > 0 {
            let count = UInt64(self.partitionsWithoutMajority)
            counters.append(NodeStatus.Counter(name: NodeStatus.partitionsWithoutMajority, value: count))
        }
        counters.sort { $0.name < $1.name }
        let members = self.membership.members.map { record in
            MemberView(record: self.shown(record), ownedSlots: UInt64(self.ring.share(of: record.node).owned))
        }
        return NodeStatus(
            me: self.me, cluster: self.options.cluster, members: members,
            partitionCount: UInt32(self.options.partitionCount), replicas: UInt8(self.quorum.replicas),
            ringEpoch: self.ringEpoch, ringHash: self.ring.hash,
            keys: figures.keys - min(figures.keys, self.usage.table.restoreNotes), diskBytes: figures.diskBytes,
            hints: self.handoff.backlogs(figures.hints, self), counters: counters)
    }
}
