public import GyreBase
import GyreCausality
public import GyreMessages

/// The moment at which reads of several keys without locks began.
public struct ReadStart {
    fileprivate let instant: Instant
    fileprivate let collectionRounds: UInt64
}

/// Checks that reads of several keys without locks form a consistent snapshot (docs/internals/transactions.md).
extension Executor {
    /// Returns the starting point to pass to `confirm`. Call this before the first of the reads.
    public func beginReads() -> ReadStart {
        ReadStart(instant: self.store.instant, collectionRounds: self.collectionRounds)
    }

    /// Notes that a garbage collection round is about to remove tombstones. Every member is notified before any
    /// tombstone is removed.
    public func onCollecting() { self.collectionRounds += 1 }

    /// Checks whether the reads form a consistent snapshot. If not, the keys must be read again under locks.
    ///
    /// - Parameters:
    ///   - names: The keys, without duplicates. All their reads must have finished.
    ///   - seen: The versions that were read. Only those of strict keys are needed.
    ///   - lastReadAlone: A key whose read began after all other reads had ended. It is not read again, because the
    ///     other keys are read both before and after it.
    public func confirm(
        _ names: [ObjectName], seen: [ObjectName: KeyVersion], since start: ReadStart, lastReadAlone: ObjectName? = nil,
        then: @escaping (Bool) -> Void
    ) {
        guard names.count > 1, self.isTransaction(names) else { return then(true) }
        var strict: [ObjectName] = []
        var others: [ObjectName] = []
        for name in names {
            if !self.store.usesBallots(in: name.bucket) {
                others.append(name)
            } else if name != lastReadAlone {
                strict.append(name)
            }
        }
        self.compareVersions(of: strict, with: seen, since: start) { areUnchanged in
            guard areUnchanged, !others.isEmpty else { return then(areUnchanged) }
            self.store.ask(.confirm(others, since: start.instant)) { then($0 == nil) }
        }
    }

    /// Reads the strict keys again and compares their versions. These reads are linearizable, so if no version has
    /// changed, all keys had these versions at one time between the two rounds of reads.
    private func compareVersions(
        of names: [ObjectName], with seen: [ObjectName: KeyVersion], since start: ReadStart,
        then: @escaping (Bool) -> Void
    ) {
        var areUnchanged = true
        var hasMissingRecord = false
        Fanout.run(names.count, on: self.store) { place, fanout in
            self.cache.readBareHead(GetRequest(name: names[place], headOnly: true)) { result in
                if case .success(let key) = result, key.version == seen[key.name] {
                    if key.context.isEmpty { hasMissingRecord = true }
                } else {
                    areUnchanged = false
                    fanout.stop()
                }
                fanout.end()
            }
        } finish: {
            // A key that was set and deleted between the reads leaves no trace once its tombstone has been collected.
            let mayHaveLostTrace = hasMissingRecord && self.collectionRounds != start.collectionRounds
            then(areUnchanged && !mayHaveLostTrace)
        }
    }
}
