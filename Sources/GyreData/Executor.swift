package import GyreBase
package import GyreCausality
package import GyreMessages

/// Commands that run as one transaction.
package protocol Work: AnyObject {
    /// Runs on the keys that were read for it. After a pause it is called again, and goes on.
    func apply(to transaction: inout Transaction) -> Progress
    /// Forgets what it has done: a lock was lost before the first write, and all begins anew.
    func restart()
    /// Called once: all is written, or not for that reason.
    func finish(_ error: ExecutionError?)
    /// Whether it consists of independent commands. Like work that the executor has joined, it is atomic or fails.
    var isJoined: Bool { get }
    /// The memory that is already reserved for its request, and that covers as many bytes of its writes.
    var requestBytes: Int { get }
}

extension Work {
    /// Work that keeps nothing has nothing to forget.
    package func restart() {}
    /// Most work is one command or one transaction of a client.
    package var isJoined: Bool { false }
    /// By default, the execution reserves memory for all that the work writes.
    package var requestBytes: Int { 0 }
}

/// How far `Work` has come.
package enum Progress {
    /// What it has changed is to be written.
    case done
    /// Nothing is written, and the work knows why.
    case abandoned
    /// It has made a step, and is called again for the next.
    case unfinished
    /// It goes on elsewhere, as a script does, and then resumes or abandons the execution.
    case paused((Execution) -> Void)
}

/// Why a transaction has not taken effect, or not for certain.
package enum ExecutionError: Error, Hashable, Sendable {
    /// A read, a lock or the first write has failed.
    case failed(Failure)
    /// A key cannot be written as it is.
    case key(KeyError)
    /// A write has failed after another one was done.
    indirect case partial(ExecutionError)
    /// The write before it in the queue of its key got no reply in time.
    case notRun
    /// Its locks were lost again and again.
    case lockLost
    /// Others have kept one of its keys locked.
    case busy
    /// It has more keys or bytes than `TransactionLimits` allow.
    case tooLarge
    /// It has to be atomic, which the cluster cannot do now.
    case notAtomic
    /// The work itself has given up.
    case abandoned

    /// Whether a write may yet take effect.
    package var isUncertain: Bool {
        switch self {
        case .failed(.unknown), .failed(.timeout), .partial: true
        case .failed, .key, .notRun, .lockLost, .busy, .tooLarge, .notAtomic, .abandoned: false
        }
    }

    /// Whether commands that have failed together, after so long and without effect, may succeed one by one.
    package func mayBeCausedByOneCommand(after span: TimeSpan) -> Bool {
        switch self {
        case .failed(.unavailable), .failed(.clocksDisagree): span < Execution.slowFailure
        case .abandoned, .tooLarge, .notAtomic, .key, .failed(.tooLarge), .failed(.diskFull): true
        case .failed(.overloaded): span < AdmissionWindow.waitMax
        case .failed(.readOnly), .failed(.longList), .failed(.corrupt), .failed(.missingSegment), .failed(.badRequest):
            true
        case .failed, .partial, .notRun, .lockLost, .busy: false
        }
    }

    /// The error of several writes that belong together. One that says that nothing happened is passed on only where that is true of all.
    package static func ofWrites(_ errors: [ExecutionError], hasWritten: Bool) -> ExecutionError? {
        errors.first.map { first in hasWritten ? .partial(first) : errors.first(where: \.isUncertain) ?? first }
    }
}

/// Runs every transaction of a node's Redis clients: lock, read, apply, commit, unlock. The server and the simulator run the same one.
///
/// Commands of one key that come while another is under way for it are applied together afterwards, in order: one read and one write, however many
/// clients want the key. Transactions that share a key are joined in the same way. Work comes to its end though its client is gone.
package final class Executor {
    /// How work uses its keys.
    package struct Mode: OptionSet, Sendable {
        package let rawValue: UInt8
        /// Wraps the bits.
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// It changes nothing, and so takes locks only where it may have read half of a transaction.
        package static let readOnly = Mode(rawValue: 1)
        /// It does not look at values.
        package static let headOnly = Mode(rawValue: 2)
        /// It may pause or be abandoned, and can begin again.
        package static let exclusive = Mode(rawValue: 4)
        /// It fails where its keys would be written one by one.
        package static let atomic = Mode(rawValue: 8)
        /// It shares its transaction with no other work.
        static let alone = Mode(rawValue: 16)
        /// It is the node's own work, for which an admitted transaction or another region may be waiting.
        static let skipsAdmission = Mode(rawValue: 32)
    }

    /// Work with its keys, sorted.
    struct Job {
        let work: any Work
        let names: [ObjectName]
        let mode: Mode
        /// Whether it has run a command that a full disk refuses.
        var addsData = false
    }

    /// The work that waits for an execution.
    final class Queue {
        var waiting: [Job] = []
        /// So many at the front were refused for the sake of others, and run again without those behind them.
        var repeatedCount = 0
        /// The keys under which transactions find it.
        fileprivate var names: [ObjectName] = []
        /// How many executions are to begin; more than one while one ends within its own beginning.
        fileprivate var turns = 0
        /// The room that waiting transactions take in the admission windows.
        fileprivate var tickets: [AdmissionWindow.Ticket] = []
    }

    /// Lets a collection expire if it is hollow.
    private final class Retirement: Work {
        func apply(to transaction: inout Transaction) -> Progress {
            transaction.bind([transaction.keys[0].name])
            transaction.key.retire()
            return .done
        }

        func finish(_ error: ExecutionError?) {}
    }

    /// The most keys that are locked one by one, each of which is an operation of the node.
    package static let leasesMax = 8_192
    /// Transactions are joined until they name so many keys.
    static let joinedMax = 1_024
    /// The most commands that wait for one key.
    static let waitingMax = 16_384
    /// The most hashes whose next expiry is known. Others leave the listings when a command reads them.
    private static let hashesMax = 65_536
    /// So many of them are looked at in one turn, and turns are so many milliseconds apart.
    private static let (retirementsMax, retirementPause) = (512, 100 as UInt64)
    /// Names of locks and writes begin here, far above those that connections give their plain writes.
    private static let firstSequence: UInt64 = 1 << 63

    unowned let store: any Store
    let memory: any Memory
    let cache: CollectionCache
    let segments: SegmentStore
    private lazy var sweep = SegmentSweep(self)
    /// The simulator makes lists long sooner.
    package var sealingRule = SealingRule()
    /// Whether transactions collect keyspace notifications.
    package var wantsEvents = false
    /// Hears of each commit before its work does.
    package var onCommit: (borrowing Transaction) -> Void = { _ in }
    /// Hears of each hash with expiring fields that was read or written, before the work does.
    package var onExpiringFields: ((KeyState) -> Void)? {
        get { self.cache.onExpiringFields }
        set { self.cache.onExpiringFields = newValue }
    }

    private let client: UInt64
    private var sequence = Executor.firstSequence
    var random: SeededRandom
    /// Those of commands of one key, and those of transactions.
    private var queues: [ObjectName: Queue] = [:]
    private var transactionQueues: [ObjectName: Queue] = [:]
    /// The executions that may have to renew locks, by their numbers.
    var renewing: [UInt64: Execution] = [:]
    /// How many garbage collection rounds have announced tombstones to this node.
    var collectionRounds: UInt64 = 0
    private var fieldExpiries: [ObjectName: UInt64] = [:]
    private var nextFieldExpiry = UInt64.max
    private let window = AdmissionWindow()
    /// For transactions that cannot do without a slow owner, so that they do not hold up the others.
    private let slowOwnerWindow = AdmissionWindow()

    /// `client` names this process among the clients of all nodes.
    package init(_ store: any Store, memory: any Memory, timeouts: Timeouts, client: UInt64) {
        (self.store, self.memory, self.client, self.random) = (store, memory, client, SeededRandom(seed: client))
        self.cache = CollectionCache(store, memory, timeouts)
        self.segments = SegmentStore(store, memory, timeout: timeouts.locked)
    }

    /// Names a lock or a write.
    package func nextID() -> RequestID {
        self.sequence += 1
        return RequestID(client: self.client, sequence: self.sequence)
    }

    /// Whether a write is one of the executor's, of which `onCommit` tells.
    package func owns(_ id: RequestID) -> Bool { id.client == self.client && id.sequence > Self.firstSequence }

    /// Whether a transaction of several keys is partly written.
    package var isAmidCommit: Bool { self.renewing.values.contains(where: \.isCommitting) }

    /// Runs `work` on these keys, which may repeat.
    package func run(_ work: any Work, on names: [ObjectName], _ mode: Mode) {
        let job = Job(work: work, names: names.count > 1 ? Set(names).sorted() : names, mode: mode)
        guard !mode.contains(.readOnly) else { return Execution(self, job.names, mode, jobs: [job]).begin() }
        guard let window = self.admissionWindow(for: job.names, mode) else { return self.enqueue(job) }
        // Admission comes first. Jobs that joined while they waited for it would lock many keys at once, and block the
        // transactions of other nodes.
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
            // Any number of transactions on one hot key run as one, so only the first of them takes room.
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

    /// Begins the transactions that wait in a queue as one.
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
        if jobs.count > 1 { names = Set(names).sorted() }
        queue.names = names.filter { self.transactionQueues[$0] == nil }
        for name in queue.names { self.transactionQueues[name] = queue }
        let execution = Execution(self, names, mode, jobs: jobs, queue: queue)
        let window = self.admissionWindow(for: names, mode)
        execution.ticket = window?.occupy(keyCount: names.count, jobCount: jobs.count, at: self.store.instant)
        execution.begin()
    }

    /// Nil for work that never waits for admission.
    private func admissionWindow(for names: [ObjectName], _ mode: Mode) -> AdmissionWindow? {
        guard mode.contains(.exclusive), !mode.contains(.skipsAdmission) else { return nil }
        return self.store.needsSlowOwner(names) ? self.slowOwnerWindow : self.window
    }

    /// Whether these keys can be one atomic transaction. If not, that is counted.
    package func isTransaction(_ names: [ObjectName]) -> Bool {
        let isTooLarge = names.count > TransactionLimits.keysMax
        guard isTooLarge || !self.store.commitsAtomically(names) else { return true }
        self.store.count(isTooLarge ? .split : .notAtomic)
        return false
    }

    /// Reads one key without a lock.
    package func read(_ name: ObjectName, headOnly: Bool, then: @escaping (Result<KeyState, Failure>) -> Void) {
        self.cache.read(GetRequest(name: name, headOnly: headOnly), then: then)
    }

    /// Renews locks, and lets go of what is old; wanted with every tick of the node.
    package func onTick() {
        let now = self.store.instant
        self.cache.sweep(at: now)
        self.segments.forgetIdle(at: now)
        self.sweep.onTick(at: now)
        self.window.onTick(at: now)
        self.slowOwnerWindow.onTick(at: now)
        for number in self.renewing.filter({ $0.value.isRenewalDue(at: now) }).keys.sorted() {
            self.renewing[number]?.renew(at: now)
        }
        if !self.fieldExpiries.isEmpty { self.retireHashes(at: self.store.clusterTime.milliseconds) }
    }

    // MARK: - Hashes whose fields expire

    /// Has a hash looked at when that time has come, and all later ones that were noted for it.
    func noteFieldExpiry(of name: ObjectName, at expiry: UInt64) {
        if let known = self.fieldExpiries[name] {
            self.fieldExpiries[name] = max(known, expiry)
        } else if self.fieldExpiries.count < Self.hashesMax {
            self.fieldExpiries[name.copied] = expiry
            self.nextFieldExpiry = min(self.nextFieldExpiry, expiry)
        }
    }

    private func retireHashes(at now: UInt64) {
        guard now >= self.nextFieldExpiry, !self.window.hasWaiters else { return }
        let due = self.fieldExpiries.filter { $0.value <= now }.keys.sorted().prefix(Self.retirementsMax)
        for name in due { self.fieldExpiries[name] = nil }
        self.nextFieldExpiry = self.fieldExpiries.values.min().map { max($0, now + Self.retirementPause) } ?? .max
        for name in due { self.run(Retirement(), on: [name], .exclusive) }
    }
}
