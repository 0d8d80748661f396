import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage

/// A `SET` in a `SetQueue`. It either waits or is part of the batch that is being written.
struct QueuedSet {
    let write: WriteRequest
    let target: ReplyTarget
    let began: Instant
    let deadline: Instant
    /// Whether the local disk has refused the `SET` because the key's causal context is too long.
    var wasRefused = false
}

/// The `SET`s of one key in the order of their arrival. A batch writes only its last value.
struct SetQueue {
    let number: UInt64
    var waiting: [QueuedSet] = []
    var batch: [QueuedSet] = []
    /// Whether a write without the lock (`PlainSets.swift`) has failed, so that the current or next batch takes the
    /// lock.
    var needsLock = false
    /// Whether the queue orders `SET`s without ballots, so that another owner can coordinate them.
    var isDelegating = false
    /// The tags of the `SET`s that were already sent to the disk when delegation began. No batch starts before they end.
    var unqueued: Set<UInt64> = []

    /// The index in `waiting` after the last `SET` that the disk refused. Later entries have not been sent to the disk.
    var refusedEnd: Int { self.waiting.lastIndex(where: \.wasRefused).map { $0 + 1 } ?? 0 }
    var mayBeginBatch: Bool { self.batch.isEmpty && self.unqueued.isEmpty }
}

/// The `SET`s of strict keys, and delegated `SET`s. A `SET` that can begin at once on the short path needs no queue.
struct SetQueues {
    var queues: [ObjectName: SetQueue] = [:]
    var names: [UInt64: ObjectName] = [:]
    var lastNumber: UInt64 = 0
    /// The `SET`s in all queues. They count as operations in flight.
    private(set) var count = 0
    /// The number of queued `SET`s with each request ID. It detects a repeated request without a search of the queue.
    private var countsByID: [RequestID: Int] = [:]
    /// The number of puts that hold their key's local lock. `waitingReads` has the reads that wait for them, by put
    /// tag.
    var lockingCount = 0
    var waitingReads: [UInt64: [StorageRequest]] = [:]

    func contains(_ id: RequestID) -> Bool { self.countsByID[id] != nil }

    /// Records that a `SET` enters a queue, with a `change` of 1, or leaves it, with -1.
    mutating func count(_ set: QueuedSet, change: Int) {
        self.count += change
        let count = self.countsByID[set.write.id, default: 0] + change
        self.countsByID[set.write.id] = count > 0 ? count : nil
    }

    /// Adds a `SET` at the end of its key's queue, or at the front if it was rejected on the short path.
    mutating func add(_ set: QueuedSet, wasRejected: Bool = false) {
        let name = set.write.name
        self.ensureQueue(for: name)
        self.count(set, change: 1)
        if wasRejected {
            self.queues[name]?.waiting.insert(set, at: 0)
            self.queues[name]?.needsLock = true
        } else {
            self.queues[name]?.waiting.append(set)
        }
    }

    /// Adds `SET`s that the disk has refused because of a long context, after those that it refused earlier.
    mutating func addRefused(_ sets: [QueuedSet], of name: ObjectName, unqueued: [UInt64]) {
        self.ensureQueue(for: name)
        guard var queue = self.queues.removeValue(forKey: name) else { return }
        for set in sets { self.count(set, change: 1) }
        queue.isDelegating = true
        queue.unqueued.formUnion(unqueued)
        queue.waiting.insert(contentsOf: sets, at: queue.refusedEnd)
        self.queues[name] = queue
    }

    /// Returns whether the key's queue was waiting for the put with this tag.
    mutating func removeUnqueued(_ tag: UInt64, of name: ObjectName) -> Bool {
        guard let index = self.queues.index(forKey: name) else { return false }
        return self.queues.values[index].unqueued.remove(tag) != nil
    }

    /// Removes the waiting `SET`s that the disk has refused.
    mutating func takeRefused(of name: ObjectName) -> [QueuedSet] {
        guard var queue = self.queues.removeValue(forKey: name) else { return [] }
        let refused = Array(queue.waiting.prefix(queue.refusedEnd))
        queue.waiting.removeFirst(refused.count)
        for set in refused { self.count(set, change: -1) }
        self.queues[name] = queue
        return refused
    }

    private mutating func ensureQueue(for name: ObjectName) {
        guard self.queues[name] == nil else { return }
        self.lastNumber += 1
        self.queues[name] = SetQueue(number: self.lastNumber)
        self.names[self.lastNumber] = name
    }

    func checkInvariants() throws(InvariantViolation) {
        try requireTotal("queues of SETs", self.names.count, recounted: self.queues.count)
        try require(self.countsByID.count <= self.count, "the ID of a SET outlives its place in the queue")
        guard self.queues.count <= InvariantViolation.scanMax else { return }
        let total = self.queues.values.reduce(0) { $0 + $1.waiting.count + $1.batch.count }
        try requireTotal("queued SETs", self.count, recounted: total)
    }
}

/// Ordering, batching and the choice of path for `SET`s, on the node that receives them.
extension Node {
    /// If a batch fails, the `SET`s that have waited this long for it fail too.
    private static let slowFailure = TimeSpan.seconds(1)

    mutating func beginSet(_ write: WriteRequest, _ route: Route) {
        // The batch of a queue with `isDelegating` gets here if its bucket has become strict, or if it has a larger W.
        if case .setQueue = route.target { return self.writeUnderLock(write, route.target, deadline: route.deadline) }
        let name = write.name
        let hasQueue = !self.ballots.sets.queues.isEmpty && self.ballots.sets.queues[name] != nil
        if !hasQueue, let cluster = self.clusterID, self.locks.grants.isFree(name),
            self.hasShortPath(name, needed: route.needed), self.wouldCoordinate(write)
        {
            var route = route
            route.isStrict = true
            // With a single owner, the order of its disk writes is enough, so no ballot is needed.
            if self.quorum.replicas > 1 {
                let ballot = self.ballots.counter.issue(at: self.now)
                route.proposal = WriteProposal(cluster: cluster, ballot: ballot, isPlainSet: true)
            }
            return self.dispatch(.write(write), name, route)
        }
        self.queueSet(write, route.target, deadline: route.deadline)
    }

    /// Adds a new `SET` to its key's queue.
    mutating func queueSet(_ write: WriteRequest, _ target: ReplyTarget, deadline: Instant) {
        let name = write.name
        let set = QueuedSet(write: write, target: target, began: self.now.instant, deadline: deadline)
        // Queue a retry next to the original request, so that the write is not applied twice.
        if write.id.client != self.requestLog.exempt, self.ballots.sets.contains(write.id),
            let queue = self.ballots.sets.queues[name]
        {
            if queue.batch.contains(where: { $0.write.id == write.id }) {
                self.ballots.sets.count(set, change: 1)
                self.ballots.sets.queues[name]?.batch.insert(set, at: 0)
                return
            }
            if let place = queue.waiting.firstIndex(where: { $0.write.id == write.id }) {
                self.ballots.sets.count(set, change: 1)
                self.ballots.sets.queues[name]?.waiting.insert(set, at: place)
                return
            }
        }
        self.ballots.sets.add(set)
        self.continueSets(of: name, afterFailure: false)
    }

    /// Begins the next batch of a key, unless an earlier `SET` is still in flight.
    mutating func continueSets(of name: ObjectName, afterFailure: Bool) {
        guard self.ballots.sets.queues[name]?.mayBeginBatch ?? false, self.lockingSet(of: name) == nil,
            var queue = self.ballots.sets.queues.removeValue(forKey: name)
        else { return }
        let now = self.now.instant
        func isLate(_ set: QueuedSet) -> Bool {
            now >= set.deadline || afterFailure && now.since(set.began) >= Self.slowFailure
        }
        for set in queue.waiting where isLate(set) {
            self.ballots.sets.count(set, change: -1)
            self.counters.unavailable += 1
            self.answer(set.target, .failed(.unavailable(needed: UInt8(self.quorum.majority), got: 0)))
        }
        queue.waiting.removeAll(where: isLate)
        guard let sizes = queue.waiting.first?.write.sizes else {
            self.ballots.sets.names[queue.number] = nil
            return
        }
        queue.batch = Array(queue.waiting.prefix { $0.write.sizes == sizes })
        queue.waiting.removeFirst(queue.batch.count)
        self.ballots.sets.queues[name] = queue
        self.writeBatch(of: name)
    }

    /// Handles the response to a batch's write, which answers all `SET`s in the batch.
    mutating func onBatchEnded(_ number: UInt64, _ response: ClientResponse) {
        guard let name = self.ballots.sets.names[number], let queue = self.ballots.sets.queues[name] else { return }
        if case .failed(let failure) = response, failure.isRetryableConflict, !queue.needsLock {
            self.ballots.sets.queues[name]?.needsLock = true
            return self.writeBatch(of: name)
        }
        self.ballots.sets.queues[name]?.batch = []
        self.ballots.sets.queues[name]?.needsLock = false
        for set in queue.batch { self.ballots.sets.count(set, change: -1) }
        let failure = Failure.of(response)
        let mayHaveEffect = failure?.mayHaveEffect ?? true
        if failure != nil, mayHaveEffect, !queue.needsLock, !queue.isDelegating { self.noteFailedSet(of: name) }
        var previous: RequestID?
        for set in queue.batch {
            var response = response
            // Only the last `SET` gets the context. With it, other clients could replace a sibling that they have not
            // seen.
            if queue.isDelegating, set.write.id != queue.batch.last?.write.id,
                case .stored(_, let acks, let needed) = response
            {
                response = .stored(context: VersionVector(), acks: acks, needed: needed)
            }
            if failure == nil, set.write.id != previous { self.announce(.write(set.write), set.target) }
            if mayHaveEffect, self.requestLog[set.write.id] == nil {
                self.requestLog.finish(set.write.id, response, at: self.now.instant)
            }
            self.answer(set.target, response)
            previous = set.write.id
        }
        self.continueSets(of: name, afterFailure: failure != nil)
    }

    private mutating func writeBatch(of name: ObjectName) {
        guard let queue = self.ballots.sets.queues[name], let last = queue.batch.last else { return }
        let target = ReplyTarget.setQueue(queue.number)
        if queue.isDelegating, !queue.needsLock {
            return self.onRequest(.write(last.write), target, timeout: last.deadline.since(self.now.instant))
        }
        if !queue.needsLock, let proposal = self.proposal(forQueued: last.write) {
            var put = last.write.asPut
            put.proposal = proposal
            return self.onRequest(.put(put), target, timeout: last.deadline.since(self.now.instant))
        }
        self.counters.strictLockedSets += 1
        self.ballots.sets.queues[name]?.needsLock = true
        self.writeUnderLock(last.write, target, deadline: last.deadline)
    }

    /// The ballot with which a batch takes the short path; nil if it has to take the lock.
    private mutating func proposal(forQueued write: WriteRequest) -> WriteProposal? {
        guard let cluster = self.clusterID, let needed = self.needed(by: write, in: self.quorums)?.all,
            self.hasShortPath(write.name, needed: needed)
        else { return nil }
        let ballot = self.ballots.counter.issue(at: self.now)
        if !self.wouldCoordinate(write) {
            // A forwarded `SET` can arrive after a restart of this node, whose later ballots must then exceed it.
            self.leaseBallots(upTo: ballot)
            guard ballot.number <= self.ballots.counter.ceiling else { return nil }
        }
        return WriteProposal(cluster: cluster, ballot: ballot, isPlainSet: true)
    }
}
