package import GyreBase
package import GyreMessages

/// Commands that run as one transaction.
package protocol Work: AnyObject {
    /// Runs on the keys that were read for it. After a pause it is called again, and goes on.
    func apply(to transaction: inout Transaction) -> Progress
    /// Forgets what it has done: a lock was lost before the first write, and all begins anew.
    func restart()
    /// Called once: all is written, or not for that reason.
    func finish(_ error: ExecutionError?)
}

extension Work {
    /// Work that keeps nothing has nothing to forget.
    package func restart() {}
}

/// How far `Work` has come.
package enum Progress {
    /// What it has changed is to be written.
    case done
    /// Nothing is written, and the work knows why.
    case abandoned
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
    /// A lock could not be renewed.
    case lockLost
    /// The work itself has given up.
    case abandoned

    /// Whether a write may yet take effect.
    package var isUncertain: Bool {
        switch self {
        case .failed(.unknown), .failed(.timeout), .partial: true
        case .failed, .key, .notRun, .lockLost, .abandoned: false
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
/// clients want the key. Work comes to its end though its client is gone.
package final class Executor {
    /// How work uses its keys.
    package struct Mode: OptionSet, Sendable {
        package let rawValue: UInt8
        /// Wraps the bits.
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// It changes nothing, and so takes no locks.
        package static let readOnly = Mode(rawValue: 1)
        /// It does not look at values.
        package static let headOnly = Mode(rawValue: 2)
        /// It may pause or be abandoned, and so shares its transaction with no other work.
        package static let exclusive = Mode(rawValue: 4)
    }

    /// The work that waits for one key. It is there while an execution is under way for the key.
    final class Queue {
        var waiting: [(work: any Work, mode: Mode)] = []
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

    /// The most keys that one transaction locks.
    package static let locksMax = 8_192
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
    /// Whether transactions collect keyspace notifications.
    package var wantsEvents = false
    /// Hears of each commit before its work does.
    package var onCommit: (borrowing Transaction) -> Void = { _ in }

    private let client: UInt64
    private var sequence = Executor.firstSequence
    var random: SeededRandom
    private var queues: [ObjectName: Queue] = [:]
    /// The executions that may have to renew locks, by their numbers.
    var renewing: [UInt64: Execution] = [:]
    private var fieldExpiries: [ObjectName: UInt64] = [:]
    private var nextFieldExpiry = UInt64.max

    /// `client` names this process among the clients of all nodes.
    package init(_ store: any Store, memory: any Memory, timeouts: Timeouts, client: UInt64) {
        (self.store, self.memory, self.client, self.random) = (store, memory, client, SeededRandom(seed: client))
        self.cache = CollectionCache(store, memory, timeouts)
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
        let names = names.count > 1 ? Set(names).sorted() : names
        guard names.count == 1, mode.isDisjoint(with: [.readOnly, .exclusive]) else {
            return Execution(self, names, mode, works: [work]).begin()
        }
        if let queue = self.queues[names[0]] {
            guard queue.waiting.count < Self.waitingMax else { return work.finish(.failed(.overloaded)) }
            return queue.waiting.append((work, mode))
        }
        let queue = Queue()
        queue.waiting.append((work, mode))
        self.queues[names[0]] = queue
        self.advance(queue, names)
    }

    /// Begins the next execution for the one key in `names`.
    func advance(_ queue: Queue, _ names: [ObjectName]) {
        guard let mode = queue.waiting.first?.mode else {
            self.queues[names[0]] = nil
            return
        }
        Execution(self, names, mode, queue: queue).begin()
    }

    /// Reads one key without a lock.
    package func read(_ name: ObjectName, headOnly: Bool, then: @escaping (Result<KeyState, Failure>) -> Void) {
        self.cache.read(GetRequest(name: name, headOnly: headOnly), then: then)
    }

    /// Renews locks, and lets go of what is old; wanted with every tick of the node.
    package func onTick() {
        let now = self.store.instant
        self.cache.sweep(at: now)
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
        guard now >= self.nextFieldExpiry else { return }
        let due = self.fieldExpiries.filter { $0.value <= now }.keys.sorted().prefix(Self.retirementsMax)
        for name in due { self.fieldExpiries[name] = nil }
        self.nextFieldExpiry = self.fieldExpiries.values.min().map { max($0, now + Self.retirementPause) } ?? .max
        for name in due { self.run(Retirement(), on: [name], .exclusive) }
    }
}
