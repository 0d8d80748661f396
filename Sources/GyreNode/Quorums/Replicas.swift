import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Work for other coordinators: merging their records and reading for them.
extension Node {
    /// Merges a record another node coordinated or repaired. Tag 0 wants no answer.
    mutating func onReplicate(
        from node: NodeID, _ tag: UInt64, _ name: ObjectName, _ record: ByteBuffer, need: DiskNeed = .addition,
        role: RecordRole = .copy
    ) {
        // The successor of a lost disk may have been filled without this ballot.
        let isReplaced = self.ringChange.whoActs(for: node) != node && Siblings.hasBallots(record)
        if isReplaced || role != .copy && self.clusterID == nil {
            if tag != 0 { self.send(node, .replicated(tag: tag, .overloaded)) }
            return
        }
        switch self.mergeRecord(record, of: name, from: .peer(node, tag: tag, need: need, role)) {
        case .accepted: return
        case .diskFull: self.counters.diskFull += 1
        case .overloaded: self.counters.overloaded += 1
        }
        if tag != 0 { self.send(node, .replicated(tag: tag, .overloaded)) }
    }

    /// Reads for another node.
    mutating func onFetch(from node: NodeID, _ tag: UInt64, _ name: ObjectName, _ depth: ReadDepth) {
        guard self.inFlight < self.options.inFlightMax, !self.isStalled else {
            self.counters.overloaded += 1
            return self.send(node, .fetched(tag: tag, .overloaded))
        }
        if self.isRebuilding(name.token) || self.isForeign(name.token) {
            // Only a question that was very long on its way can ask here: whoever asks an owner of before has not moved.
            if self.isForeign(name.token) { self.tellRing(to: node, wantsRest: true) }
            return self.send(node, .fetched(tag: tag, .overloaded))
        }
        let promised = self.promiseToWriters(of: name)
        let work = self.diskTag(.fetch(from: node, tag: tag, name: name, promised: promised))
        self.store(.read(work, name, depth))
    }

    /// The disk has merged a record for its coordinator, or refused to.
    mutating func onReplicaMerged(
        from node: NodeID, _ tag: UInt64, _ name: ObjectName, bytes: Int, _ outcome: StorageOutcome
    ) {
        self.writes.recordBytes -= bytes
        if case .refused(.behind(let mark)) = outcome {
            if node == self.me {
                self.onBehind(node, tag, mark)
            } else if tag != 0 {
                self.send(node, .behind(tag: tag, mark))
            }
            return
        }
        let answer = self.replicateOutcome(outcome, name)
        if node == self.me {
            self.handoff.onDelivered(to: node, tag, answer, &self)
        } else if tag != 0 {
            self.send(node, .replicated(tag: tag, answer))
        }
    }

    mutating func replicateOutcome(_ outcome: StorageOutcome, _ name: ObjectName) -> ReplicateOutcome {
        switch outcome {
        case .merged(_, let clash, let change):
            self.noteChange(change, of: name)
            self.counters.replicaWrites += 1
            if clash { self.event(.dotClash(name.token)) }
            return .durable
        case .refused(.prepared): return .overloaded
        case .refused(.corrupt):
            self.beginHeal(name)
            return .corrupt
        default:
            self.counters.malformedMessages += 1
            return .malformed
        }
    }

    mutating func fetchOutcome(_ outcome: StorageOutcome, _ name: ObjectName) -> FetchOutcome {
        switch outcome {
        case .record(let record, _): return .record(record)
        case .digest(let digest): return .digest(digest.rawValue)
        case .absent: return .absent
        case .refused(.prepared): return .overloaded
        default:
            self.beginHeal(name)
            return .corrupt
        }
    }

    /// Lets a client wait for the next look at the disk's figures, unless `inFlightMax` do already.
    mutating func startStatus(_ target: ReplyTarget) {
        guard self.status.askers.count < self.options.inFlightMax else {
            self.counters.overloaded += 1
            return self.answer(target, .failed(.overloaded))
        }
        self.status.askers.append(target)
        self.lookAtFigures()
        self.answerStatusWithoutDisk()
    }

    /// Asks the disk for its figures on behalf of all who wait, one look at a time: each walks a directory, and many clients may ask.
    /// Nobody is answered with figures from before they asked.
    private mutating func lookAtFigures() {
        guard self.status.lookingSince == nil, !self.status.askers.isEmpty else { return }
        self.status.lookingSince = self.now.instant
        self.status.served = self.status.askers
        self.status.askers.removeAll(keepingCapacity: true)
        let tag = self.diskTag(.figures)
        self.store(.figures(tag))
    }

    /// The disk has its figures.
    mutating func onFigures(_ outcome: StorageOutcome) {
        let served = self.status.served
        self.status.served = []
        self.status.lookingSince = nil
        self.lookAtFigures()
        guard case .figures(let figures) = outcome else { return }
        if figures.isDamaged { self.disk.isDamaged = true }
        let report = self.report(figures)
        for asker in served { self.answer(asker, .status(report)) }
    }

    /// How long a degraded node waits for the figures of its disk: briefly if the disk is known to be stalled.
    private var figuresWaitMax: TimeSpan { self.health.fault == .stalledDisk ? .milliseconds(100) : .seconds(2) }

    /// Lets a degraded node say what is wrong although its disk does not answer. Called with every tick.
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

    /// The partitions in which this node reaches no majority of the owners.
    private var partitionsWithoutMajority: Int {
        (0..<self.options.partitionCount).count { index in
            let owners = self.ring.owners(of: PartitionID(index: index))
            let reachable = owners.count { self.isReachable($0) }
            return !owners.isEmpty && 2 * reachable <= owners.count
        }
    }

    private mutating func report(_ diskFigures: StorageFigures?) -> StatusReport {
        let figures = diskFigures ?? StorageFigures()
        var counters = self.counters.named.map { StatusReport.Counter(name: $0.name, value: $0.value) }
        counters.append(StatusReport.Counter(name: "storage_commits", value: figures.commits))
        counters.append(StatusReport.Counter(name: "storage_committed_writes", value: figures.committedWrites))
        counters.append(StatusReport.Counter(name: "storage_filter_checks", value: figures.filterChecks))
        counters.append(StatusReport.Counter(name: "storage_filter_negatives", value: figures.filterNegatives))
        counters.append(StatusReport.Counter(name: "storage_tombstones", value: figures.tombstones))
        counters.append(StatusReport.Counter(name: "tombstones_wait_for", value: UInt64(self.collectorsMissing)))
        counters.append(StatusReport.Counter(name: "slow_peers", value: UInt64(self.slowPeers.count)))
        let ahead = self.clocks.cluster.ownDifference
        if let room = self.disk.room {
            counters.append(StatusReport.Counter(name: StatusReport.diskFree, value: room.freeBytes))
            counters.append(StatusReport.Counter(name: StatusReport.diskSize, value: room.sizeBytes))
        }
        counters.append(StatusReport.Counter(name: StatusReport.clockAhead, value: UInt64(max(0, ahead))))
        counters.append(StatusReport.Counter(name: StatusReport.clockBehind, value: UInt64(max(0, -ahead))))
        for figure in self.transferFigures() {
            counters.append(StatusReport.Counter(name: figure.name, value: figure.value))
        }
        counters += self.transactionFigures + self.transferPace.counters + self.longContextCounters
        counters += self.timeCounters + self.handoff.statusCounters
        if diskFigures == nil { counters.append(StatusReport.Counter(name: StatusReport.figuresMissing, value: 1)) }
        if figures.isDamaged { counters.append(StatusReport.Counter(name: StatusReport.storeDamaged, value: 1)) }
        let quorumNodes = max(self.quorum.reads, self.quorum.writes)
        counters.append(StatusReport.Counter(name: StatusReport.quorumNodes, value: UInt64(quorumNodes)))
        let strictness = self.strictnessFigures()
        counters += strictness.counters
        if strictness.inForce.total > 0 || strictness.waiting.total > 0 {
            let count = UInt64(self.partitionsWithoutMajority)
            counters.append(StatusReport.Counter(name: StatusReport.partitionsWithoutMajority, value: count))
        }
        counters.sort { $0.name < $1.name }
        let members = self.membership.members.map { record in
            MemberView(record: self.shown(record), ownedSlots: UInt64(self.ring.share(of: record.node).owned))
        }
        return StatusReport(
            me: self.me, cluster: self.options.cluster, members: members,
            partitionCount: UInt32(self.options.partitionCount), replicas: UInt8(self.quorum.replicas),
            ringEpoch: self.ringEpoch, ringHash: self.ring.hash, keys: figures.keys, diskBytes: figures.diskBytes,
            hints: self.handoff.backlogs(figures.hints, self), counters: counters)
    }
}

/// Healing a record that fails its checksum: all other owners are read, and what they agree on takes its place.
///
/// All of them, because the record that was lost may have held dots that only one other node has seen; a partial
/// replacement would let this node claim, in later contexts, dots it does not hold.
extension Node {
    /// Starts to fetch the record of `name` from every other owner, unless that is under way or cannot succeed now.
    mutating func beginHeal(_ name: ObjectName) {
        self.counters.corruptRecords += 1
        // While the ring changes, a node that gains the partition heals from the owners of both rings: they alone hold all of it.
        let owners = self.allOwners(of: name.token)[...]
        var underWay: [Int] = []
        self.healing.heals.indices(into: &underWay) { $0.name == name }
        guard underWay.isEmpty, !self.healing.replacing.contains(name),
            self.healing.heals.count < self.options.healsMax, owners.count > 1,
            let ownSlot = owners.slot(of: self.me), self.reachableSlots(owners).count == owners.count
        else { return }
        self.event(.corruptRecord(name.token))
        var waiting = SlotSet(first: owners.count)
        waiting.remove(ownSlot)
        // A corrupt record does not tell its size.
        let timeout = self.options.healTimeout + self.options.exchange.recordsAllowance
        let tag = self.healing.heals.insert(
            HealOperation(
                name: name, owners: owners, started: self.now.instant, deadline: self.now.instant.advanced(by: timeout),
                waiting: waiting, merged: Siblings()))
        for slot in waiting {
            self.send(owners.node(at: slot), .fetch(tag: tag, name: name, whole: true))
        }
    }

    /// Another owner has sent its record for a heal.
    mutating func onHealFetched(from node: NodeID, _ tag: UInt64, _ outcome: FetchOutcome) {
        guard let index = self.healing.heals.index(of: tag), let slot = self.healing.heals[index].owners.slot(of: node),
            self.healing.heals[index].waiting.contains(slot)
        else { return }
        switch outcome {
        case .record(let record):
            guard let siblings = try? Siblings(encoded: record) else {
                self.counters.malformedMessages += 1
                _ = self.healing.heals.remove(index)
                return
            }
            self.healing.heals[index].merged.merge(siblings)
        case .absent: break
        case .digest, .corrupt, .overloaded:
            _ = self.healing.heals.remove(index)
            return
        }
        self.healing.heals[index].waiting.remove(slot)
        guard self.healing.heals[index].waiting.isEmpty else { return }
        let heal = self.healing.heals.remove(index)
        // Where no other owner has anything, nothing is known to put in its place: the record stays set aside.
        guard !heal.merged.isEmpty else { return }
        let record = heal.merged.encoded
        self.adoptFormat(of: record)
        self.renewAuthor(before: heal)
        self.refuseUnprepared()
        self.healing.replacing.insert(heal.name)
        let work = self.diskTag(.heal(heal.name))
        self.store(.heal(work, heal.name, record: record))
    }

    /// Ends the heals that are past their deadline.
    mutating func expireHeals() {
        let now = self.now.instant
        self.found.removeAll(keepingCapacity: true)
        self.healing.heals.indices(into: &self.found) { now >= $0.deadline }
        for index in self.found { _ = self.healing.heals.remove(index) }
    }

    /// Ends the heals that need the record of `node`.
    mutating func failHeals(at node: NodeID) {
        self.found.removeAll(keepingCapacity: true)
        self.healing.heals.indices(into: &self.found) { $0.owners.slot(of: node) != nil }
        for index in self.found { _ = self.healing.heals.remove(index) }
    }
}
