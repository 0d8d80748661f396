public import GyreBase
public import GyreCausality
public import GyreMessages

/// Commands that run as one transaction.
public protocol Work: AnyObject {
    /// Runs the commands on the keys that were read. After a pause, it is called again to continue.
    func apply(to transaction: inout Transaction) -> Progress
    /// Discards all results so far. Called if the `Execution` restarts before its first write, as after a lost lock.
    func restart()
    /// Called once at the end. `error` is nil if all changes were written.
    func finish(_ error: ExecutionError?)
    /// Whether the work combines independent commands. If so, it fails unless it can commit atomically.
    var isJoined: Bool { get }
    /// The memory that is already reserved for the request. The execution subtracts it from what it reserves for
    /// writes.
    var requestBytes: Int { get }
}

extension Work {
    /// By default, work has no state to discard.
    public func restart() {}
    /// Most work is one command or one transaction of a client.
    public var isJoined: Bool { false }
    /// By default, the execution reserves memory for all that the work writes.
    public var requestBytes: Int { 0 }
}

/// The result of one call to `Work.apply`.
public enum Progress {
    /// The work has finished, and its changes must be written.
    case done
    /// The work has given up, and nothing is written. The `Work` object itself records the reason.
    case abandoned
    /// The work has completed one step, and must be called again for the next.
    case unfinished
    /// The work continues asynchronously, as a script does, and later resumes or abandons the given `Execution`.
    case paused((Execution) -> Void)
}

/// Why a transaction failed or has an unknown outcome.
public enum ExecutionError: Error, Hashable, Sendable {
    /// A read, a lock or the first write has failed.
    case failed(Failure)
    /// The new value of a key cannot be written.
    case key(KeyError)
    /// A write failed after another write had succeeded.
    indirect case partial(ExecutionError)
    /// The work did not run, because the preceding write in its key's queue timed out.
    case notRun
    /// The transaction lost its locks repeatedly.
    case lockLost
    /// The transaction timed out while waiting for a locked key.
    case busy
    /// The transaction has more keys or bytes than `TransactionLimits` allow.
    case tooLarge
    /// The transaction must be atomic, and the cluster cannot currently commit it atomically.
    case notAtomic
    /// The work itself has given up.
    case abandoned

    /// Whether a write may yet take effect.
    public var isUncertain: Bool {
        switch self {
        case .failed(.unknown), .failed(.timeout), .partial: true
        case .failed, .key, .notRun, .lockLost, .busy, .tooLarge, .notAtomic, .abandoned: false
        }
    }

    /// Whether one of several joined commands may have caused this error, so that the others could succeed if run
    /// separately. `span` is how long the failed execution took.
    public func mayBeCausedByOneCommand(after span: TimeSpan) -> Bool {
        switch self {
        case .failed(.unavailable), .failed(.clocksDisagree): span < Execution.slowFailure
        case .abandoned, .tooLarge, .notAtomic, .key, .failed(.tooLarge), .failed(.diskFull): true
        case .failed(.overloaded): span < AdmissionWindow.waitMax
        case .failed(.readOnly), .failed(.longList), .failed(.corrupt), .failed(.missingSegment), .failed(.badRequest):
            true
        case .failed, .partial, .notRun, .lockLost, .busy: false
        }
    }

    /// Combines the errors of related writes. The result reports "no effect" only if that is true of every write.
    public static func ofWrites(_ errors: [ExecutionError], hasWritten: Bool) -> ExecutionError? {
        errors.first.map { first in hasWritten ? .partial(first) : errors.first(where: \.isUncertain) ?? first }
    }
}

/// Runs every transaction of a node's Redis clients: lock, read, apply, commit, unlock. The server and the simulator
/// use the same executor.
///
/// Commands that arrive while their key is busy are queued and then applied together, in order. They share one read and
/// one write, however many clients use the key. Transactions that share a key are joined in the same way. Work runs to
/// completion even if its client has disconnected.
public final class Executor {
    /// How work uses its keys.
    public struct Mode: OptionSet, Sendable {
        public let rawValue: UInt8
        public init(rawValue: UInt8) { self.rawValue = rawValue }

        /// A write of one key.
        public static let plain: Mode = []

        /// The work changes nothing. It runs without locks, and again under locks if it may have seen only part of
        /// another transaction's writes.
        public static let readOnly = Mode(rawValue: 1)
        /// The work does not read values.
        public static let headOnly = Mode(rawValue: 2)
        /// The work may pause or be abandoned, and can be restarted.
        public static let exclusive = Mode(rawValue: 4)
        /// The work fails if its keys cannot be written atomically.
        public static let atomic = Mode(rawValue: 8)
        /// The work shares its transaction with no other work.
        static let alone = Mode(rawValue: 16)
        /// The work bypasses the `AdmissionWindow`, because an admitted transaction or another region may be waiting
        /// for it.
        static let skipsAdmission = Mode(rawValue: 32)
    }

    /// A `Work` with its sorted keys and its mode.
    struct Job {
        let work: any Work
        let names: [ObjectName]
        let mode: Mode
        /// Whether the job has run a command that a full disk refuses.
        var addsData = false
    }

    /// The jobs that wait until the running `Execution` has released their keys.
    final class Queue {
        var waiting: [Job] = []
        /// The number of jobs at the front that failed only because of other jobs. They are retried without the jobs
        /// behind them.
        var repeatedCount = 0
        /// The keys under which this queue is registered in `transactionQueues`.
        fileprivate var names: [ObjectName] = []
        /// The number of executions still to start. It exceeds one if an execution ends synchronously while starting.
        fileprivate var turns = 0
        /// The admission tickets of the waiting transactions.
        fileprivate var tickets: [AdmissionWindow.Ticket] = []
    }

    /// Makes a collection expire if it has no visible members (see `KeyState.isHollow`).
    private final class Retirement: Work {
        func apply(to transaction: inout Transaction) -> Progress {
            transaction.bind([transaction.keys[0].name])
            transaction.key.retire()
            return .done
        }

        func finish(_ error: ExecutionError?) {}
    }

    /// The maximum number of keys that are locked individually. Each lease is a separate operation of the node.
    public static let leasesMax = 8_192
    /// Transactions are joined up to this total number of keys.
    static let joinedMax = 1_024
    /// The maximum number of commands that wait for one key.
    static let waitingMax = 16_384
    /// The maximum number of entries in `hollowKeys`. Any other key is added again when a command reads it.
    private static let hollowKeysMax = 512
    /// The pause between two batches of `Retirement`s.
    private static let retirementPause = TimeSpan.milliseconds(100)
    /// The first sequence number for the IDs of locks and writes. It is far above the numbers that connections use for
    /// writes that bypass the executor, so that `owns` can tell them apart.
    private static let firstSequence: UInt64 = 1 << 63

    unowned let store: any Store
    let memory: any Memory
    let cache: CollectionCache
    let segments: SegmentStore
    private lazy var sweep = SegmentSweep(self)
    /// When lists are sealed into segments. The simulator lowers the thresholds.
    public var sealingRule = SealingRule()
    /// Whether transactions collect keyspace notifications.
    public var wantsEvents = false
    /// Called for each commit, before its work is finished. The argument is `inout` only to avoid a copy.
    public var onCommit: (inout Transaction) -> Void = { _ in }
    /// Called for each hash with expiring fields that was read or written, before the work is finished.
    public var onExpiringFields: ((KeyState) -> Void)? {
        get { self.cache.onExpiringFields }
        set { self.cache.onExpiringFields = newValue }
    }

    private let client: UInt64
    private var sequence = Executor.firstSequence
    var random: SeededRandom
    /// The queues of single-key commands. `transactionQueues` has those of transactions.
    private var queues: [ObjectName: Queue] = [:]
    private var transactionQueues: [ObjectName: Queue] = [:]
    /// The executions that may have to renew locks, by their numbers.
    var renewing: [UInt64: Execution] = [:]
    /// The number of calls to `onCollecting`, one for each garbage collection round that removes tombstones.
    var collectionRounds: UInt64 = 0
    /// The collections in which a command has found no visible members, and when the next batch may be retired.
    private var hollowKeys: Set<ObjectName> = []
    private var retireAt = Instant.start
    private let window = AdmissionWindow()
    /// A separate window for transactions that need a slow owner, so that they do not delay the others.
    private let slowOwnerWindow = AdmissionWindow()

    /// `client` identifies this process among the clients of all nodes.
    public init(_ store: any Store, memory: any Memory, timeouts: Timeouts, client: UInt64) {
        (self.store, self.memory, self.client, self.random) = (store, memory, client, SeededRandom(seed: client))
        self.cache = CollectionCache(store, memory, timeouts)
        self.segments = SegmentStore(store, memory, timeout: timeouts.locked)
    }

    /// Returns a new ID for a lock or a write.
    public func nextID() -> RequestID {
        self.sequence += 1
        return RequestID(client: self.client, sequence: self.sequence)
    }

    /// Whether the executor issued this write ID. Its writes are reported through `onCommit`.
    public func owns(_ id: RequestID) -> Bool { id.client == self.client && id.sequence > Self.firstSequence }

    /// Whether a transaction of several keys is partly written.
    public var isAmidCommit: Bool { self.renewing.values.contains(where: \.isCommitting) }

    /// Runs `work` on the keys in `names`, which may contain duplicates.
    public func run(_ work: any Work, on names: [ObjectName], _ mode: Mode) {
        let job = Job(work: work, names: names.sortedDistinct, mode: mode)
        guard !mode.contains(.readOnly) else { return Execution(self, job.names, mode, jobs: [job]).begin() }
        guard let window = self.admissionWindow(for: job.names, mode) else { return self.enqueue(job) }
        // Admit a job before it is queued. If jobs were joined while they waited for admission, they would lock many
        // keys at once and block the transactions of other nodes.
        window.awaitRoom(at: self.store.instant) { [unowned self, unowned window] isAdmitted in
            if isAdmitted { self.enqueue(job, admittedBy: window) } else { work.finish(.failed(.overloaded)) }
        }
    }

    /// Begins a job, or queues it behind the execution that has one of its keys.
    private func enqueue(_ job: Job, admittedBy window: AdmissionWindow? = nil) {
        let isPlain = !job.mode.contains(.exclusive)
        invariant(!isPlain || job.names.count == 1, "work on several keys cannot begin again")
        if let queue = isPlain
            ? self.queues[job.names[0]] : job.names.lazy.compactMap({ self.transactionQueues[$0] }).first
        {
            guard queue.waiting.count < Self.waitingMax else { return job.work.finish(.failed(.overloaded)) }
            // Transactions on one hot key run as one execution, so only the first of them needs an admission ticket.
            if let window, queue.waiting.last.map({ Set($0.names).isDisjoint(with: job.names) }) ?? true {
                queue.tickets.append(window.occupy(keyCount: job.names.count, at: self.store.instant))
            }
            return queue.waiting.append(job)
        }
        let queue = Queue()
        queue.waiting.append(job)
        guard isPlain else { return self.advanceTransactions(queue) }
        self.queues[job.names[0]] = queue
        self.advance(queue, job.names)
    }

    /// Begins the next execution for the one key in `names`.
    func advance(_ queue: Queue, _ names: [ObjectName]) {
        guard let mode = queue.waiting.first?.mode else {
            self.queues[names[0]] = nil
            return
        }
        Execution(self, names, mode, queue: queue).begin()
    }

    /// Starts the transactions that wait in `queue` as one joined execution.
    func advanceTransactions(_ queue: Queue) {
        queue.turns += 1
        guard queue.turns == 1 else { return }
        while queue.turns > 0 {
            self.beginJoined(queue)
            queue.turns -= 1
        }
    }

    private func beginJoined(_ queue: Queue) {
        for name in queue.names.takeAll() { self.transactionQueues[name] = nil }
        for ticket in queue.tickets.takeAll() { ticket.end(at: self.store.instant) }
        guard let first = queue.waiting.first else { return }
        var (jobs, names, mode) = ([first], first.names, first.mode)
        for job in queue.waiting.dropFirst() {
            guard !mode.union(job.mode).contains(.alone), names.count + job.names.count <= Self.joinedMax else { break }
            jobs.append(job)
            names += job.names
            mode = mode.intersection(job.mode).union(mode.union(job.mode).intersection(.atomic))
        }
        queue.waiting.removeFirst(jobs.count)
        if jobs.count > 1 { names = names.sortedDistinct }
        queue.names = names
        if names.contains(where: { self.transactionQueues[$0] != nil }) {
            queue.names.removeAll { self.transactionQueues[$0] != nil }
        }
        for name in queue.names { self.transactionQueues[name] = queue }
        let execution = Execution(self, names, mode, jobs: jobs, queue: queue)
        let window = self.admissionWindow(for: names, mode)
        execution.ticket = window?.occupy(keyCount: names.count, jobCount: jobs.count, at: self.store.instant)
        execution.begin()
    }

    /// Returns the window that must admit work on these keys, or nil if the work never waits for admission.
    private func admissionWindow(for names: [ObjectName], _ mode: Mode) -> AdmissionWindow? {
        guard mode.contains(.exclusive), !mode.contains(.skipsAdmission) else { return nil }
        return self.store.needsSlowOwner(names) ? self.slowOwnerWindow : self.window
    }

    /// Whether these keys can be written in one atomic transaction. A negative answer is counted in the metrics.
    public func isTransaction(_ names: [ObjectName]) -> Bool {
        guard !self.store.commitsAtomically(names) else { return true }
        self.store.countNotAtomic()
        return false
    }

    /// Reads one key without a lock.
    public func read(_ name: ObjectName, headOnly: Bool, then: @escaping (Result<KeyState, Failure>) -> Void) {
        self.cache.read(GetRequest(name: name, headOnly: headOnly), then: then)
    }

    /// Renews locks and runs periodic cleanup. Call this on every tick of the node.
    public func onTick() {
        let now = self.store.instant
        self.cache.sweep(at: now)
        self.segments.forgetIdle(at: now)
        self.sweep.onTick(at: now)
        let hasLargeTransaction = self.store.hasLargeTransaction
        self.window.onTick(at: now, hasLargeTransaction: hasLargeTransaction)
        self.slowOwnerWindow.onTick(at: now, hasLargeTransaction: hasLargeTransaction)
        for number in self.renewing.filter({ $0.value.isRenewalDue(at: now) }).keys.sorted() {
            self.renewing[number]?.renew(at: now)
        }
        self.retireHollowKeys(at: now)
    }

    // MARK: - Collections without visible members

    func noteHollow(_ name: ObjectName) {
        if self.hollowKeys.count < Self.hollowKeysMax { self.hollowKeys.insert(name.copied) }
    }

    private func retireHollowKeys(at now: Instant) {
        guard now >= self.retireAt, !self.window.hasWaiters else { return }
        let due = self.hollowKeys.union(self.store.takeExpiredHashes())
        guard !due.isEmpty else { return }
        self.hollowKeys = []
        self.retireAt = now.advanced(by: Self.retirementPause)
        for name in due.sorted() { self.run(Retirement(), on: [name], .exclusive) }
    }
}
