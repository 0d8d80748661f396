import GyreBackupCut
import GyreBase
import GyreClient
import GyreMembership
import GyreMessages
import Synchronization

/// Reads a backup's data from one consistent cut (docs/internals/backups.md). Each node serves a *view*, which is a
/// snapshot of its store at the cut.
final class CutSource: BackupSource {
    /// How long a node may take for an answer before it counts as down.
    private static let requestTimeout = Duration.seconds(30)
    /// For how long a request is repeated after errors that may be transient.
    private static let repeatPeriod = Duration.seconds(10)
    /// The timeout of one attempt to take a cut. An attempt takes at most 5 s on its coordinator.
    private static let attemptTimeout = Duration.seconds(8)
    /// The timeout of the requests that do not need the disk.
    private static let shortTimeout = Duration.seconds(2)
    /// The interval between keep-alive requests. Nodes close a view after 60 idle seconds.
    private static let keepAliveSeconds = 10
    private static let coordinatorFailuresMax = 6

    let partitionCount: Int
    /// The cluster's time at the cut.
    let takenMilliseconds: UInt64
    /// The longest time for which any node paused writes in any attempt.
    let pauseMicroseconds: UInt64
    let attempts: Int

    private let client: GyreClient
    private let report: CutReport
    private let members: [MemberRecord]
    private let ledger: Mutex<CutLedger>

    private init(_ client: GyreClient, _ ledger: CutLedger, _ retries: CutRetries, members: [MemberRecord]) {
        self.partitionCount = ledger.report.owners.count
        self.takenMilliseconds = ledger.report.takenMilliseconds
        self.pauseMicroseconds = retries.pauseMicroseconds
        self.attempts = retries.attempts
        self.client = client
        self.report = ledger.report
        self.members = members
        self.ledger = Mutex(ledger)
    }

    /// The members without a usable view: those that were down, rebuilding or late, or have failed since the cut.
    var absent: [NodeID] { self.ledger.withLock { $0.absent } }

    /// The reason why the backup may not be consistent, or nil if it is consistent. The value is final only when
    /// everything has been read.
    var caveat: String? { self.ledger.withLock { $0 }.caveat(naming: self.name(of:)) }

    // MARK: - Taking the cut

    /// Takes a cut and resolves the transactions that are open in it. The caller must call `close()`.
    static func take(_ client: GyreClient, _ meter: any BackupMeter) async throws -> CutSource {
        let source = try await self.open(client, meter)
        do {
            try await source.survey()
        } catch {
            await source.close()
            throw error
        }
        return source
    }

    private static func open(_ client: GyreClient, _ meter: any BackupMeter) async throws -> CutSource {
        let began = ContinuousClock.now
        var retries = CutRetries()
        var turn = 0
        var failures = 0
        var lastOutcome = CutReport.Outcome.taken
        while true {
            // Gathering the status also opens the connections, and finds the members that have joined during a ring
            // change.
            let status = try await client.gatherStatus(timeout: Self.shortTimeout, acceptsMissingFigures: true)
            let members = status.members
            let coordinator = status.reports[turn % status.reports.count].me
            turn += 1
            let response: CutResponse
            do throws(GyreError) {
                response = try await client.cut(retries.request, at: coordinator, timeout: Self.attemptTimeout)
            } catch {
                failures += 1
                guard error.code != .badRequest, !error.isCancelled, failures < Self.coordinatorFailuresMax else {
                    throw error
                }
                continue
            }
            guard case .report(let report) = response else { throw Self.invalidReport }
            let elapsed = TimeSpan.seconds((ContinuousClock.now - began).components.seconds)
            let memberCount = members.count { $0.state != .removed }
            let responsive = status.reports.map(\.me)
            switch retries.judge(report, memberCount: memberCount, responsive: responsive, elapsed: elapsed) {
            case .accept:
                guard var ledger = CutLedger(report) else { throw Self.invalidReport }
                // Merkle trees omit the records that are known to be corrupt, so the backup would never ask for them.
                for report in status.reports where report.damage.corruptKeys > 0 {
                    ledger.noteDamage(at: report.me)
                }
                return CutSource(client, ledger, retries, members: members)
            case .giveUp(let reason): throw BackupError(reason)
            case .retry: break
            }
            if report.outcome != lastOutcome, let text = Self.waitingText(for: report.outcome) { meter.say(text) }
            lastOutcome = report.outcome
            // The delay lets the paused writes finish. It is random, so that two backups do not collide again.
            try await Task.sleep(for: .milliseconds(Int.random(in: 100...400)))
        }
    }

    private static var invalidReport: BackupError { BackupError("a node sent an invalid description of a cut") }

    private static func waitingText(for outcome: CutReport.Outcome) -> String? {
        switch outcome {
        case .taken, .late: nil
        case .busy: "waiting for another backup"
        case .ringChanging: "waiting for the ring change to finish"
        }
    }

    private func survey() async throws {
        let keeper = Task { await self.keepAlive() }
        defer { keeper.cancel() }
        var surveys: [ViewSurvey] = []
        try await sideBySide(self.report.views.map(\.node)) { node in
            try await self.survey(of: node)
        } done: {
            surveys.append($0)
        }
        let finished = surveys
        self.ledger.withLock { $0.resolve(finished) }
    }

    /// Asks the view of `node` all questions of a `ViewSurvey`. The result is incomplete if the view has failed.
    private func survey(of node: NodeID) async throws -> ViewSurvey {
        var survey = ViewSurvey(of: node)
        while let question = survey.question {
            guard let response = try await self.askUnlessFailed(question, at: node), survey.take(response) else {
                break
            }
        }
        return survey
    }

    // MARK: - Reading

    func owners(of partition: Int) -> [NodeID] { self.report.owners[partition] }

    func ask(_ question: ExchangeQuestion, about partition: Int, at owner: NodeID) async throws(GyreError)
        -> ExchangeAnswer
    {
        let response = try await self.askView(.compare(partition: UInt32(clamping: partition), question), at: owner)
        guard case .compared(let answer, _) = response else {
            self.ledger.withLock { $0.noteFailure(of: owner) }
            throw GyreError.membersUnreachable("\(self.name(of: owner)) sent an unexpected response")
        }
        return answer
    }

    func forEachAddition(in partition: Int, _ take: ([NamedRecord]) async throws -> Void) async throws {
        guard var additions = self.ledger.withLock({ $0.additions(in: partition) }) else { return }
        while true {
            switch additions.next() {
            case .ask(let node, let question):
                guard case .compared(let answer, _)? = try await self.askUnlessFailed(question, at: node) else {
                    self.ledger.withLock { $0.noteFailure(of: node) }
                    additions.take(nil)
                    continue
                }
                additions.take(answer)
            case .merge(let records): try await take(records)
            case .done:
                let finished = additions
                return self.ledger.withLock { $0.finish(finished) }
            }
        }
    }

    /// Like `askView`, but returns nil if the view has failed. Throws only if the task is cancelled.
    private func askUnlessFailed(_ question: ViewQuestion, at node: NodeID) async throws -> CutResponse? {
        do throws(GyreError) {
            return try await self.askView(question, at: node)
        } catch {
            if error.isCancelled { throw error }
            return nil
        }
    }

    /// Asks the view of a node. After one failure, the node counts as down and is not asked again.
    private func askView(_ question: ViewQuestion, at node: NodeID) async throws(GyreError) -> CutResponse {
        guard let view = self.ledger.withLock({ $0.view(of: node) }) else {
            throw GyreError.membersUnreachable(
                "\(self.name(of: node)) is down, is being rebuilt, or did not respond in time")
        }
        do throws(GyreError) {
            let response = try await self.askRepeatedly(.view(view, question), at: node)
            if case .closed = response {
                throw GyreError.membersUnreachable(
                    "\(self.name(of: node)) has closed its view of the backup, because it was restarted, its disk is "
                        + "full or damaged, or the backup was suspended for more than a minute")
            }
            if case .compared(_, isDamaged: true) = response { self.ledger.withLock { $0.noteDamage(at: node) } }
            return response
        } catch {
            if !error.isCancelled { self.ledger.withLock { $0.noteFailure(of: node) } }
            throw error
        }
    }

    /// Sends a request, and retries it after a broken connection, a timeout or a failure of the relaying node. The view
    /// stays open in the meantime.
    private func askRepeatedly(_ request: CutRequest, at node: NodeID) async throws(GyreError) -> CutResponse {
        let deadline = ContinuousClock.now + Self.repeatPeriod
        while true {
            do throws(GyreError) {
                return try await self.client.cut(request, at: node, timeout: Self.requestTimeout)
            } catch {
                let isTransient = error.code == .connectionLost || error.code == .unavailable || error.code == .timeout
                guard isTransient, ContinuousClock.now < deadline else { throw error }
            }
            // A cancellation can be ignored here, because it also makes the next request fail at once.
            try? await Task.sleep(for: .milliseconds(250))
        }
    }

    private func name(of node: NodeID) -> String { self.members.first { $0.node == node }?.name ?? "\(node)" }

    // MARK: - Keeping and closing the views

    /// Keeps idle views open until the task is cancelled.
    func keepAlive() async {
        // This throws only if the task is cancelled.
        try? await Heartbeat.run(everySeconds: Self.keepAliveSeconds) {
            let ledger = self.ledger.withLock { $0 }
            await self.send(.keepOpen, to: self.report.views.filter { ledger.view(of: $0.node) != nil })
        } while: { () async throws -> Void in
            while true { try await Task.sleep(for: .seconds(60)) }
        }
    }

    /// Closes the views, even if the task is cancelled.
    func close() async {
        await Task { await self.send(.close, to: self.report.views) }.value
    }

    private func send(_ question: ViewQuestion, to views: [CutReport.View]) async {
        await withTaskGroup(of: Void.self) { group in
            for view in views {
                group.addTask {
                    // Errors are ignored: the next read detects a lost view, and nodes close idle views.
                    _ = try? await self.client.cut(
                        .view(view.number, question), at: view.node, timeout: Self.shortTimeout)
                }
            }
        }
    }
}
