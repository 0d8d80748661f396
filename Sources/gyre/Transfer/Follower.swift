import GyreImportExport
import GyreRedis
import Synchronization

/// Copies the changes of a Redis server in rounds until a signal arrives, and then copies and compares all keys once
/// more. Not thread-safe.
///
/// A round reads the server's status, and then copies every key that had changed by that moment. A round proves that
/// the cluster is in sync if the status was current, the round found nothing to write, and no key is outstanding.
/// Without a replication stream, each round scans all keys.
final class Follower {
    /// The longest time that a round may take for its result to count as current.
    private static let freshTime = Duration.seconds(1)
    /// How often the `OutstandingKeys` are retried even if they have not changed.
    private static let retryInterval = Duration.seconds(5)
    private static let warningsMax = 1_000

    private let server: SourceServer
    private let replica: Replica?
    private let copier: KeyCopier
    private let meter: WorkMeter
    private let display: FollowDisplay
    /// The server's status at the start of the last round.
    private var status: SourceStatus
    private var retriedAt = ContinuousClock.now
    private var warned = Set<String>()
    /// How many keys were written or deleted in all rounds.
    private(set) var copiedCount = 0

    /// `copiedUpTo` is the time at which the initial copy began.
    init(
        _ server: SourceServer, replica: Replica?, copier: KeyCopier, meter: WorkMeter,
        copiedUpTo: ContinuousClock.Instant
    ) async throws {
        self.status = try await server.status()
        self.server = server
        self.replica = replica
        self.copier = copier
        self.meter = meter
        self.display = FollowDisplay(meter, copiedUpTo: copiedUpTo)
    }

    /// Runs rounds until a signal arrives. After the signal, an outage of the server may last at most `timeout`.
    func follow(timeout: Duration, doubts: () -> [String]) async throws {
        let stop = StopRequest()
        let signals = await StopSignals { _ in stop.isMade.store(true, ordering: .relaxed) }
        let display = self.display
        let refresher = Task { await display.keepFresh() }
        let onWait = self.server.onWait
        self.server.onWait = { display.show(.blocked("waiting: \($0)")) }
        // This closure also keeps `signals` alive, so that a second signal can still abort the final comparison.
        self.server.timeout = { withExtendedLifetime(signals) { stop.isMade.load(ordering: .relaxed) ? timeout : nil } }
        defer {
            refresher.cancel()
            self.server.onWait = onWait
        }
        self.meter.warn(
            "following changes; to switch over, stop all writes to the source, wait for 'in sync', then press Ctrl-C")
        if self.status.isReplica {
            self.meter.warn(
                "\(self.server.address) is a replica, so 'in sync' can be confirmed only when its primary "
                    + "pings it (every 10 s by default)"
            )
        }
        while !stop.isMade.load(ordering: .relaxed) {
            try await self.round()
            self.warnOnce(doubts())
            // The pause coalesces changes to the same key, and gives the server time for its clients.
            try await Task.sleep(for: .milliseconds(self.replica == nil ? 1_000 : 100))
        }
    }

    /// Copies the last changes with `pass`, which goes through all keys. Returns the tally of the final pass.
    func finish(pass: (_ writes: Bool) async throws -> ImportTally) async throws -> ImportTally {
        let before = try await self.server.currentStatus()
        _ = try await self.replica?.take(upTo: before.offset)
        let tally = try await pass(true)
        let after = try await self.server.status()
        var hasChanged = after.hasChanged(since: before) ?? true
        if let round = try await self.replica?.take(upTo: after.offset) {
            hasChanged = round.offset < after.offset || round.keys != []
        }
        // Only another pass can detect a key that was written after this pass had read it.
        return hasChanged || tally[.written, .deleted] > 0 ? try await pass(false) : tally
    }

    private func round() async throws {
        let previous = self.status
        let status = try await self.server.status()
        let began = ContinuousClock.now
        self.status = status
        // Check that the replica is connected, because a server without replicas may stop advancing its offset.
        let isAttached = self.replica?.isAttached ?? true
        let changes = try await self.replica?.take(upTo: status.offset)
        let tally = try await self.copy(changes?.keys)
        self.warnOnce(tally.lines([.different, .conflict, .unsupported, .failed]))
        self.copiedCount += tally[.written, .deleted]

        let outstanding = self.copier.outstanding
        if let changes, !outstanding.withholdsAcknowledgement { self.replica?.acknowledge(changes) }
        let hasAllChanges = changes.map { isAttached && $0.offset >= status.offset } ?? true
        let isProof = hasAllChanges && outstanding.isEmpty && status.isCurrent(after: previous)
        self.display.advance(copiedUpTo: isProof ? began : nil, copiedCount: self.copiedCount)
        if let summary = outstanding.summary {
            self.display.show(.blocked(summary))
        } else if !hasAllChanges || tally[.written, .deleted] > 0 {
            self.display.show(.behind)
        } else if isProof, try await self.isStillTrue(status, since: began) {
            self.display.show(.inSync)
        } else {
            self.display.show(.unconfirmed)
        }
    }

    /// Whether the server can be assumed not to have changed since `status`, which was read at the start of a round.
    private func isStillTrue(_ status: SourceStatus, since began: ContinuousClock.Instant) async throws -> Bool {
        if self.replica == nil, let hasChanged = try await self.server.status().hasChanged(since: status) {
            if !hasChanged { return true }
            // The server counts writes to all databases together, so a change is conclusive only if all are imported.
            if self.server.address.database == nil { return false }
        }
        return .now - began < Self.freshTime
    }

    /// Copies these keys, or all if `changed` is nil.
    private func copy(_ changed: [SourceKey]?) async throws -> ImportTally {
        let progress: (ImportTally) -> Void = { [display = self.display] tally in
            if tally[.written, .deleted] > 0 { display.show(.behind) }
        }
        guard var keys = changed else {
            return try await self.copier.pass(over: self.server, writes: true, progress: progress)
        }
        if .now - self.retriedAt >= Self.retryInterval {
            keys += self.copier.outstanding.retryable(limit: BatchLimit.keys)
            self.retriedAt = .now
        }
        return try await self.copier.pass(writes: true, progress: progress) { try await self.server.read(keys, $0) }
    }

    private func warnOnce(_ lines: [String]) {
        for line in lines where self.warned.count < Self.warningsMax && self.warned.insert(line).inserted {
            self.meter.warn(line)
        }
    }
}

private final class StopRequest: Sendable {
    let isMade = Atomic(false)
}
