import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// One transaction in the executor. Nothing is written until all its jobs have run, so an earlier failure has no
/// effect.
public final class Execution {
    /// How the keys are locked and written.
    enum Way: Equatable {
        /// The keys are only read, without locks.
        case unlocked
        /// Each key is locked with its own lease, unless `RequestSender.takesLock` is false. Used for one key, or if an
        /// atomic commit is impossible.
        case leases
        /// All keys are locked and written together, in the node's transaction with this ID.
        case atomic(RequestID)
    }

    /// Why paused work could not read a key and had to give up.
    enum Interruption { case again, tooLarge }

    /// How often locks are renewed. Each lease must also have this much time left when the first write begins.
    static let renewInterval = TimeSpan.milliseconds(500)
    /// Locks are no longer renewed after this long without progress. A script may wait a long time for a process.
    static let stuckAfter = TimeSpan.seconds(10)
    /// After losing a lock, the execution retries until both this number of attempts and this time are exceeded.
    private static let (attemptsMax, retryTimeout) = (3, TimeSpan.seconds(3))
    /// The maximum number of restarts that add undeclared keys.
    private static let extensionsMax = 64
    /// If an execution fails after this long, the work queued behind it fails at once.
    static let slowFailure = TimeSpan.seconds(1)
    /// Jobs that have not started after this long are requeued, so that other nodes can lock the keys in between.
    private static let turnMost = TimeSpan.milliseconds(100)

    /// The keys, with the changes that the work has made so far.
    public var transaction: Transaction
    let executor: Executor
    /// The declared keys, in the global lock order. `undeclared` has the keys that paused work has requested.
    private(set) var names: [ObjectName]
    var undeclared: [ObjectName] = []
    /// The undeclared key that was read last, if no other read ran concurrently with it.
    var lastReadAlone: ObjectName?
    var mode: Executor.Mode
    /// Whether the work consists of single-key commands. Changing a long list may still need a transaction.
    private let isPlain: Bool
    /// Whether list elements may be sealed (moved into segments), and the number of segment reads so far.
    var (maySeal, segmentReads) = (false, 0)
    /// See `Transaction.allowsUndo`.
    private var allowsUndo = false
    private(set) var way: Way
    /// The queue from which the jobs are taken, and in which later jobs wait.
    let queue: Executor.Queue?
    /// If set, the read and the write go through this sender, which applies the client's quorums and timeout.
    let sender: (any RequestSender)?
    private(set) var jobs: [Executor.Job]
    /// The number of jobs that were waiting when the read of a single key began. See `leavesLateJobs`.
    private var earlyCount = Int.max
    /// The number of jobs that have run.
    private var applied = 0
    var interruption: Interruption?
    /// Weak, because the completion handler of the read keeps it alive.
    weak var pendingRead: PendingRead?
    /// The requested leases, each with the index of its key in `names`.
    var locks = SmallArray<(place: Int, id: RequestID)>()
    var reservation: Reservation
    /// The memory used by the large collections among the keys.
    private var journalBytes = 0
    /// The part of the reservation that covers the growth of the keys.
    private var grownBytes = 0
    /// The dictionary key of this execution in `Executor.renewing`.
    private var number: UInt64?
    private(set) var (attempts, extensions) = (0, 0)
    /// How often the wait for the locks has timed out behind a large transaction.
    var lockTimeouts = 0
    /// Whether the transaction may read a key from only one replica. After a conflict, it instead reads and repairs all
    /// replicas, and settles unfinished writes of strict keys as it reads (see `Store.leavesPromiseOpen`).
    var defersValidation = true
    /// The cluster time just before the latest lease was requested.
    private(set) var leaseRequestedAt = WallTime(milliseconds: 0)
    /// Whether the first write has begun.
    var isCommitting = false
    private var beganAt = Instant.start
    /// Nil unless the execution reads several keys without locks.
    private(set) var readStart: ReadStart?
    private var appliedAt = Instant.start
    var forwardAt = Instant.start
    var renewAt = Instant.start
    var ticket: AdmissionWindow.Ticket?

    init(
        _ executor: Executor, _ names: [ObjectName], _ mode: Executor.Mode, jobs: [Executor.Job] = [],
        queue: Executor.Queue? = nil, sender: (any RequestSender)? = nil
    ) {
        self.executor = executor
        self.names = names
        self.mode = mode
        self.jobs = jobs
        self.queue = queue
        self.sender = sender
        self.isPlain = !mode.contains(.exclusive)
        // Sealing a list needs a transaction, which would ignore the quorums of `sender`.
        self.maySeal = sender == nil
        self.way = mode.contains(.readOnly) ? .unlocked : .leases
        self.transaction = Transaction(at: WallTime(milliseconds: 0))
        self.reservation = Reservation(in: executor.memory)
    }

    var isJoined: Bool { self.jobs.count > 1 || self.jobs.first?.work.isJoined == true }

    // MARK: - Locking and reading

    func begin() {
        let loader = self.executor.cache.loader
        if !loader.isIdle, loader.awaitLoad(ofAny: self.names, then: self.begin) { return }
        guard self.names.count != 1 || self.mode.contains(.exclusive) else {
            if self.sender != nil, self.attempts == 0 { self.beganAt = self.executor.store.instant }
            self.earlyCount = self.jobs.isEmpty ? self.queue?.waiting.count ?? .max : .max
            return self.read(0, waits: true) { result in
                if self.jobs.isEmpty { self.takeQueued() }
                switch result {
                case .success(let key):
                    self.forwardAt = self.executor.store.instant
                    self.apply(to: CollectionOfOne(key))
                // A large collection is being loaded. Release the locks, and wait for the load in `begin`.
                case .failure(.conflict) where self.way != .unlocked: self.retry()
                case .failure(let failure): self.end(.failed(failure))
                }
            }
        }
        let store = self.executor.store
        self.forwardAt = store.instant
        self.earlyCount = .max
        if self.attempts == 0 { self.beganAt = self.forwardAt }
        guard self.way != .unlocked else {
            self.readStart = self.executor.beginReads()
            self.lastReadAlone = nil
            return self.readTogether()
        }
        guard self.names.count <= TransactionLimits.keysMax else { return self.end(.tooLarge) }
        self.renewAt = self.forwardAt.advanced(by: Self.renewInterval)
        self.keepLocks()
        // A job must not lose its atomicity because it was joined with a job on other keys.
        let mustBeAtomic = self.mode.contains(.atomic) || self.isJoined && self.names.count > 1
        guard
            mustBeAtomic
                ? store.commitsAtomically(self.names) : self.names.count > 1 && self.executor.isTransaction(self.names)
        else {
            guard !mustBeAtomic, self.names.count <= Executor.leasesMax else { return self.end(.notAtomic) }
            return self.readTogether()
        }
        let id = self.executor.nextID()
        self.way = .atomic(id)
        store.ask(.begin(id, self.names, defersValidation: self.defersValidation)) { failure in
            if failure == .timeout { return self.onLockTimeout() }
            if let failure { return self.fail(failure) }
            self.fetch(self.names, under: id) { result in
                switch result {
                case .success(let keys):
                    self.joinQueued()
                    self.apply(to: keys)
                case .failure(let failure): self.fail(failure)
                }
            }
        }
    }

    private func keepLocks() {
        guard self.number == nil else { return }
        let number = self.executor.nextID().sequence
        (self.number, self.executor.renewing[number]) = (number, self)
    }

    func fail(_ failure: Failure) {
        self.defersValidation = false
        if failure.isRetryableConflict { self.retry() } else { self.end(.failed(failure)) }
    }

    /// Releases all locks and restarts, adding the undeclared keys requested so far. Nothing has been written.
    func retry() {
        if self.undeclared.isEmpty || self.extensions >= Self.extensionsMax {
            self.attempts += 1
        } else {
            self.extensions += 1
        }
        guard self.attempts < Self.attemptsMax || self.executor.store.instant.since(self.beganAt) < Self.retryTimeout
        else {
            let isEvicted = self.executor.cache.lastEvicted.map { self.names.contains($0) } ?? false
            return self.end(isEvicted ? .key(.largeCollection(.notCached)) : .lockLost)
        }
        self.beginAgain()
    }

    func beginAgain() {
        self.unlock()
        self.names = (self.names + self.undeclared.takeAll()).sorted()
        for job in self.jobs { job.work.restart() }
        self.begin()
    }

    /// Restarts all work with `Transaction.allowsUndo` set, because paused work needs to undo a command.
    public func beginAgainAllowingUndo() {
        precondition(!self.allowsUndo, "work that can undo its command has not done so")
        self.allowsUndo = true
        self.beginAgain()
    }

    /// Restarts all work, because paused work was stopped after it had changed the transaction.
    public func beginAgainAfterInterruption() {
        invariant(self.mode.contains(.exclusive), "work that is interrupted cannot begin again")
        self.interruption = nil
        self.beginAgain()
    }

    /// Takes all jobs that have been queued so far and that the completed read can serve.
    private func takeQueued() { self.jobs = self.queue?.takeJobs(servedBy: self.mode) ?? [] }

    /// Adds the queued transactions whose keys are all locked by this one. This is skipped shortly after a flush: the
    /// dots issued with the locks may predate the flush, which would then delete writes that were made after it.
    private func joinQueued() {
        guard let queue = self.queue, !queue.waiting.isEmpty, !self.mode.contains(.alone),
            self.executor.store.lastFlush.map({ self.beganAt.since($0) > Self.stuckAfter }) ?? true
        else { return }
        self.jobs += queue.takeJobs(joining: self.mode, within: Set(self.names))
    }

    private func read(_ place: Int, waits: Bool, then: @escaping (Result<KeyState, Failure>) -> Void) {
        let takesLock = self.sender?.takesLock ?? !self.mode.contains(.readOnly)
        let lock = takesLock ? self.executor.nextID() : nil
        var get = GetRequest(name: self.names[place], headOnly: self.mode.contains(.headOnly), lock: lock)
        get.expectsWrite = takesLock && self.defersValidation
        if takesLock { self.leaseRequestedAt = self.executor.store.clusterTime }
        // The read of a strict key may need its lock. Waiting for that lock is safe while no other lock is held.
        get.waitsForLock = waits || self.way == .unlocked && self.executor.store.usesBallots(in: get.name.bucket)
        if let lock, get.headOnly, self.executor.store.usesBallots(in: get.name.bucket) {
            return self.executor.cache.readBareHead(get) { result in
                guard case .success(let key) = result, self.executor.cache.needsFields(key) else {
                    self.locks.append((place, lock))
                    return then(result)
                }
                // A lease allows only one read, and a read without a lock could wait for the lease, so release it and
                // read the whole key.
                self.executor.store.release(lock)
                self.mode.remove(.headOnly)
                self.read(place, waits: waits, then: then)
            }
        }
        if let lock { self.locks.append((place, lock)) }
        self.executor.cache.read(get, through: self.sender, then: then)
    }

    /// Requests all locks at once without waiting. If a key is busy, the later locks are released and then acquired in
    /// order. An execution thus waits only for a key that sorts after all its locked keys, which prevents deadlock.
    private func readTogether() {
        var found = [KeyState?](repeating: nil, count: self.names.count)
        var failure: Failure?
        Fanout.run(self.names.count, bringingValues: !self.mode.contains(.headOnly), on: self.executor.store) {
            place, fanout in
            self.read(place, waits: self.names.count == 1) { result in
                switch result.flatMap(self.keep) {
                case .success(let key): found[place] = key
                case .failure(let error):
                    if !error.isRetryableConflict { failure = failure ?? error }
                    fanout.stop()
                }
                fanout.end(bytes: found[place]?.bytes ?? 0)
            }
        } finish: {
            if let failure { return self.end(.failed(failure)) }
            var keys = found.prefix { $0 != nil }.compactMap(\.self)
            found = []
            for lock in self.locks where lock.place >= keys.count { self.executor.store.release(lock.id) }
            self.locks.removeAll { $0.place >= keys.count }
            (self.reservation.bytes, self.journalBytes) = (0, 0)
            for key in keys { self.reservation.bytes += self.count(key) }
            self.readInOrder(after: keys.takeAll())
        }
    }

    private func readInOrder(after keys: consuming [KeyState]) {
        var keys = keys
        guard keys.count < self.names.count else { return self.apply(to: keys.takeAll()) }
        self.read(keys.count, waits: true) { result in
            switch result.flatMap(self.keep) {
            case .success(let key):
                keys.append(key)
                self.readInOrder(after: keys.takeAll())
            // A large collection is being loaded. Release the locks, and wait for the load in `begin`.
            case .failure(.conflict) where self.way != .unlocked: self.retry()
            case .failure(let failure): self.end(.failed(failure))
            }
        }
    }

    /// Returns the memory to reserve for one more key. Journals are already counted by the `CollectionCache`, so only
    /// the part of their total size that exceeds its limit is reserved.
    private func count(_ key: KeyState) -> Int {
        let bytes = key.name.key.readableBytes + 2 * Reservation.itemBytes
        guard key.wasJournal else { return bytes + key.bytes }
        let (before, cached) = (self.journalBytes, self.executor.cache.bytesMax)
        self.journalBytes += min(key.footprint, cached)
        return bytes + max(self.journalBytes, cached) - max(before, cached)
    }

    func keep(_ key: KeyState) -> Result<KeyState, Failure> {
        self.forwardAt = self.executor.store.instant
        return self.reservation.grow(by: self.count(key)) ? .success(key) : .failure(.overloaded)
    }

    /// Reads keys under the locks of the node's transaction `lock`, or without locks if it is nil.
    func fetch(
        _ names: [ObjectName], under lock: RequestID? = nil, reads: QuorumSize = .standard,
        then: @escaping (Result<[KeyState], Failure>) -> Void
    ) {
        var found: [KeyState] = []
        var failure: Failure?
        let headOnly = self.mode.contains(.headOnly)
        Fanout.run(names.count, bringingValues: !headOnly, on: self.executor.store) { place, fanout in
            var get = GetRequest(name: names[place], reads: reads, headOnly: headOnly, lock: lock)
            // A strict read may need the key's lock. Waiting for it while holding other locks could deadlock.
            get.waitsForLock = self.way == .unlocked
            self.executor.cache.read(get) { result in
                switch result.flatMap(self.keep) {
                case .success(let key): found.append(key)
                case .failure(let error):
                    failure = failure ?? error
                    fanout.stop()
                }
                fanout.end(bytes: found.last?.bytes ?? 0)
            }
        } finish: {
            then(failure.map { .failure($0) } ?? .success(found.takeAll()))
        }
    }

    // MARK: - Applying

    private func apply(to keys: some Sequence<KeyState>) {
        self.ticket?.hasLocks = true
        self.transaction.restart(
            at: self.executor.store.clusterTime, seed: self.executor.random.next(),
            wantsEvents: self.executor.wantsEvents)
        self.transaction.node = self.executor.store.nodeID
        self.transaction.maySeal = self.maySeal
        self.transaction.sealingRule = self.executor.sealingRule
        if self.way != .unlocked { self.transaction.sealingTable = self.executor.store.sealingTable }
        self.transaction.allowsUndo = self.allowsUndo
        for key in keys { self.transaction.add(key) }
        self.applied = 0
        self.appliedAt = self.forwardAt
        guard self.executor.store.isTurnOver else { return self.resume() }
        // A single key has no reservation yet. Yield only if memory suffices for the key and its reply.
        if self.reservation.bytes == 0, self.names.count == 1 {
            let bytes = self.count(self.transaction.keys[0])
            guard self.executor.memory.hasRoom(for: 4 * bytes) else { return self.resume() }
            self.reservation.bytes = bytes
        }
        self.resumeLater()
    }

    func keepLocksWhilePaused() {
        guard self.way != .unlocked, self.number == nil else { return }
        self.renewAt = self.forwardAt.advanced(by: Self.renewInterval)
        self.keepLocks()
    }

    /// Yields to other clients. The keys stay locked.
    private func resumeLater() {
        self.keepLocksWhilePaused()
        self.executor.store.goOnLater {
            self.forwardAt = self.executor.store.instant
            self.resume()
        }
    }

    /// Runs the work, or continues it after a pause.
    public func resume() {
        self.transaction.isShared = self.jobs.count > 1
        while self.applied < self.jobs.count {
            let additions = self.transaction.additions
            let progress = self.jobs[self.applied].work.apply(to: &self.transaction)
            if self.transaction.additions > additions { self.jobs[self.applied].addsData = true }
            switch progress {
            case .done:
                self.applied += 1
                let isTurnSpent = self.executor.store.instant.since(self.appliedAt) >= Self.turnMost
                if let queue = self.queue, isTurnSpent || self.applied == self.earlyCount && self.leavesLateJobs {
                    queue.waiting.insert(contentsOf: self.jobs[self.applied...], at: 0)
                    self.jobs.removeSubrange(self.applied...)
                }
            case .unfinished: break
            case .abandoned: return self.abandon()
            case .paused(let elsewhere):
                self.forwardAt = self.executor.store.instant
                return elsewhere(self)
            }
            if !self.isPlain, let error = self.reserveGrowth() { return self.endAfterValidation(error) }
            if self.applied < self.jobs.count, self.executor.store.isTurnOver { return self.resumeLater() }
        }
        if self.undeclared.isEmpty { self.commit() } else { self.validate(then: self.commit) }
    }

    /// Whether the jobs that arrived after the read of a strict key began must wait for another read.
    ///
    /// The lock may have been lost before they arrived, and another node may have written since, so they could see a
    /// stale value. A write would detect the lost lock, but this execution writes nothing.
    var leavesLateJobs: Bool {
        self.jobs.count > self.earlyCount && !self.transaction.hasWrites
            && self.executor.store.usesBallots(in: self.names[0].bucket)
    }

    private func reserveGrowth() -> ExecutionError? {
        guard !self.transaction.isTooLarge else { return .tooLarge }
        let more = max(0, self.transaction.growth.footprint - self.grownBytes)
        guard self.reservation.grow(by: more) else { return .failed(.overloaded) }
        self.grownBytes += more
        return nil
    }

    /// Ends the execution without a write.
    public func abandon() {
        invariant(self.mode.contains(.exclusive), "work that is abandoned cannot begin again")
        switch self.interruption.take() {
        case .again: self.retry()
        case .tooLarge: self.endAfterValidation(.tooLarge)
        case nil: self.validate { self.endAfterValidation(.abandoned) }
        }
    }

    // MARK: - Ending

    func end(_ error: ExecutionError?) {
        if let number = self.number { self.executor.renewing[number] = nil }
        self.unlock()
        if error == nil {
            for place in self.transaction.keys.indices where self.transaction.keys[place].isHollow {
                guard !self.transaction.keys[place].isChanged else { continue }
                self.executor.noteHollow(self.transaction.keys[place].name)
            }
            for place in self.transaction.keys.indices where self.transaction.keys[place].isScanned {
                self.executor.cache.noteScan(of: self.transaction.keys[place].name)
            }
            if let observer = self.executor.cache.onExpiringFields {
                for place in self.transaction.keys.indices where self.transaction.keys[place].kind == .hash {
                    if self.transaction.keys[place].hasExpiringFields { observer(self.transaction.keys[place]) }
                }
            }
            if !self.mode.contains(.readOnly) || !self.transaction.messages.isEmpty {
                self.executor.onCommit(&self.transaction)
            }
        }
        // Drop the references to cached collections, so that the next execution can change them in place.
        self.transaction.removeKeys()
        guard let queue = self.queue, !self.isPlain else {
            if error == .failed(.diskFull) { self.queue?.repeatRemovals(among: &self.jobs) }
            for job in self.jobs { job.work.finish(error) }
            if let queue = self.queue { self.executor.advance(queue, self.names) }
            return
        }
        let refused = error.map { self.sortOut(queue, after: $0) } ?? []
        // During overload, a timeout in a lock queue is caused by the load and does not mean that a node has failed.
        let overload: ExecutionError? = error == .busy && self.ticket?.sawOverload == true ? .failed(.overloaded) : nil
        for job in self.jobs { job.work.finish(overload ?? error) }
        for job in refused { job.work.finish(overload ?? .notRun) }
        self.executor.advanceTransactions(queue)
        self.ticket.take()?.release(at: self.executor.store.instant)
    }

    /// If a single job may have caused the error, requeues each job to run alone, so that it does not fail the others.
    /// Returns the waiting jobs that the caller must refuse: all of them after a slow failure, because they would wait
    /// as long for the same keys, and otherwise none.
    private func sortOut(_ queue: Executor.Queue, after error: ExecutionError) -> [Executor.Job] {
        let took = self.executor.store.instant.since(self.beganAt)
        guard error.mayBeCausedByOneCommand(after: took) else {
            return took >= Self.slowFailure ? queue.waiting.takeAll() : []
        }
        guard self.jobs.count > 1 else { return [] }
        for job in self.jobs { job.work.restart() }
        queue.waiting.insert(
            contentsOf: self.jobs.takeAll().map {
                Executor.Job(work: $0.work, names: $0.names, mode: $0.mode.union(.alone))
            }, at: 0)
        return []
    }

    func unlock() {
        (self.reservation.bytes, self.journalBytes, self.grownBytes, self.isCommitting) = (0, 0, 0, false)
        for lock in exchange(&self.locks, with: []) { self.executor.store.release(lock.id) }
        guard case .atomic(let id) = self.way else { return }
        self.way = .leases
        self.executor.store.release(id)
    }
}
