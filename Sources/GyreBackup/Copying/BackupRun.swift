import GyreAdmin
import GyreBase
package import GyreClient
import GyreMembership
import GyreReports
import Synchronization

/// One run of `gyre backup`. It reports its start and result to the nodes. It also holds the destination's lease, a
/// time-limited lock that the nodes grant to one backup at a time.
///
/// See docs/internals/backups.md#monitoring.
package final class BackupRun: Sendable {
    private static let renewalSeconds = 2
    /// When `confirmLease` returns, the lease has at least this much time left.
    private static let leaseMargin = Duration.seconds(7)
    /// The maximum wait for the lease. It is long enough for the lease of a killed backup to expire.
    private static let admissionWaitMax = Duration.milliseconds(BackupNotice.leaseMilliseconds) + .seconds(5)
    private static let majorityWaitMax = Duration.seconds(5)
    /// How long to wait for an interrupted backup to close its consistent cut.
    private static let cleanupWaitMax = Duration.seconds(1)
    /// The maximum number of attempts to report a result while no node accepts it.
    private static let reportsMax = 3

    let audience: BackupAudience
    private let id = UInt64.random(in: 0...UInt64.max)
    private let start = ContinuousClock.now
    private let path: String
    private let name: String
    private let endpoint: String?
    private let needsLease: Bool
    private let meter: any BackupMeter
    private let term = Mutex<LeaseTerm?>(nil)
    private let isStored = Atomic<Bool>(false)

    private init(_ audience: BackupAudience, location: BackupLocation, _ meter: any BackupMeter) {
        self.audience = audience
        self.path = location.canonicalName
        self.name = BackupNotice.name(of: location.canonicalName)
        self.endpoint = location.endpoint
        self.needsLease = location.isS3
        self.meter = meter
    }

    /// Runs `body`, which makes the backup and removes old ones, and records its start and result on the nodes.
    /// - Parameters:
    ///   - client: a client of the cluster.
    ///   - location: the destination. For S3, the nodes keep other backups to it out.
    ///   - maxAge: the age at which the last backup becomes overdue. Nil leaves the present limit in effect.
    ///   - meter: receives warnings.
    ///   - body: all work that can fail.
    static func perform(
        _ client: GyreClient, location: BackupLocation, maxAge: Duration?, _ meter: any BackupMeter,
        _ body: @escaping @Sendable (BackupRun) async throws -> BackupReceipt
    ) async throws -> BackupReceipt {
        let status = try await client.gatherStatus(timeout: .seconds(2), acceptsMissingFigures: true)
        let run = BackupRun(BackupAudience(client, status), location: location, meter)
        let maxAgeMilliseconds = maxAge.map { max(1, Self.milliseconds(in: $0)) }
        let receipt: BackupReceipt
        do {
            if run.needsLease { try await run.acquireLease(maxAgeMilliseconds: maxAgeMilliseconds) }
            await run.reportStart(maxAgeMilliseconds: maxAgeMilliseconds)
            receipt = try await run.supervise(body)
        } catch let busy as Busy {
            // Report no failure to the nodes, because the backup that holds the lease reports its own result.
            throw busy.error
        } catch let failure as CleanupFailure {
            await Task { await run.reportResult(of: failure.receipt, cleanupFailure: failure) }.value
            throw failure
        } catch {
            let cause: any Error = Task.isCancelled ? BackupError("the backup was interrupted") : error
            // The results are sent from new tasks, because a canceled task sends nothing.
            await Task { await run.reportFailure(cause, maxAgeMilliseconds: maxAgeMilliseconds) }.value
            throw error
        }
        await Task { await run.reportResult(of: receipt, cleanupFailure: nil) }.value
        return receipt
    }

    /// Makes all nodes forget a destination's backup results and its `--max-age` setting.
    package static func forget(_ client: GyreClient, location: BackupLocation) async throws {
        let status = try await client.gatherStatus(timeout: .seconds(2), acceptsMissingFigures: true)
        let audience = BackupAudience(client, status)
        let name = BackupNotice.name(of: location.canonicalName)
        let known = try ClusterAnswers(await audience.ask(BackupsQuestion()))
        let all = BackupSummary(known.answers.map(\.answer)).records.filter { $0.location == name }
        var chosen = all.filter { $0.endpoint == nil || $0.endpoint == location.endpoint }
        if chosen.isEmpty, all.count == 1, !location.hasExplicitEndpoint { chosen = all }
        guard !all.isEmpty else {
            throw GyreError(
                .badRequest, "no backup to \(name) is recorded",
                try: "run 'gyre status --json', which lists the destinations under \"backups\"")
        }
        guard !chosen.isEmpty else {
            throw GyreError(
                .badRequest, "backups to \(name) are recorded only for \(someOf(all.compactMap(\.endpoint)))",
                try: "set AWS_ENDPOINT_URL to the endpoint that is no longer used")
        }
        for record in chosen {
            // It is enough that one node accepts this, because the nodes exchange their backup status.
            _ = try ClusterAnswers(await audience.ask(BackupNotice(.forget, destination: record.destination, run: 0)))
        }
    }

    /// Returns only if no other backup can be admitted to the destination for the next seven seconds.
    package func confirmLease() async throws {
        try Task.checkCancellation()
        guard self.needsLease else { return }
        while true {
            if self.leaseRemaining >= Self.leaseMargin { return }
            if self.hasLostLease { throw self.lostLease }
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    private var elapsed: Duration { ContinuousClock.now - self.start }

    private static func milliseconds(in duration: Duration) -> UInt64 {
        UInt64(exactly: (duration / .milliseconds(1)).rounded()) ?? 0
    }

    private func notice(_ event: BackupNotice.Event) -> BackupNotice {
        var notice = BackupNotice(event, destination: self.name, run: self.id)
        notice.endpoint = self.endpoint
        return notice
    }

    // MARK: - The lease

    /// Another backup holds the lease.
    private struct Busy: Error {
        let error: BackupError
    }

    private var leaseRemaining: Duration { self.term.withLock { $0?.remaining(at: self.elapsed) } ?? .zero }

    private var hasLostLease: Bool { self.needsLease && self.leaseRemaining <= .zero }

    private var lostLease: BackupError {
        BackupError(
            "the lease on \(self.name) has expired because a majority of the nodes did not renew it, so another "
                + "backup may be running; check 'gyre status' and run the backup again")
    }

    /// Runs `body` while calling `renew` periodically. If the lease is lost, the backup cannot complete, so `body` is
    /// canceled.
    private func supervise(_ body: @escaping @Sendable (BackupRun) async throws -> BackupReceipt) async throws
        -> BackupReceipt
    {
        let work = Task { try await body(self) }
        let beat: @Sendable () async -> Void = {
            await self.renew()
            if self.cannotComplete { work.cancel() }
        }
        do {
            return try await Heartbeat.run(everySeconds: Self.renewalSeconds, beat: beat) {
                try await Self.value(of: work)
            }
        } catch {
            if work.isCancelled, self.cannotComplete { throw self.lostLease }
            throw error
        }
    }

    /// Waits for `work`. If this task is canceled, it cancels `work` and waits only briefly, because an upload can hang.
    private static func value(of work: Task<BackupReceipt, any Error>) async throws -> BackupReceipt {
        await Self.waitUnlessCancelled(for: work)
        guard Task.isCancelled else { return try await work.value }
        work.cancel()
        let wait = Task { await Self.waitUnlessCancelled(for: work) }
        Task {
            // Nothing cancels this task, so the sleep cannot fail.
            try? await Task.sleep(for: Self.cleanupWaitMax)
            wait.cancel()
        }
        await wait.value
        throw CancellationError()
    }

    private static func waitUnlessCancelled(for work: Task<BackupReceipt, any Error>) async {
        let ended = AsyncStream.makeStream(of: Void.self)
        Task { [continuation = ended.continuation] in
            _ = await work.result
            continuation.finish()
        }
        for await _ in ended.stream {}
    }

    private var cannotComplete: Bool { self.hasLostLease && !self.isStored.load(ordering: .relaxed) }

    private func acquireLease(maxAgeMilliseconds: UInt64?) async throws {
        var request = self.notice(.reserve)
        // Send the maximum age with the lease request, so that it takes effect even if a hung backup keeps this one
        // from starting.
        request.maxAgeMilliseconds = maxAgeMilliseconds
        var hasSaidWaiting = false
        while true {
            let requested = self.elapsed
            let answers = await self.audience.ask(request)
            let votes = self.audience.votes(in: answers)
            if votes.admitsNewRun { return self.term.withLock { $0 = LeaseTerm(requested: requested) } }
            let failures = answers.compactMap(\.failure)
            if let denial = failures.first(where: \.isDenied) { throw denial }
            _ = await self.audience.ask(self.notice(.withdraw))
            if votes.refusals.isEmpty, requested > Self.majorityWaitMax {
                throw GyreError(
                    .unavailable,
                    "a backup to \(self.name) needs a lease from more than half of the nodes, but only "
                        + "\(votes.grants) of \(votes.voters) granted it: \(failures.first?.message ?? "no response")",
                    try: "run 'gyre status' to see which nodes are down")
            }
            if votes.showsLiveHolder(afterWaiting: requested) || requested > Self.admissionWaitMax {
                throw Busy(
                    error: BackupError("another backup to \(self.name) is running; try again when it has finished"))
            }
            if !votes.refusals.isEmpty, !hasSaidWaiting {
                hasSaidWaiting = true
                self.meter.say(
                    "another backup holds the lease on \(self.name); if it was interrupted, the lease expires within "
                        + "\(BackupNotice.leaseMilliseconds / 1_000) seconds")
            }
            // The random delay keeps two runs that split the votes from colliding again.
            try await Task.sleep(for: .milliseconds(Int.random(in: 200...600)))
        }
    }

    private func renew() async {
        await self.audience.refresh()
        _ = await self.reportRunning(self.notice(.running))
    }

    private func reportRunning(_ notice: BackupNotice) async -> [MemberAnswer<BackupNotice.Answer>] {
        let requested = self.elapsed
        var notice = notice
        // An expired lease is not renewed: this run cannot use it, and it would block the next run.
        notice.renewsLease = self.term.withLock { ($0?.remaining(at: requested) ?? .zero) > .zero }
        let answers = await self.audience.ask(notice)
        if notice.renewsLease, self.audience.votes(in: answers).isGranted {
            self.term.withLock { $0?.renew(requested: requested, granted: self.elapsed) }
        }
        return answers
    }

    // MARK: - Reports

    private func reportStart(maxAgeMilliseconds: UInt64?) async {
        var notice = self.notice(.running)
        notice.maxAgeMilliseconds = maxAgeMilliseconds
        let answers = await self.reportRunning(notice)
        guard maxAgeMilliseconds != nil else { return }
        if let failure = Self.failure(ofAll: answers) {
            self.meter.warn("no node has confirmed --max-age: \(failure.message)")
        } else if answers.contains(where: { (try? $0.result.get())?.isLimitRefused == true }) {
            self.meter.warn(
                "--max-age has no effect: \(BackupLedger.limitsMax) other destinations already have a maximum age; "
                    + "clear one with 'gyre backup DESTINATION --forget'")
        }
    }

    /// Returns once a majority of the nodes has `serial` on disk.
    func store(_ serial: BackupSerial) async throws {
        var notice = self.notice(.running)
        notice.serial = serial
        _ = try await self.audience.askMajority(notice)
    }

    /// Tells the nodes that the backup is stored, so that `gyre jobs` shows it even if removing older backups then
    /// fails.
    func reportStored(_ receipt: BackupReceipt) async {
        self.isStored.store(true, ordering: .relaxed)
        let ended = BackupEnded(
            path: self.path, keys: receipt.keys, bytes: receipt.bytes,
            milliseconds: receipt.endedMilliseconds - min(receipt.endedMilliseconds, receipt.beganMilliseconds))
        guard let error = Self.failure(ofAll: await self.audience.ask(ended)) else { return }
        self.meter.warn("the backup is complete, but could not be recorded for 'gyre jobs': \(error.message)")
    }

    /// Reports a stored backup. Only a consistent one counts as a success, and other failures are reported after it.
    private func reportResult(of receipt: BackupReceipt, cleanupFailure: CleanupFailure?) async {
        if receipt.isConsistent { await self.deliver(self.notice(.succeeded)) }
        guard let problem = cleanupFailure?.description ?? receipt.shortcoming else { return }
        var notice = self.notice(.failed)
        notice.elapsedMilliseconds = Self.milliseconds(in: self.elapsed)
        if cleanupFailure != nil { notice.defect = .cleanup }
        if !receipt.isConsistent { notice.defect = .inconsistent }
        notice.reason = self.reason(problem)
        await self.deliver(notice)
    }

    private func deliver(_ notice: BackupNotice) async {
        var failure: GyreError?
        for _ in 0..<Self.reportsMax {
            failure = Self.failure(ofAll: await self.audience.ask(notice))
            guard failure?.isTemporary == true else { break }
        }
        guard let failure else { return }
        self.meter.warn("the backup is complete, but no node has recorded its result: \(failure.message)")
    }

    /// An error may quote a part of `path` that `name` omits, so its text is sent only if the two are equal.
    private func reason(_ text: String) -> String? {
        self.name == self.path ? BackupNotice.printable(text, bytesMax: BackupNotice.reasonBytesMax) : nil
    }

    private func reportFailure(_ error: any Error, maxAgeMilliseconds: UInt64?) async {
        var notice = self.notice(.failed)
        notice.maxAgeMilliseconds = maxAgeMilliseconds
        notice.elapsedMilliseconds = Self.milliseconds(in: self.elapsed)
        notice.reason = self.reason("\(error)")
        // If this notice is lost, the run counts as interrupted, which is also a failure.
        _ = await self.audience.ask(notice)
    }

    private static func failure<Answer>(ofAll answers: [MemberAnswer<Answer>]) -> GyreError? {
        answers.allSatisfy { $0.failure != nil } ? answers.first?.failure : nil
    }
}
