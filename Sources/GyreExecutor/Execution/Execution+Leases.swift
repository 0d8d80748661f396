import GyreBase
import GyreMessages

/// Renews locks, and writes keys that are locked individually with leases.
extension Execution {
    func isRenewalDue(at now: Instant) -> Bool { now >= self.renewAt }

    func renew(at now: Instant) {
        self.renewAt = now.advanced(by: Self.renewInterval)
        if now.since(self.forwardAt) < Self.stuckAfter {
            for lock in self.locks { self.executor.store.renew(lock.id) }
        } else if case .atomic(let id) = self.way {
            self.executor.store.release(id)
        }
        self.interruptStalledRead(at: now)
    }

    /// Runs a task of paused work on another thread, and renews the locks until the work resumes.
    public func resume<Value: Sendable>(
        afterBackgroundTask task: @escaping @Sendable () -> Value, keep: @escaping (Value) -> Void
    ) {
        self.keepLocksWhilePaused()
        // The task cannot report progress, so renew its locks for three times `stuckAfter`.
        self.forwardAt = self.executor.store.instant.advanced(by: Self.stuckAfter * 2)
        self.executor.store.doAside(task) { value in
            self.forwardAt = self.executor.store.instant
            keep(value)
            self.resume()
        }
    }

    /// Writes the key of a single-key execution. The node itself refuses the write if the lease has expired.
    func commitOnlyKey() {
        let began = self.executor.store.instant
        let key = self.transaction.keys[0]
        let isPut = key.isChanged && key.exists
        if key.bytes > CollectionCache.quickBytes || key.hasManyChanges { self.keepLocksWhilePaused() }
        let id = self.locks.first?.id ?? self.executor.nextID()
        self.executor.cache.write(key, id, through: self.sender) { error in
            // A successful put releases the lock of its key.
            if isPut, error == nil { self.locks = [] }
            let isSlow = error != nil && self.executor.store.instant.since(began) >= Self.slowFailure
            let refused = isSlow ? self.queue?.waiting.takeAll() ?? [] : []
            if isSlow { self.queue?.repeatedCount = 0 }
            self.end(error)
            for job in refused { job.work.finish(.notRun) }
        }
    }

    func commitInStages() {
        let stages = self.transaction.stages
        if let place = stages.joined().first(where: { self.transaction.keys[$0].isTooLarge() }) {
            return self.end(.key(self.transaction.keys[place].sizeError))
        }
        // Check the leases of keys that were only read too, because all keys must have been locked at the same time.
        let least = stages.isEmpty ? .zero : Self.renewInterval
        guard self.locks.allSatisfy({ self.executor.store.leaseLeft(of: $0.id) > least }) else { return self.retry() }
        self.write(stages[...], hasWritten: false)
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
}
