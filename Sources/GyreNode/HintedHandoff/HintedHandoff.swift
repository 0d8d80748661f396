import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// What hinted handoff needs from its node.
protocol HandoffHost: NodeContext, ~Copyable {
    /// A number that changes whenever the ring's state changes.
    var ringGeneration: UInt64 { get }
    /// Whether anti-entropy exchanges must pause in favor of clients.
    var mustYield: Bool { get }

    /// The owners of a key. While the ring changes, these are the owners in both rings.
    func allOwners(of token: Token) -> [NodeID]
    func isInFlight(_ tag: UInt64) -> Bool
    /// Whether the local store may have lost the record with this token.
    func isInGap(_ token: Token) -> Bool
    /// The record without the values that have expired long enough ago to be removed; nil if it has none.
    mutating func withoutExpiredValues(_ record: ByteBuffer, of name: ObjectName) -> ByteBuffer?
    /// The sequence numbers of a client's puts that are in flight.
    func sequencesOfPuts(from client: UInt64) -> Set<UInt64>

    mutating func drawTemporaryAuthor() -> NodeID
    /// Tells tombstone collection that a hint was stored.
    mutating func noteHintStored()
    /// Counts an unreadable hint, and tells the change feed, which would take it for delivered.
    mutating func noteCorruptHint()
    /// Merges a hint into the local store, and reports the result to `onDelivered`.
    mutating func mergeHint(_ record: ByteBuffer, of name: ObjectName, delivery: UInt64)
    /// Begins a put that leaves the key unchanged.
    mutating func writeNothing(to name: ObjectName, as id: RequestID)
    mutating func beginExchange(_ partition: Int, with peer: NodeID, for purpose: ExchangePurpose) -> Bool
}

/// Remembers the writes that owners have missed, and delivers them (docs/internals/repair.md#hinted-handoff).
///
/// A missed write becomes a hint, or an entry in `CatchUps` if it belongs to a journal. If neither is possible, its
/// partition is compared with the owner later.
///
/// A hint is durable before it counts toward a quorum. It is delivered to its target, or to the current owners if the
/// target no longer owns the key, and is dropped only after they have it on disk (INV 10). When the space for hints is
/// full, new hints are refused and no old ones are dropped.
final class HintedHandoff<Host: HandoffHost & ~Copyable> {
    /// The nodes for which hints are stored, sorted.
    private var targets: [HintTarget]
    private var deliveries: SlotTable<HintDelivery>
    private var dropsInFlight = 0
    /// For each target, the author ID under which this node coordinates in its place.
    private var authors: [NodeID: NodeID] = [:]
    private var catchUps: CatchUps
    private var missedWrites = MissedWrites()
    /// The nodes listed in the `missedWrites` document on disk.
    private var storedMissedNodes: [NodeID]

    /// Resumes the work recorded on disk. `client` is the client ID for the node's own writes in this incarnation.
    init(_ recovered: RecoveredState, _ options: NodeOptions, me: NodeID, incarnation: UInt64, client: UInt64) {
        self.targets = recovered.hints.map(\.target).sorted().map {
            HintTarget(node: $0, isRecovered: true, mayHaveForgottenWrites: true)
        }
        self.deliveries = SlotTable(kind: .delivery, incarnation: incarnation)
        self.catchUps = CatchUps(client: client)
        self.storedMissedNodes = recovered.missedWrites.map(MissedWrites.nodes(in:)) ?? []
        let partitionCount = options.partitionCount
        // Each node begins at a different partition, so that nodes do not send the same records at the same time.
        let first = Int(StableHash.xxh3(me.rawValue, seed: 0) % UInt64(partitionCount))
        for node in self.storedMissedNodes {
            for step in 0..<partitionCount { self.missedWrites.note((first + step) % partitionCount, for: node) }
        }
    }

    // MARK: - Queries

    var hasHints: Bool { !self.targets.isEmpty }
    var nodesWithHints: [NodeID] { self.targets.map(\.node) }

    /// Whether an owner lacks a write that a hint, a catch-up or a comparison has yet to deliver.
    var hasUndeliveredWrites: Bool {
        self.hasHints || self.catchUps.hasQueued || self.catchUps.hasBegun || !self.missedWrites.nodes.isEmpty
    }

    var deliveryTags: [UInt64] { self.deliveries.tags }
    var missedPartitions: [NodeID: UInt64] { self.missedWrites.partitionCounts }

    func hasHints(for node: NodeID) -> Bool { self.index(of: node) != nil }

    /// The members that are catching up on writes that this node has for them, sorted.
    func nodesWithLastingBacklog(_ host: borrowing Host) -> [NodeID] {
        guard self.hasUndeliveredWrites else { return [] }
        let now = host.now.instant
        let hinted = self.targets.filter { $0.isRecovered || now >= $0.lastingAt ?? .distantFuture }.map(\.node)
        let journals = self.catchUps.backlogs(at: now).filter {
            $0.age >= CatchUps.delay + HintTarget.briefSpan || !host.isReachable($0.node)
        }.map(\.node)
        let nodes = Set(hinted + journals + self.missedWrites.nodes).filter { !host.isRemoved($0) }
        return Array(nodes.sorted().prefix(RepairMessage.nodesMax))
    }

    /// Whether a hint from before this node started may contain a write that neither `node` nor the local store has.
    func mayHaveForgottenHints(for node: NodeID) -> Bool {
        self.index(of: node).map { self.targets[$0].mayHaveForgottenWrites } ?? false
    }

    /// Whether the limit on the number of targets allows a hint for `node`.
    func acceptsHints(for node: NodeID) -> Bool {
        self.hasHints(for: node) || self.targets.count < HintBacklog.targetsMax
    }

    func isDelivering(_ tag: UInt64) -> Bool { self.deliveries.index(of: tag) != nil }

    /// Whether a delivery chose its receivers under an earlier state of the ring.
    func usesRing(before generation: UInt64) -> Bool { self.deliveries.contains { $0.generation < generation } }

    func checkInvariants() throws(InvariantViolation) {
        let inFlight = self.targets.reduce(0) { $0 + $1.inFlight }
        try requireTotal("hints in flight", inFlight, recounted: self.deliveries.count + self.dropsInFlight)
        try self.catchUps.checkInvariants()
    }

    private func index(of node: NodeID) -> Int? { self.targets.firstIndex { $0.node == node } }

    /// Cancels the pauses between batches after the configured pace has changed.
    func endPauses(at now: Instant) {
        for index in self.targets.indices { self.targets[index].nextAt = min(self.targets[index].nextAt, now) }
    }

    // MARK: - Storing hints

    /// The author ID under which this node coordinates writes in place of `target`.
    ///
    /// A context entry `(author, n)` claims that the writer has seen all of the author's dots up to n. This node has
    /// those dots only while it stores their hints, so the author ID changes whenever a hint is dropped
    /// (docs/internals/causality.md).
    func fallbackAuthor(for target: NodeID, _ host: inout Host) -> NodeID {
        if let author = self.authors[target] { return author }
        let author = host.drawTemporaryAuthor()
        self.authors[target] = author
        return author
    }

    /// The disk has stored a hint for `target`.
    func onHintStored(for target: NodeID, _ host: inout Host) {
        host.counters.hintsKept += 1
        host.noteHintStored()
        if let index = self.index(of: target) {
            self.targets[index].hasNews = true
        } else {
            let index = self.targets.firstIndex { $0.node > target } ?? self.targets.count
            self.targets.insert(HintTarget(node: target), at: index)
        }
    }

    /// Makes sure that an owner will receive a write that it has missed.
    func noteMissed(_ record: ByteBuffer, of name: ObjectName, by owner: NodeID, _ host: inout Host) {
        if CatchUps.replacesHint(for: record) {
            self.scheduleCatchUp(of: name, for: owner, &host)
        } else {
            self.keepHint(for: owner, name, record, &host)
        }
    }

    /// Stores a hint for `target` on the local disk.
    func keepHint(for target: NodeID, _ name: ObjectName, _ record: ByteBuffer, _ host: inout Host) {
        let tag = host.diskTag(.hint(.store(target: target, name)))
        let hint = HintRequest.keep(target: target, name, record: record, at: host.now.wall)
        host.store(.hint(tag, hint))
    }

    /// Handles the disk's reply to a request about hints.
    func onDiskReply(_ work: HintWork, _ outcome: StorageOutcome, _ host: inout Host) {
        switch work {
        case .store(let target, let name):
            if case .merged = outcome { return self.onHintStored(for: target, &host) }
            host.counters.hintsRefused += 1
            self.noteMissedWrite(name, by: target, &host)
        case .list(let target): self.onHintList(target, outcome, &host)
        case .sweep(let target): self.onSweepList(target, outcome, &host)
        case .expire(let target):
            if let index = self.index(of: target) { self.targets[index].sweep.requestsInFlight -= 1 }
        case .drop(let target):
            self.dropsInFlight -= 1
            if case .dropped(let backlog, let wasDropped) = outcome {
                if wasDropped { host.counters.hintsDelivered += 1 }
                if let index = self.index(of: target) {
                    self.targets[index].most = max(self.targets[index].most, backlog.count)
                }
            }
            self.deliveryEnded(target, failed: false, &host)
        }
    }

    // MARK: - Delivering hints

    /// Delivers hints and begins catch-ups. Called on every tick.
    func onTick(_ host: inout Host) {
        for index in self.targets.indices {
            let span = host.isReachable(self.targets[index].node) ? HintTarget.briefSpan : .zero
            let lastingAt = host.now.instant.advanced(by: span)
            self.targets[index].lastingAt = min(self.targets[index].lastingAt ?? lastingAt, lastingAt)
        }
        self.deliverHints(&host)
        self.sweepHints(&host)
        self.continueCatchUps(&host)
    }

    /// Begins a batch for every target that is ready for one.
    private func deliverHints(_ host: inout Host) {
        for index in self.targets.indices {
            let target = self.targets[index]
            guard !target.isListing, target.inFlight == 0, target.sweep.requestsInFlight == 0,
                host.now.instant >= target.nextAt,
                !host.ring.members.isEmpty,
                host.isReachable(target.node) || !self.isOwner(target.node, host)
            else { continue }
            self.targets[index].isListing = true
            self.targets[index].hasNews = false
            self.targets[index].beganAt = host.now.instant
            let tag = host.diskTag(.hint(.list(target: target.node)))
            let list = HintRequest.list(
                target: target.node, after: target.cursor, countMax: target.batchMax(host.options.pacedHandoff),
                bytesMax: host.options.handoff.batchBytesMax)
            host.store(.hint(tag, list))
        }
    }

    /// Whether `node` is in the ring, or in either ring during a change. Otherwise its hints go to the current owners.
    private func isOwner(_ node: NodeID, _ host: borrowing Host) -> Bool {
        host.ring.members.contains { $0.node == node }
            || host.otherRing?.members.contains { $0.node == node } ?? false
    }

    private func onHintList(_ target: NodeID, _ outcome: StorageOutcome, _ host: inout Host) {
        guard let index = self.index(of: target) else { return }
        self.targets[index].isListing = false
        guard case .listed(let page) = outcome else {
            self.targets[index].isLast = true
            self.targets[index].hasLeftForgottenWrite = true
            return self.deliveryEnded(target, failed: true, &host)
        }
        if page.entries.isEmpty, self.targets[index].cursor == nil, !self.targets[index].hasNews {
            // If a hint is being stored right now, `onHintStored` adds the target again.
            self.targets.remove(at: index)
            return
        }
        self.targets[index].isLast = page.isComplete
        self.targets[index].cursor = page.entries.last?.name
        self.targets[index].bytes = page.entries.reduce(0) { $0 + $1.bytes }
        self.targets[index].count = page.entries.count
        self.targets[index].inFlight = page.entries.count
        for entry in page.entries {
            if let digest = entry.digest {
                let record = entry.hasExpiry ? host.withoutExpiredValues(entry.record, of: entry.name) : nil
                self.deliver(entry.name, record ?? entry.record, digest, of: target, &host)
            } else {
                // The hint is unreadable, so anti-entropy must deliver the write instead.
                host.noteCorruptHint()
                self.noteMissedWrite(entry.name, by: target, &host)
                self.drop(entry.name, nil, of: target, &host)
            }
        }
        if page.entries.isEmpty { self.deliveryEnded(target, failed: false, &host) }
    }

    private func deliver(
        _ name: ObjectName, _ record: ByteBuffer, _ digest: RecordDigest, of target: NodeID, _ host: inout Host
    ) {
        let owners = host.allOwners(of: name.token)
        // If the target no longer owns the key, all current owners receive the hint.
        let receivers = owners.contains(target) ? [target] : owners
        guard !receivers.isEmpty else { return self.deliveryEnded(target, failed: true, &host) }
        // The gap cannot wait for the target, which may need this node's record to verify the hint.
        let mayBeForgotten = host.isInGap(name.token) && owners.contains(host.me)
        let tag = self.deliveries.insert(
            HintDelivery(
                target: target, name: name, digest: digest, waiting: receivers,
                generation: host.ringGeneration,
                deadline: host.now.instant.advanced(by: host.options.handoff.timeout), mayBeForgotten: mayBeForgotten))
        if mayBeForgotten, !receivers.contains(host.me) { host.mergeHint(record, of: name, delivery: tag) }
        for node in receivers {
            if node == host.me {
                host.mergeHint(record, of: name, delivery: tag)
            } else {
                host.send(node, .replicate(tag: tag, name: name, record: record))
            }
        }
    }

    /// A receiver has answered a delivery.
    func onDelivered(to node: NodeID, _ tag: UInt64, _ outcome: ReplicateOutcome, _ host: inout Host) {
        guard let index = self.deliveries.index(of: tag) else { return }
        if node == host.me, outcome == .durable { self.deliveries[index].mayBeForgotten = false }
        guard self.deliveries[index].waiting.contains(node) else { return }
        guard outcome == .durable else { return self.failDelivery(index, &host) }
        self.deliveries[index].waiting.removeAll { $0 == node }
        guard self.deliveries[index].waiting.isEmpty else { return }
        let delivery = self.deliveries.remove(index)
        self.drop(delivery.name, delivery.digest, of: delivery.target, &host)
    }

    private func failDelivery(_ index: Int, _ host: inout Host) {
        let delivery = self.deliveries.remove(index)
        if delivery.mayBeForgotten, let target = self.index(of: delivery.target) {
            self.targets[target].hasLeftForgottenWrite = true
        }
        self.deliveryEnded(delivery.target, failed: true, &host)
    }

    private func drop(_ name: ObjectName, _ digest: RecordDigest?, of target: NodeID, _ host: inout Host) {
        self.authors[target] = nil
        self.dropsInFlight += 1
        let tag = host.diskTag(.hint(.drop(target: target)))
        host.store(.hint(tag, .drop(target: target, name, digest: digest)))
    }

    /// Accounts for a finished delivery. After the last delivery of a batch, schedules the next batch.
    private func deliveryEnded(_ target: NodeID, failed: Bool, _ host: inout Host) {
        guard let index = self.index(of: target) else { return }
        self.targets[index].inFlight = max(0, self.targets[index].inFlight - 1)
        if failed { self.targets[index].hasFailed = true }
        guard self.targets[index].inFlight == 0 else { return }
        let paced = self.targets[index].beganAt.advanced(by: self.targets[index].pace(host.options.pacedHandoff))
        self.targets[index].nextAt = max(host.now.instant, paced)
        if self.targets[index].isLast {
            if self.targets[index].hasFailed {
                let retry = host.now.instant.advanced(by: host.options.handoff.retryDelay)
                self.targets[index].nextAt = max(retry, paced)
            }
            self.targets[index].cursor = nil
            self.targets[index].hasFailed = false
            if !self.targets[index].hasLeftForgottenWrite { self.targets[index].mayHaveForgottenWrites = false }
            self.targets[index].hasLeftForgottenWrite = false
        }
    }

    /// Fails the deliveries that were not acknowledged in time. Their hints are retried later.
    func expireDeliveries(_ host: inout Host) {
        let now = host.now
        var found: [Int] = []
        self.deliveries.indices(into: &found) { now.instant >= $0.deadline }
        for index in found { self.failDelivery(index, &host) }
    }

    /// Fails the deliveries that wait for `node`, which has become unreachable.
    func failDeliveries(to node: NodeID, _ host: inout Host) {
        var found: [Int] = []
        self.deliveries.indices(into: &found) { $0.waiting.contains(node) }
        for index in found { self.failDelivery(index, &host) }
    }

    // MARK: - Expired values

    /// Reads the hints of unreachable targets page by page, so that expired values do not fill the space for hints.
    private func sweepHints(_ host: inout Host) {
        let now = host.now.instant
        for index in self.targets.indices {
            let target = self.targets[index]
            guard !host.isReachable(target.node), let dueAt = target.sweep.dueAt else {
                self.targets[index].sweep.dueAt = now.advanced(by: host.options.deletion.expiryDelay)
                continue
            }
            guard now >= dueAt, !target.isListing, target.inFlight == 0, target.sweep.requestsInFlight == 0,
                !host.draining
            else { continue }
            self.targets[index].sweep.requestsInFlight = 1
            let tag = host.diskTag(.hint(.sweep(target: target.node)))
            let list = HintRequest.list(
                target: target.node, after: target.sweep.cursor, countMax: host.options.handoff.batchMax,
                bytesMax: host.options.handoff.batchBytesMax)
            host.store(.hint(tag, list))
        }
    }

    private func onSweepList(_ target: NodeID, _ outcome: StorageOutcome, _ host: inout Host) {
        guard let index = self.index(of: target) else { return }
        var page = ObjectPage()
        if case .listed(let listed) = outcome { page = listed }
        let pause = page.isComplete ? host.options.deletion.expiryDelay : HintSweep.pagePause
        self.targets[index].sweep.requestsInFlight -= 1
        self.targets[index].sweep.cursor = page.isComplete ? nil : page.entries.last?.name
        self.targets[index].sweep.dueAt = host.now.instant.advanced(by: pause)
        for entry in page.entries where entry.hasExpiry {
            guard let record = host.withoutExpiredValues(entry.record, of: entry.name) else { continue }
            self.targets[index].sweep.requestsInFlight += 1
            let tag = host.diskTag(.hint(.expire(target: target)))
            host.store(.hint(tag, .keep(target: target, entry.name, record: record, at: host.now.wall)))
        }
    }

    // MARK: - Catch-ups

    /// Records that an owner has missed entries of a journal.
    func scheduleCatchUp(of name: ObjectName, for owner: NodeID, _ host: inout Host) {
        guard !self.catchUps.enqueue(JournalLag(node: owner, name: name), at: host.now.instant) else { return }
        self.noteMissedWrite(name, by: owner, &host)
    }

    /// Records that a put sends a journal. If another put is already sending it, returns that put's tag instead.
    func beginTransfer(_ lag: JournalLag, put: UInt64, _ host: borrowing Host) -> UInt64? {
        self.catchUps.retainTransfers { host.isInFlight($0) }
        return self.catchUps.beginTransfer(lag, put: put)
    }

    /// Begins the catch-ups that are due. Each is a write that changes nothing, which makes the owner report that it is
    /// behind. The owner then receives the entries that it lacks.
    private func continueCatchUps(_ host: inout Host) {
        self.catchUps.retainTransfers { host.isInFlight($0) }
        if self.catchUps.hasBegun { self.catchUps.retainBegun(host.sequencesOfPuts(from: self.catchUps.client)) }
        for node in self.catchUps.nodes where host.isReachable(node) || host.isRemoved(node) {
            guard let (name, id) = self.catchUps.begin(for: node, at: host.now.instant) else { continue }
            host.writeNothing(to: name, as: id)
        }
        self.catchUps.removeEmptyQueues()
    }

    /// Returns each node's backlog of hints for the status report. A journal that has yet to be sent counts as one
    /// hint.
    func backlogs(_ hints: [HintBacklog], _ host: borrowing Host) -> [NodeStatus.Backlog] {
        let wall = host.now.wall.milliseconds
        var backlogs = hints.map { stored in
            NodeStatus.Backlog(
                target: stored.target, count: stored.count, bytes: stored.bytes,
                ageMilliseconds: wall - min(stored.since.milliseconds, wall))
        }
        for (node, count, age) in self.catchUps.backlogs(at: host.now.instant) where !host.isRemoved(node) {
            let index = backlogs.firstIndex { $0.target == node } ?? backlogs.count
            if index == backlogs.count { backlogs.append(.init(target: node, count: 0, bytes: 0, ageMilliseconds: 0)) }
            backlogs[index].count += UInt64(count)
            backlogs[index].ageMilliseconds = max(
                backlogs[index].ageMilliseconds, UInt64(clamping: age.wholeMilliseconds))
        }
        return backlogs
    }

    // MARK: - Writes that no hint covers

    /// Notes that `owner` lacks a write, and that no hint will deliver it.
    private func noteMissedWrite(_ name: ObjectName, by owner: NodeID, _ host: inout Host) {
        guard host.options.exchange.comparesMissedWrites else { return }
        let partition = host.ring.partition(of: name.token)
        let isOwner = host.ring.owners(of: partition).contains(host.me)
        if !isOwner, self.delegateComparison(of: partition, with: owner, &host) { return }
        self.missedWrites.note(partition.index, for: owner)
        self.storeMissedNodes(&host)
    }

    /// Notes that `node` may lack a write in any partition, because this node has lost hints or recent writes.
    func noteAllMissed(by node: NodeID, _ host: inout Host) {
        guard host.options.exchange.comparesMissedWrites else { return }
        for partition in 0..<host.options.partitionCount { self.missedWrites.note(partition, for: node) }
        self.storeMissedNodes(&host)
    }

    /// Handles a report, from a node that does not own the partition, that `owner` lacks a write in it.
    func onMissedWrite(in partition: Int, by owner: NodeID, _ host: inout Host) {
        guard partition < host.options.partitionCount, owner != host.me, host.membership.record(of: owner) != nil,
            host.ring.owners(of: PartitionID(index: partition)).contains(host.me)
        else { return }
        self.missedWrites.note(partition, for: owner)
        self.storeMissedNodes(&host)
    }

    /// Asks the other owners to compare a partition with `owner`, and returns whether any of them is reachable. A node that is not
    /// an owner, such as the coordinator of a transaction, has no copy of the write.
    private func delegateComparison(of partition: PartitionID, with owner: NodeID, _ host: inout Host) -> Bool {
        let others = host.ring.owners(of: partition).filter { $0 != owner && host.isReachable($0) }
        for other in others { host.send(other, .repair(.missed(owner: owner, partition: UInt32(partition.index)))) }
        return !others.isEmpty
    }

    /// Begins the comparisons that are due. Called on every tick.
    func compareMissedWrites(_ host: inout Host) {
        for node in self.missedWrites.nodes {
            if host.isRemoved(node) {
                self.missedWrites.forget(node)
            } else if host.isReachable(node), !host.isNoMember {
                self.beginComparisons(with: node, &host)
            }
        }
        self.storeMissedNodes(&host)
    }

    private func beginComparisons(with node: NodeID, _ host: inout Host) {
        while !host.mustYield, let index = self.missedWrites.begin(for: node, at: host.now.instant) {
            let partition = PartitionID(index: index)
            let owners = host.ring.owners(of: partition)
            var isSettled = false
            if !owners.contains(node) {
                // `node` is not an owner, but during a ring change it may be about to become one.
                isSettled = host.otherRing == nil
            } else if !owners.contains(host.me) {
                isSettled = owners.count == 1 || self.delegateComparison(of: partition, with: node, &host)
            } else if host.beginExchange(index, with: node, for: .missedWrites) {
                continue
            }
            if isSettled {
                self.missedWrites.finish(for: node)
            } else {
                self.missedWrites.retry(index, for: node, at: host.now.instant)
            }
        }
    }

    /// A comparison for missed writes is over.
    func onMissedWritesCompared(_ operation: ExchangeOperation, succeeded: Bool, _ host: inout Host) {
        guard succeeded, !operation.hasLeftOut else {
            return self.missedWrites.retry(operation.partition, for: operation.peer, at: host.now.instant)
        }
        self.missedWrites.finish(for: operation.peer)
        self.compareMissedWrites(&host)
    }

    /// Persists the list of nodes that need comparisons after a restart. `CatchUps` exist only in memory, so the list
    /// includes unreachable nodes that have queued catch-ups.
    private func storeMissedNodes(_ host: inout Host) {
        guard host.options.exchange.comparesMissedWrites else { return }
        var nodes = self.missedWrites.nodes
        for node in self.catchUps.nodes where !nodes.contains(node) {
            if !host.isReachable(node) || self.storedMissedNodes.contains(node) { nodes.append(node) }
        }
        nodes.sort()
        guard nodes != self.storedMissedNodes else { return }
        self.storedMissedNodes = nodes
        host.store(MissedWrites.document(nodes), as: .missedWrites)
    }
}
