import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages

/// Caches the lengths of the lists and sorted sets for which the clients of this node block.
///
/// Without this cache, a client with many keys would read all of them for each element.
final class QueueLengths {
    private struct Observation {
        /// A lower bound of the number of elements.
        let length: Int
        /// The start time of the read that found this length.
        let lookedAt: Instant
        let expiresAt: Instant
    }

    /// A read that several clients share.
    private struct Read {
        let beganAt: Instant
        var completions: [(Result<Bool, Failure>) -> Void] = []
    }

    /// How long a key counts as empty, or as filled, without another read.
    static let trustSpan = TimeSpan.seconds(1)
    /// The maximum number of cached keys. Filled keys for which a client waits may exceed it.
    private static let keysMax = 65_536

    private unowned let service: RedisService
    private var observations: [ObjectName: Observation] = [:]
    private var reads: [ObjectName: Read] = [:]

    init(_ service: RedisService) { self.service = service }

    /// A lower bound of the key's length when it was last observed, or 0 if it is unknown.
    func length(of name: ObjectName) -> Int { self.observations[name]?.length ?? 0 }

    func isKnownEmpty(_ name: ObjectName) -> Bool { self.observations[name]?.length == 0 }
    func lookedAt(_ name: ObjectName) -> Instant? { self.observations[name]?.lookedAt }

    /// The start time of the key's read in flight, if there is one.
    func readBeganAt(_ name: ObjectName) -> Instant? { self.reads[name]?.beganAt }

    /// Records the length that a read has found. `lookedAt` is the start time of the read, and defaults to now.
    func note(_ name: ObjectName, length: Int, lookedAt: Instant? = nil) {
        let now = self.service.host.instant
        let observation = Observation(
            length: length, lookedAt: lookedAt ?? now, expiresAt: now.advanced(by: Self.trustSpan))
        if let place = self.observations.index(forKey: name) {
            self.observations.values[place] = observation
        } else if self.observations.count < Self.keysMax || length > 0 && self.service.blocked.isAwaited(name) {
            self.observations[name.copied] = observation
        }
    }

    /// Records a push to an empty key, if a client waits for the key or its length is cached or being read.
    func noteFilled(_ name: ObjectName) {
        guard self.service.blocked.isAwaited(name) || self.observations[name] != nil || self.reads[name] != nil else {
            return
        }
        self.note(name, length: max(1, self.length(of: name)))
    }

    func forget(_ name: ObjectName) { self.observations[name] = nil }

    /// Forgets the keys that were last found empty by a read that began before `instant`. Returns whether there were
    /// any.
    func forgetEmpty(_ names: [ObjectName], lookedAtBefore instant: Instant) -> Bool {
        let stale = names.filter { self.observations[$0].map { $0.length == 0 && $0.lookedAt < instant } ?? false }
        for name in stale { self.forget(name) }
        return !stale.isEmpty
    }

    /// Finds the first of these keys that may have an element. The keys before it whose length is unknown are read
    /// concurrently.
    func findFilled(_ names: ArraySlice<ObjectName>, then: @escaping (Result<Int?, Failure>) -> Void) {
        let now = self.service.host.instant
        var unknown: [Int] = []
        var first: Int?
        var failure: Failure?
        for place in names.indices where first == nil {
            guard let observation = self.observations[names[place]], now < observation.expiresAt,
                observation.length > 0 || self.service.blocked.hearsOfEveryFill(of: names[place], at: now)
            else {
                unknown.append(place)
                continue
            }
            if observation.length > 0 { first = place }
        }
        Fanout.run(unknown.count) { part, fanout in
            self.read(names[unknown[part]]) { result in
                switch result {
                case .success(let isFilled): if isFilled { first = min(first ?? .max, unknown[part]) }
                case .failure(let error): failure = error
                }
                if result != .success(false) { fanout.stop() }
                fanout.end()
            }
        } finish: {
            then(failure.map { .failure($0) } ?? .success(first))
        }
    }

    private func read(_ name: ObjectName, then: @escaping (Result<Bool, Failure>) -> Void) {
        let lookedAt = self.service.host.instant
        self.reads[name, default: Read(beganAt: lookedAt)].completions.append(then)
        guard self.reads[name]?.completions.count == 1 else { return }
        self.forget(name)
        self.service.executor.read(name, headOnly: true) { result in
            // An observation that was recorded during the read is newer than its result.
            if self.observations[name] == nil, case .success(let key) = result {
                self.note(name, length: key.exists ? 1 : 0, lookedAt: lookedAt)
            }
            let isFilled = result.map { $0.exists || self.length(of: name) > 0 }
            for completion in self.reads.removeValue(forKey: name)?.completions ?? [] { completion(isFilled) }
        }
    }

    /// Forgets the expired observations, except those of filled keys for which a client waits.
    func sweep(at now: Instant) {
        self.observations = self.observations.filter {
            now < $0.value.expiresAt || $0.value.length > 0 && self.service.blocked.isAwaited($0.key)
        }
    }
}
