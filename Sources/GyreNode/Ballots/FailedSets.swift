import GyreBase
import GyreCausality
import GyreMessages

/// The keys for which a plain `SET` that this node received has ended with an unknown outcome.
///
/// No owner has made a promise to such a `SET`, so this node treats its ballot as an open promise.
struct FailedSets {
    /// Once this many keys are recorded, all further `SET`s lock their key, so that no more keys are added.
    private static let countMax = 16_384
    /// Above this many keys, the node closes their promises in the background, one batch per interval.
    private static let idleCountMax = 1_024
    private static let batchCount = 64
    private static let batchInterval = TimeSpan.seconds(1)

    private var ballots: [ObjectName: WriteBallot] = [:]
    /// The keys that remain in the current pass, so that unavailable keys do not hold up the others.
    private var pass: [ObjectName] = []
    private var nextBatchAt = Instant.start

    var isFull: Bool { self.ballots.count >= Self.countMax }

    /// An upper bound on the ballot of the key's last failed `SET`; zero if there is none.
    subscript(name: ObjectName) -> WriteBallot { self.ballots.isEmpty ? .zero : self.ballots[name] ?? .zero }

    mutating func insert(_ name: ObjectName, ballot: WriteBallot) { self.ballots[name.copied] = ballot }

    mutating func remove(_ name: ObjectName) { self.ballots[name] = nil }

    /// Removes a key if `chosen`, a ballot that a majority has accepted, is at least the ballot of its failed `SET`.
    mutating func remove(_ name: ObjectName, upTo chosen: WriteBallot) {
        if !self.ballots.isEmpty, self[name] <= chosen { self.remove(name) }
    }

    /// Returns the next batch of keys whose promises should be closed, if one is due.
    mutating func takeBatch(at now: Instant) -> [ObjectName] {
        guard self.ballots.count > Self.idleCountMax || !self.pass.isEmpty, now >= self.nextBatchAt else { return [] }
        self.nextBatchAt = now.advanced(by: Self.batchInterval)
        if self.pass.isEmpty { self.pass = self.ballots.keys.sorted() }
        let batch = Array(self.pass.suffix(Self.batchCount))
        self.pass.removeLast(batch.count)
        return batch
    }
}

extension Node {
    /// Records that a client's `SET` has failed on the short path (`PlainSets.swift`), and may still take effect.
    mutating func noteFailedSet(of name: ObjectName) {
        let ballot = self.ballots.counter.issue(at: self.now)
        self.ballots.failedSets.insert(name, ballot: ballot)
    }

    /// If too many failed `SET`s have accumulated, locks a batch of their keys to settle whether each took effect.
    mutating func closeFailedSets() {
        for name in self.ballots.failedSets.takeBatch(at: self.now.instant) {
            if self.usesBallots(in: name.bucket) {
                self.beginBackgroundLock(.closePromises, self.nextLocalRequest(), name, .nobody, timeout: Self.waitMost)
            } else {
                self.ballots.failedSets.remove(name)
            }
        }
    }
}
