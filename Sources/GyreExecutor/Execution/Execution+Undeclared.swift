public import GyreBase
import GyreCausality
public import GyreMessages

/// Handles keys that a `Work` uses without having declared them. They are read without locks, and are locked and
/// checked for changes before the commit.
extension Execution {
    /// A read of undeclared keys by paused work that holds locks.
    final class PendingRead {
        fileprivate let names: [ObjectName]
        fileprivate let beganAt: Instant
        fileprivate let giveUp: () -> Void

        fileprivate init(_ names: [ObjectName], beganAt: Instant, giveUp: @escaping () -> Void) {
            self.names = names
            self.beganAt = beganAt
            self.giveUp = giveUp
        }
    }

    /// How long a `PendingRead` of strict keys may make no progress.
    private static let stalledReadTimeout = TimeSpan.milliseconds(500)

    /// Whether the execution locks its keys, so that other work may be waiting for it to end.
    public var holdsLocks: Bool { self.way != .unlocked }

    /// Reads undeclared keys for paused work. After a failure the work must call `abandon`, which may restart the
    /// execution.
    public func read(_ names: [ObjectName], then: @escaping (Result<[KeyState], Failure>) -> Void) {
        func interrupt(_ reason: Interruption) {
            self.interruption = reason
            then(.failure(.conflict))
        }
        if names.first?.bucket == SegmentID.bucket { return self.read(segments: names, then: then) }
        let isFirst = self.undeclared.isEmpty
        self.undeclared += names
        self.lastReadAlone = names.count == 1 ? names[0] : nil
        guard self.names.count + self.undeclared.count <= TransactionLimits.keysMax else { return interrupt(.tooLarge) }
        var reads = QuorumSize.standard
        switch self.way {
        case .unlocked: return self.fetch(names, then: then)
        case .leases:
            let becomesTransaction =
                isFirst && self.names.count <= 1
                && (self.isJoined || self.executor.isTransaction(self.names + names))
            if becomesTransaction { return interrupt(.again) }
        case .atomic:
            // Reading one replica, usually the local one, needs no round trip. That replica may stay stale for a long
            // time, so later attempts read from a quorum.
            if self.extensions <= 2 { reads = .one }
        }
        let read = PendingRead(names, beganAt: self.executor.store.instant) { interrupt(.again) }
        self.pendingRead = read
        self.fetch(names, reads: reads) { result in
            guard self.pendingRead === read else { return }
            self.pendingRead = nil
            if case .failure(let failure) = result, failure.isRetryableConflict { return interrupt(.again) }
            then(result)
        }
    }

    /// Interrupts work whose `PendingRead` has stalled. The work releases its locks and its script process, and runs
    /// again with the keys declared.
    ///
    /// A `PendingRead` never queues for a lock itself. It can stall behind a `SET`, or behind the load of a large
    /// collection, that is waiting for a lock.
    func interruptStalledRead(at now: Instant) {
        guard let read = self.pendingRead, now.since(max(read.beganAt, self.forwardAt)) >= Self.stalledReadTimeout,
            read.names.contains(where: { self.executor.store.usesBallots(in: $0.bucket) })
        else { return }
        self.pendingRead = nil
        read.giveUp()
    }

    /// Whether paused work may assume that an undeclared key is absent, without calling `read`.
    ///
    /// A transaction compares every undeclared key under its lock, even before it is abandoned, so a wrong assumption
    /// only makes the work run again. Only the first attempt may make the assumption.
    public var mayAssumeAbsentKeys: Bool {
        guard case .atomic = self.way else { return false }
        return self.extensions == 0 && self.attempts == 0
    }

    /// Adds the keys that paused work has assumed to be absent to the undeclared keys. Call this before the work
    /// resumes or abandons the execution. After a failure, the work must abandon the execution.
    public func addUndeclared(assumedAbsent keys: [KeyState]) -> Failure? {
        precondition(keys.isEmpty || self.mayAssumeAbsentKeys, "an assumption about a key would not be validated")
        self.undeclared += keys.map(\.name)
        let count = self.names.count + self.undeclared.count
        invariant(self.transaction.keys.count <= count, "work has a key that will not be locked")
        if count > TransactionLimits.keysMax, !keys.isEmpty {
            self.interruption = .tooLarge
            return .conflict
        }
        // An assumed key does not know its bucket's default TTL, so the work must run again and read it.
        if keys.contains(where: { self.executor.store.defaultTTL(in: $0.name.bucket) != nil }) {
            self.interruption = .again
            return .conflict
        }
        for key in keys {
            if case .failure(let failure) = self.keep(key) { return failure }
        }
        return nil
    }

    /// Locks the undeclared keys, and continues if they are still as the work has seen them. Otherwise the work runs
    /// again with these keys declared.
    func validate(then: @escaping () -> Void) {
        guard !self.undeclared.isEmpty else { return then() }
        switch self.way {
        case .unlocked: then()
        case .leases: self.leaseUndeclared(then: then)
        case .atomic(let id): self.extend(id, then: then)
        }
    }

    private func extend(_ id: RequestID, then: @escaping () -> Void) {
        self.executor.store.ask(.extend(id, self.undeclared)) { failure in
            guard failure == nil else { return self.retry() }
            self.fetch(self.undeclared, under: id) { result in
                guard let keys = try? result.get(), keys.allSatisfy(self.isAsSeen) else { return self.retry() }
                for key in keys { self.transaction.noteLock(id, of: key.name) }
                then()
            }
        }
    }

    /// Takes a lease on each undeclared key. It never waits for a lease, because these keys are outside the global lock
    /// order.
    private func leaseUndeclared(then: @escaping () -> Void) {
        let all = self.names + self.undeclared
        guard !self.executor.store.commitsAtomically(all) else { return self.retry() }
        guard all.count <= Executor.leasesMax else { return self.end(.notAtomic) }
        var areValid = true
        Fanout.run(self.undeclared.count, bringingValues: true) { part, fanout in
            let lock = self.executor.nextID()
            var get = GetRequest(name: self.undeclared[part], lock: lock)
            get.waitsForLock = false
            self.executor.cache.read(get) { result in
                self.locks.append((self.names.count + part, lock))
                self.forwardAt = self.executor.store.instant
                // A persistent failure is reported by the next attempt, which declares the key.
                guard let key = try? result.get(), self.isAsSeen(key) else {
                    areValid = false
                    fanout.stop()
                    return fanout.end()
                }
                self.transaction.noteLock(lock, of: key.name)
                fanout.end(bytes: key.bytes)
            }
        } finish: {
            if areValid { then() } else { self.retry() }
        }
    }

    private func isAsSeen(_ key: KeyState) -> Bool {
        guard let seen = self.transaction.key(named: key.name), seen.version == key.version else { return false }
        // Writing the key could revive a hash field that expired, and was reported as expired, before the key was
        // locked.
        return !(seen.isChanged && key.hasExpiringFields && self.executor.store.usesBallots(in: key.name.bucket))
    }
}
