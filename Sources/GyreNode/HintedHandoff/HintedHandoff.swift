import GyreBase
import GyreCausality
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Hinted handoff: keeping what a node misses, and bringing it home (Dynamo §4.6;
/// docs/internals/repair.md#hinted-handoff).
///
/// A hint is durable before it counts, goes to its owner or, when that is none any more, to the owners of today, and is
/// dropped only after they have it on their disks (invariant 10). When the limit is reached new hints are refused and no
/// old one is dropped.
extension Node {
    /// The author under which this node coordinates in the place of `target`.
    ///
    /// A context entry `(author, n)` claims all dots of the author up to n, which holds only as long as the record that has them is
    /// here. A hint goes away when it is delivered, so its author goes with it: after the first drop a new one is
    /// taken (docs/internals/causality.md).
    mutating func fallbackAuthor(for target: NodeID) -> NodeID {
        if let author = self.handoff.authors[target] { return author }
        let author = self.authors.drawTemporary()
        self.handoff.authors[target] = author
        return author
    }

    /// A healthy node that has no place among `replicas` yet: the next one clockwise.
    func fallback(besides replicas: ReplicaSet, for token: Token) -> NodeID? {
        let list = self.ring.preferenceList(for: token) {
            self.isReachable($0) && !self.peers.quiet.contains($0) && !self.peers.degraded.contains($0)
                && replicas.place(of: $0) == nil
        }
        return list.slots.first { replicas.place(of: $0.node) == nil }?.node
    }

    /// Remembers that hints are kept for `target`.
    mutating func noteHint(for target: NodeID) {
        self.counters.hintsKept += 1
        self.tombstones.hintsMet &+= 1
        self.handoff.insert(target)
    }

    /// A hint would store a whole journal again with every write, so its owner catches up from this node's disk instead.
    static func needsCatchUp(_ record: ByteBuffer) -> Bool {
        Siblings.isTail(record) || Siblings.largeJournal(in: record) != nil
    }

    /// Makes sure that an owner will receive a write that it has missed.
    mutating func noteMissed(_ record: ByteBuffer, of name: ObjectName, by owner: NodeID) {
        if Self.needsCatchUp(record) { self.owe(name, to: owner) } else { self.keepHint(for: owner, name, record) }
    }

    /// Keeps a hint of this node's own.
    mutating func keepHint(for target: NodeID, _ name: ObjectName, _ record: ByteBuffer) {
        self.adoptFormat(of: record)
        let tag = self.diskTag(.hint(.own(target: target, name)))
        let hint = HintRequest.keep(target: target, name, record: record, at: self.now.wall)
        self.store(.hint(tag, hint))
    }

    /// Another coordinator asks this node to stand in for `target`.
    mutating func onHint(from node: NodeID, _ tag: UInt64, for target: NodeID, _ name: ObjectName, _ record: ByteBuffer)
    {
        guard target != self.me else {
            // It was taken for unreachable by somebody else.
            return self.onReplicate(from: node, tag, name, record)
        }
        self.observe(record)
        guard self.inFlight < self.options.inFlightMax, self.writes.recordBytes < self.options.recordBytesMax,
            self.hasRoom(for: CollectionOfOne(NamedRecord(name: name, record: record)), need: .addition),
            self.handoff.index(of: target) != nil || self.handoff.targets.count < HintBacklog.targetsMax
        else {
            self.counters.overloaded += 1
            return self.send(node, .replicated(tag: tag, .overloaded))
        }
        self.adoptFormat(of: record)
        self.writes.recordBytes += record.readableBytes
        let work = self.diskTag(.hint(.kept(from: node, tag: tag, target: target, bytes: record.readableBytes)))
        let hint = HintRequest.keep(target: target, name, record: record, at: self.now.wall)
        self.store(.hint(work, hint))
    }

    /// Another coordinator reads what is kept for `target`.
    mutating func onFetchHint(from node: NodeID, _ tag: UInt64, for target: NodeID, _ name: ObjectName, whole: Bool) {
        guard target != self.me else { return self.onFetch(from: node, tag, name, whole ? .record : .digest) }
        guard self.inFlight < self.options.inFlightMax else {
            self.counters.overloaded += 1
            return self.send(node, .fetched(tag: tag, .overloaded))
        }
        let work = self.diskTag(.hint(.fetch(from: node, tag: tag)))
        let read = HintRequest.read(target: target, name, whole ? .record : .digest)
        self.store(.hint(work, read))
    }

    /// The disk has answered about hints.
    mutating func onHintWork(_ work: HintWork, _ outcome: StorageOutcome) {
        switch work {
        case .own(let target, let name):
            if case .merged = outcome { return self.noteHint(for: target) }
            self.counters.hintsRefused += 1
            self.noteMissedWrite(name, by: target)
        case .kept(let node, let tag, let target, let bytes):
            self.writes.recordBytes -= bytes
            self.send(node, .replicated(tag: tag, self.keptOutcome(outcome, target)))
        case .fetch(let node, let tag): self.send(node, .fetched(tag: tag, self.fetchOutcome(ofHint: outcome)))
        case .list(let target): self.onHintList(target, outcome)
        case .drop(let target):
            if case .dropped(let backlog, let wasDropped) = outcome {
                if wasDropped { self.counters.hintsDelivered += 1 }
                self.handoff.noteLeft(backlog.count, of: target)
            }
            self.deliveryEnded(target, failed: false)
        }
    }

    private mutating func keptOutcome(_ outcome: StorageOutcome, _ target: NodeID) -> ReplicateOutcome {
        switch outcome {
        case .merged:
            self.noteHint(for: target)
            return .durable
        case .refused(.hintsFull):
            self.counters.hintsRefused += 1
            return .hintsFull
        case .refused(.corrupt): return .corrupt
        default:
            self.counters.malformedMessages += 1
            return .malformed
        }
    }

    private func fetchOutcome(ofHint outcome: StorageOutcome) -> FetchOutcome {
        switch outcome {
        case .record(let record, _): .record(record)
        case .digest(let digest): .digest(digest.rawValue)
        case .absent: .absent
        default: .corrupt
        }
    }

    // MARK: - Delivery

    /// Begins a batch for every target that can take one.
    mutating func deliverHints() {
        for index in self.handoff.targets.indices {
            let target = self.handoff[index]
            guard !target.isListing, target.inFlight == 0, self.now.instant >= target.nextAt,
                !self.ring.members.isEmpty,
                self.isReachable(target.node) || !self.isOwner(target.node)
            else { continue }
            self.handoff[index].isListing = true
            self.handoff[index].hasNews = false
            self.handoff[index].beganAt = self.now.instant
            let tag = self.diskTag(.hint(.list(target: target.node)))
            let list = HintRequest.list(
                target: target.node, after: target.cursor, countMax: target.batchMax(self.options.pacedHandoff),
                bytesMax: self.options.handoff.batchBytesMax)
            self.store(.hint(tag, list))
        }
    }

    /// Whether `node` is a member that owns ranges; only then are its hints its own.
    private func isOwner(_ node: NodeID) -> Bool {
        self.ring.members.contains { $0.node == node }
            || self.otherRing?.members.contains { $0.node == node } ?? false
    }

    private mutating func onHintList(_ target: NodeID, _ outcome: StorageOutcome) {
        guard let index = self.handoff.index(of: target) else { return }
        self.handoff[index].isListing = false
        guard case .listed(let page) = outcome else {
            self.handoff[index].isLast = true
            return self.deliveryEnded(target, failed: true)
        }
        if page.entries.isEmpty, self.handoff[index].cursor == nil, !self.handoff[index].hasNews {
            // A hint that is being kept right now puts its target back when it is durable.
            return self.handoff.remove(at: index)
        }
        self.handoff[index].isLast = page.isComplete
        self.handoff[index].cursor = page.entries.last?.name
        self.handoff[index].bytes = page.entries.reduce(0) { $0 + $1.bytes }
        self.handoff[index].count = page.entries.count
        self.handoff[index].inFlight = page.entries.count
        for entry in page.entries {
            if let digest = entry.digest {
                self.deliver(entry.name, entry.record, digest, of: target)
            } else {
                // The hint is unreadable, so a comparison has to bring its target what it lacks.
                self.counters.corruptRecords += 1
                self.noteMissedWrite(entry.name, by: target)
                self.drop(entry.name, nil, of: target)
            }
        }
        if page.entries.isEmpty { self.deliveryEnded(target, failed: false) }
    }

    private mutating func deliver(_ name: ObjectName, _ record: ByteBuffer, _ digest: RecordDigest, of target: NodeID) {
        let owners = self.allOwners(of: name.token)
        // Who was an owner when the hint was kept may be none now: then it is owed to all owners of today.
        let receivers = owners.contains(target) ? [target] : owners
        guard !receivers.isEmpty else { return self.deliveryEnded(target, failed: true) }
        let tag = self.handoff.deliveries.insert(
            HintDelivery(
                target: target, name: name, digest: digest, waiting: receivers,
                generation: self.ringChange.generation,
                deadline: self.now.instant.advanced(by: self.options.handoff.timeout)))
        for node in receivers {
            if node == self.me {
                self.mergeRecord(record, of: name, from: .localHint(delivery: tag))
            } else {
                self.send(node, .replicate(tag: tag, name: name, record: record))
            }
        }
    }

    /// A receiver has answered a delivery.
    mutating func onHintDelivered(to node: NodeID, _ tag: UInt64, _ outcome: ReplicateOutcome) {
        guard let index = self.handoff.deliveries.index(of: tag), self.handoff.deliveries[index].waiting.contains(node)
        else { return }
        let target = self.handoff.deliveries[index].target
        guard outcome == .durable else {
            _ = self.handoff.deliveries.remove(index)
            return self.deliveryEnded(target, failed: true)
        }
        self.handoff.deliveries[index].waiting.removeAll { $0 == node }
        guard self.handoff.deliveries[index].waiting.isEmpty else { return }
        let delivery = self.handoff.deliveries.remove(index)
        self.drop(delivery.name, delivery.digest, of: target)
    }

    private mutating func drop(_ name: ObjectName, _ digest: RecordDigest?, of target: NodeID) {
        self.handoff.authors[target] = nil
        let tag = self.diskTag(.hint(.drop(target: target)))
        self.store(.hint(tag, .drop(target: target, name, digest: digest)))
    }

    /// One delivery is over; with the last of a batch the next may begin, at the pace of the backlog.
    private mutating func deliveryEnded(_ target: NodeID, failed: Bool) {
        guard let index = self.handoff.index(of: target) else { return }
        self.handoff[index].inFlight = max(0, self.handoff[index].inFlight - 1)
        if failed { self.handoff[index].hasFailed = true }
        guard self.handoff[index].inFlight == 0 else { return }
        let paced = self.handoff[index].beganAt.advanced(by: self.handoff[index].pace(self.options.pacedHandoff))
        self.handoff[index].nextAt = max(self.now.instant, paced)
        if self.handoff[index].isLast {
            if self.handoff[index].hasFailed {
                let retry = self.now.instant.advanced(by: self.options.handoff.retryDelay)
                self.handoff[index].nextAt = max(retry, paced)
            }
            self.handoff[index].cursor = nil
            self.handoff[index].hasFailed = false
        }
    }

    /// Gives up deliveries that were not acknowledged in time; they are tried again.
    mutating func expireDeliveries() {
        let now = self.now
        self.found.removeAll(keepingCapacity: true)
        self.handoff.deliveries.indices(into: &self.found) { now.instant >= $0.deadline }
        for index in self.found {
            self.deliveryEnded(self.handoff.deliveries.remove(index).target, failed: true)
        }
    }

    /// `node` can no longer be reached: nothing is awaited from it.
    mutating func failDeliveries(to node: NodeID) {
        self.found.removeAll(keepingCapacity: true)
        self.handoff.deliveries.indices(into: &self.found) { $0.waiting.contains(node) }
        for index in self.found {
            self.deliveryEnded(self.handoff.deliveries.remove(index).target, failed: true)
        }
    }
}
