import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// One transaction on its way through the executor. Nothing is written before all its work has run, so a failure until then has no effect.
package final class Execution {
    /// How its keys are locked and written.
    enum Way: Equatable {
        /// Not at all.
        case unlocked
        /// Each by itself under a lease: a single key, and several where no commit can be atomic. A sender may do without the lease.
        case leases
        /// All together, as the node's transaction of that name.
        case atomic(RequestID)
    }

    /// Why paused work has not got a key, and so has given up.
    enum Interruption { case again, tooLarge }

    /// How often locks are renewed, and what must be left of each lease when the first write begins.
    static let renewInterval = TimeSpan.milliseconds(500)
    /// Locks end when nothing has gone forward for so long: a script may wait long for a process.
    static let stuckAfter = TimeSpan.seconds(10)
    /// It begins again after a lost lock until both of these are used up.
    private static let (attemptsMax, retryTimeout) = (3, TimeSpan.seconds(3))
    /// How often it begins again with keys that it had not declared.
    private static let extensionsMax = 64
    /// If it fails after this long, the work queued behind it fails at once.
    static let slowFailure = TimeSpan.seconds(1)
    /// Joined work that has not begun after so long is left for the next execution, so that other nodes get the keys.
    private static let turnMost = TimeSpan.milliseconds(100)

    /// What the work has made of the keys so far.
    package var transaction: Transaction
    let executor: Executor
    /// The declared keys, in the order in which all nodes lock them, and those that paused work has asked for.
    private(set) var names: [ObjectName]
    var undeclared: [ObjectName] = []
    /// The undeclared key that was read last, if no other read ran beside it.
    var lastReadAlone: ObjectName?
    var mode: Executor.Mode
    /// Whether its work is that of single commands, though a long list may make it a transaction.
    private let isPlain: Bool
    /// Whether lists may get segments, and how often it has asked for some.
    var (maySeal, segmentReads) = (false, 0)
    /// See `Transaction.allowsUndo`.
    private var allowsUndo = false
    private(set) var way: Way
    /// Where its work comes from, and further work waits.
    let queue: Executor.Queue?
    /// Sends its read and its write in place of the executor's defaults.
    let sender: (any RequestSender)?
    private(set) var jobs: [Executor.Job]
    /// How many of them were waiting when the read of a single key began. See `leavesLateJobs`.
    private var earlyCount = Int.max
    /// How many of them have run.
    private var applied = 0
    var interruption: Interruption?
    /// The read itself keeps this alive.
    weak var pendingRead: PendingRead?
    /// The leases that were granted, by the place of their key in `names`.
    var locks: [(place: Int, id: RequestID)] = []
    var reservation: Reservation
    /// What the large collections among its keys take in memory.
    private var journalBytes = 0
    /// The part of the reservation that is for what its keys have grown by.
    private var grownBytes = 0
    /// Its number among those that renew their locks.
    private var number: UInt64?
    private(set) var (attempts, extensions) = (0, 0)
    /// Whether its transaction may read a key from one replica. An attempt after a conflict reads and repairs all of them.
    /// That attempt also closes open promises as it reads.
    var defersValidation = true
    /// The cluster time before its latest lease was requested.
    private(set) var leaseRequestedAt = WallTime(milliseconds: 0)
    /// Whether its first write has begun.
    var isCommitting = false
    private var beganAt = Instant.start
    /// Nil unless it reads several keys without locks.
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
        // Sealing a list is a transaction, which would ignore the quorums of a sender.
        self.maySeal = sender == nil && executor.store.diskFormat >= .segments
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
                // A large collection is being loaded.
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
        // Joined work must not lose its guarantee for the keys of another.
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
            if failure == .timeout { return self.end(.busy) }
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

    /// Gives all locks back and begins again, with the keys that were asked for meanwhile. Nothing was written.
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

    /// Undoes all work and runs it again with `Transaction.allowsUndo`: paused work has to take back a command.
    package func beginAgainAllowingUndo() {
        precondition(!self.allowsUndo, "work that can undo its command has not done so")
        self.allowsUndo = true
        self.beginAgain()
    }

    /// Whoever has come until now takes part, as far as what was read serves it.
    private func takeQueued() { self.jobs = self.queue?.takeJobs(servedBy: self.mode) ?? [] }

    /// The same for transactions whose keys are all locked here. Not soon after a flush: the dots that came with the locks may be older than the
    /// flush, which would then delete what was written after it.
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
        // The read of a strict key may need its lock. Waiting for it is safe without other locks.
        get.waitsForLock = waits || self.way == .unlocked && self.executor.store.usesBallots(in: get.name.bucket)
        if let lock, get.headOnly, self.executor.store.usesBallots(in: get.name.bucket) {
            return self.executor.cache.readBareHead(get) { result in
                guard case .success(let key) = result, key.kind == .hash else {
                    self.locks.append((place, lock))
                    return then(result)
                }
                // Only its fields say whether a hash exists. A lease is read once, and a read without a lock could wait
                // for the lease.
                self.executor.store.release(lock)
                self.mode.remove(.headOnly)
                self.read(place, waits: waits, then: then)
            }
        }
        self.executor.cache.read(get, through: self.sender) { result in
            if let lock { self.locks.append((place, lock)) }
            then(result)
        }
    }

    /// Asks for all locks at once, and waits for none but the first. If one is taken, those behind it are given back and taken in order: so a
    /// transaction only ever waits for a key above all that it has, and no two wait for each other.
    private func readTogether() {
        var found = [KeyState?](repeating: nil, count: self.names.count)
        var failure: Failure?
        Fanout.run(self.names.count, bringingValues: !self.mode.contains(.headOnly)) { place, fanout in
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
            // A large collection is being loaded.
            case .failure(.conflict) where self.way != .unlocked: self.retry()
            case .failure(let failure): self.end(.failed(failure))
            }
        }
    }

    /// What one more key takes. Journals are shared, and the cache counts them as far as it can hold them all.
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

    /// Reads keys under the locks of the node's transaction, or else without any.
    func fetch(
        _ names: [ObjectName], under lock: RequestID? = nil, reads: QuorumSize = .standard,
        then: @escaping (Result<[KeyState], Failure>) -> Void
    ) {
        var found: [KeyState] = []
        var failure: Failure?
        let headOnly = self.mode.contains(.headOnly)
        Fanout.run(names.count, bringingValues: !headOnly) { place, fanout in
            var get = GetRequest(name: names[place], reads: reads, headOnly: headOnly, lock: lock)
            // The read of a strict key may need its lock, whose holder may be waiting for the locks of this execution.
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
        var transaction = Transaction(
            at: self.executor.store.clusterTime, seed: self.executor.random.next(),
            wantsEvents: self.executor.wantsEvents)
        (transaction.format, transaction.node) = (self.executor.store.diskFormat, self.executor.store.nodeID)
        transaction.maySeal = self.maySeal
        transaction.sealingRule = self.executor.sealingRule
        if self.way != .unlocked { transaction.sealingTable = self.executor.store.sealingTable }
        transaction.allowsUndo = self.allowsUndo
        for key in keys { transaction.add(key) }
        (self.transaction, self.applied, self.appliedAt) = (transaction, 0, self.forwardAt)
        guard self.executor.store.isTurnOver else { return self.resume() }
        // A single key is not counted unless it waits, and waiting must not take the room for its reply.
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

    /// Lets others be served first. The keys stay locked.
    private func resumeLater() {
        self.keepLocksWhilePaused()
        self.executor.store.goOnLater {
            self.forwardAt = self.executor.store.instant
            self.resume()
        }
    }

    /// Runs the work, or goes on with it after a pause.
    package func resume() {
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

    /// Whether the jobs that arrived after the read of a strict key began must be left for another read.
    ///
    /// The lock may have been lost before they arrived, and another node may have written since. Only a write would
    /// reveal that.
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

    /// Ends it without a write.
    package func abandon() {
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
            for (name, expiry) in self.transaction.fieldExpiries { self.executor.noteFieldExpiry(of: name, at: expiry) }
            for place in self.transaction.keys.indices where self.transaction.keys[place].isHollow {
                guard !self.transaction.keys[place].isChanged else { continue }
                self.executor.noteFieldExpiry(of: self.transaction.keys[place].name, at: 0)
            }
            for place in self.transaction.keys.indices where self.transaction.keys[place].isScanned {
                self.executor.cache.noteScan(of: self.transaction.keys[place].name)
            }
            if let observer = self.executor.cache.onExpiringFields {
                for key in self.transaction.keys where key.hasExpiringFields { observer(key) }
            }
            if !self.mode.contains(.readOnly) || !self.transaction.messages.isEmpty {
                self.executor.onCommit(self.transaction)
            }
        }
        // The next execution changes a cached collection in place only if no copy of it is left.
        self.transaction = Transaction(at: self.transaction.time)
        guard let queue = self.queue, !self.isPlain else {
            if error == .failed(.diskFull) { self.queue?.repeatRemovals(among: &self.jobs) }
            for job in self.jobs { job.work.finish(error) }
            if let queue = self.queue { self.executor.advance(queue, self.names) }
            return
        }
        let refused = error.map { self.sortOut(queue, after: $0) } ?? []
        // The queues for locks are part of an overload, and a timeout in them does not mean that a node has failed.
        let overload: ExecutionError? = error == .busy && self.ticket?.sawOverload == true ? .failed(.overloaded) : nil
        for job in self.jobs { job.work.finish(overload ?? error) }
        for job in refused { job.work.finish(overload ?? .notRun) }
        self.executor.advanceTransactions(queue)
        self.ticket.take()?.release(at: self.executor.store.instant)
    }

    /// An error that one of several jobs may have caused must not fail the others, so each runs again by itself. Returns the waiting jobs that would
    /// only wait as long again for the same keys.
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
        for lock in self.locks.takeAll() { self.executor.store.release(lock.id) }
        guard case .atomic(let id) = self.way else { return }
        self.way = .leases
        self.executor.store.release(id)
    }
}
