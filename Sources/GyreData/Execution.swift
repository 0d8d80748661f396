package import GyreBase
package import GyreMessages
import NIOCore

/// One transaction on its way through the executor. Nothing is written before all its work has run, so a failure until then has no effect.
package final class Execution {
    /// How often locks are renewed, and what must be left of each lease when the first write begins.
    private static let renewInterval = TimeSpan.milliseconds(500)
    /// Locks are not renewed while nothing has gone forward for so long: a script may be stuck in the interpreter.
    private static let stuckAfter = TimeSpan.seconds(10)
    /// How often it begins when a lease has run out before the first write, as when an owner has stopped.
    private static let attemptsMax = 3
    /// If a write fails after this long, the commands queued behind it fail at once.
    private static let slowFailure = TimeSpan.seconds(1)

    /// What the work has made of the keys so far.
    package var transaction: Transaction

    private let executor: Executor
    /// The declared keys, in the order in which all nodes lock them.
    private let names: [ObjectName]
    private let mode: Executor.Mode
    /// Where its work comes from, if it is shared.
    private let queue: Executor.Queue?
    private var works: [any Work]
    /// The locks that were granted, by the place of their key in `names`.
    private var locks: [(place: Int, id: RequestID)] = []
    private var reservation: Reservation
    /// Its number among those that renew their locks.
    private var number: UInt64?
    private var attempts = 0
    /// Whether its first write has begun.
    private(set) var isCommitting = false
    private var forwardAt = Instant.start
    private var renewAt = Instant.start

    init(
        _ executor: Executor, _ names: [ObjectName], _ mode: Executor.Mode, works: [any Work] = [],
        queue: Executor.Queue? = nil
    ) {
        (self.executor, self.names, self.mode, self.works, self.queue) = (executor, names, mode, works, queue)
        self.transaction = Transaction(at: WallTime(milliseconds: 0))
        self.reservation = Reservation(in: executor.memory)
    }

    // MARK: - Locking and reading

    func begin() {
        guard self.names.count != 1 || self.mode.contains(.exclusive) else {
            return self.read(0, waits: true) { result in
                self.takeQueued()
                switch result {
                case .success(let key): self.apply(to: CollectionOfOne(key))
                case .failure(let failure): self.end(.failed(failure))
                }
            }
        }
        self.attempts += 1
        self.forwardAt = self.executor.store.instant
        self.renewAt = self.forwardAt.advanced(by: Self.renewInterval)
        if self.number == nil, !self.mode.contains(.readOnly) {
            let number = self.executor.nextID().sequence
            (self.number, self.executor.renewing[number]) = (number, self)
        }
        self.readTogether()
    }

    /// Whoever has come until now takes part, as far as what was read serves it.
    private func takeQueued() {
        guard let queue = self.queue else { return }
        let other = self.mode.contains(.headOnly) ? queue.waiting.firstIndex { !$0.mode.contains(.headOnly) } : nil
        self.works = queue.waiting[..<(other ?? queue.waiting.count)].map(\.work)
        queue.waiting.removeFirst(self.works.count)
    }

    private func read(_ place: Int, waits: Bool, then: @escaping (Result<KeyState, Failure>) -> Void) {
        let lock = self.mode.contains(.readOnly) ? nil : self.executor.nextID()
        var get = GetRequest(name: self.names[place], headOnly: self.mode.contains(.headOnly), lock: lock)
        get.waitsForLock = waits
        self.executor.cache.read(get) { result in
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
                    if error != .exists { failure = failure ?? error }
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
            self.reservation.bytes = keys.reduce(0) { $0 + Self.bytes(of: $1) }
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
            case .failure(let failure): self.end(.failed(failure))
            }
        }
    }

    /// Journals are shared, and the cache counts them.
    private static func bytes(of key: KeyState) -> Int {
        key.name.key.readableBytes + 2 * Reservation.itemBytes + (key.wasJournal ? 0 : key.bytes)
    }

    private func keep(_ key: KeyState) -> Result<KeyState, Failure> {
        self.forwardAt = self.executor.store.instant
        return self.reservation.grow(by: Self.bytes(of: key)) ? .success(key) : .failure(.overloaded)
    }

    /// Reads keys that paused work has not declared, without locks.
    package func read(_ names: [ObjectName], then: @escaping (Result<[KeyState], Failure>) -> Void) {
        var found: [KeyState] = []
        var failure: Failure?
        Fanout.run(names.count, bringingValues: true) { place, fanout in
            self.executor.read(names[place], headOnly: false) { result in
                switch result.flatMap(self.keep) {
                case .success(let key): found.append(key)
                case .failure(let error):
                    failure = failure ?? error
                    fanout.stop()
                }
                fanout.end(bytes: found.last?.bytes ?? 0)
            }
        } finish: {
            then(failure.map { .failure($0) } ?? .success(found))
        }
    }

    func isRenewalDue(at now: Instant) -> Bool { now >= self.renewAt && now.since(self.forwardAt) < Self.stuckAfter }

    func renew(at now: Instant) {
        self.renewAt = now.advanced(by: Self.renewInterval)
        for lock in self.locks { self.executor.store.renew(lock.id) }
    }

    // MARK: - Applying

    private func apply(to keys: some Sequence<KeyState>) {
        var transaction = Transaction(
            at: self.executor.store.clusterTime, seed: self.executor.random.next(),
            wantsEvents: self.executor.wantsEvents)
        for key in keys { transaction.add(key) }
        self.transaction = transaction
        self.resume()
    }

    /// Runs the work, or goes on with it after a pause.
    package func resume() {
        for work in self.works {
            switch work.apply(to: &self.transaction) {
            case .done: continue
            case .abandoned: return self.abandon()
            case .paused(let elsewhere):
                assert(self.mode.contains(.exclusive), "work that pauses shares its transaction")
                self.forwardAt = self.executor.store.instant
                return elsewhere(self)
            }
        }
        self.commit()
    }

    /// Ends it without a write.
    package func abandon() {
        assert(self.queue == nil, "work that is abandoned shares its transaction")
        self.end(.abandoned)
    }

    // MARK: - Committing

    /// All writes leave through here.
    private func commit() {
        if self.mode.contains(.readOnly) {
            assert(!self.transaction.hasWrites, "work without locks has changed a key")
            return self.end(nil)
        }
        if self.number == nil { return self.commitOnlyKey() }
        let stages = self.transaction.stages
        if stages.joined().contains(where: { self.transaction.keys[$0].isTooLarge() }) {
            return self.end(.key(.collectionTooLarge))
        }
        // Also those of keys that were only read: all must have been locked at one moment.
        let least = stages.isEmpty ? .zero : Self.renewInterval
        guard self.locks.contains(where: { self.executor.store.leaseLeft(of: $0.id) <= least }) else {
            return self.write(stages[...], hasWritten: false)
        }
        guard self.attempts < Self.attemptsMax else { return self.end(.lockLost) }
        self.unlock()
        for work in self.works { work.restart() }
        self.begin()
    }

    /// The node itself refuses the write of a lock that has run out.
    private func commitOnlyKey() {
        let began = self.executor.store.instant
        let isPut = self.transaction.keys[0].isChanged && self.transaction.keys[0].exists
        self.executor.cache.write(self.transaction.keys[0], self.locks[0].id) { error in
            // A put that is done unlocks its key.
            if isPut, error == nil { self.locks = [] }
            let isSlow = error != nil && self.executor.store.instant.since(began) >= Self.slowFailure
            let refused = isSlow ? self.queue?.waiting.takeAll() ?? [] : []
            self.end(error)
            for (work, _) in refused { work.finish(.notRun) }
        }
    }

    private func write(_ stages: ArraySlice<[Int]>, hasWritten: Bool) {
        guard let stage = stages.first else { return self.end(nil) }
        self.isCommitting = true
        var (errors, hasWritten) = ([ExecutionError](), hasWritten)
        Fanout.run(stage.count) { part, fanout in
            let key = self.transaction.keys[stage[part]]
            self.executor.cache.write(key, key.lock ?? self.executor.nextID()) { error in
                self.forwardAt = self.executor.store.instant
                if let error {
                    errors.append(error)
                    fanout.stop()
                } else {
                    hasWritten = true
                }
                fanout.end()
            }
        } finish: {
            guard errors.isEmpty else { return self.end(.ofWrites(errors, hasWritten: hasWritten)) }
            self.write(stages.dropFirst(), hasWritten: true)
        }
    }

    private func end(_ error: ExecutionError?) {
        if let number = self.number { self.executor.renewing[number] = nil }
        self.unlock()
        if error == nil {
            for (name, expiry) in self.transaction.fieldExpiries { self.executor.noteFieldExpiry(of: name, at: expiry) }
            for place in self.transaction.keys.indices where self.transaction.keys[place].isHollow {
                guard !self.transaction.keys[place].isChanged else { continue }
                self.executor.noteFieldExpiry(of: self.transaction.keys[place].name, at: 0)
            }
            if !self.mode.contains(.readOnly) || !self.transaction.messages.isEmpty {
                self.executor.onCommit(self.transaction)
            }
        }
        // The next execution changes a cached collection in place only if no copy of it is left.
        self.transaction = Transaction(at: self.transaction.time)
        for work in self.works { work.finish(error) }
        if let queue = self.queue { self.executor.advance(queue, self.names) }
    }

    private func unlock() {
        self.reservation.bytes = 0
        for lock in self.locks.takeAll() { self.executor.store.release(lock.id) }
    }
}

extension Array {
    /// Returns all elements and keeps none, so that they have one owner.
    package mutating func takeAll() -> [Element] {
        var all: [Element] = []
        swap(&all, &self)
        return all
    }
}

extension ObjectName {
    /// The same in memory of its own: a slice keeps all that was received with it.
    package var copied: ObjectName {
        (try? ObjectName(bucket: self.bucket, key: ByteBuffer(bytes: self.key.readableBytesView))) ?? self
    }
}
