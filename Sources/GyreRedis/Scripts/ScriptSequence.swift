public import GyreBase
import GyreExecutor
public import GyreMessages
import NIOCore

/// Consecutive scripts of one transaction, which the host runs one after the other without returning to the node's
/// event loop.
///
/// The host calls `next` and `finish` in turn until `next` returns nil. It may also stop after any `finish`. The
/// scripts that have not run are then part of the next sequence.
///
/// `@unchecked Sendable`: it is handed to one thread, and back when that thread is done with it.
public final class ScriptSequence: @unchecked Sendable {
    /// The result of one script.
    struct Outcome {
        /// The reply, or the reason why the transaction must be abandoned.
        var result: Result<Reply, ReplyError>
        /// The size of the reply and of the messages that the script has published.
        var bytes: Int
    }

    /// The maximum number of scripts in one sequence.
    static let scriptsMax = 256
    /// A sequence starts no further script once it has run this long. `SCRIPT KILL` only stops a script that has run
    /// longer, so a killed script is always the last of its sequence.
    private static let timeMax = TimeSpan.milliseconds(50)
    /// No script starts once replies, messages, monitor lines and the growth of keys use this much memory. Only the
    /// event loop can reserve memory for them after their script has ended.
    private static let bytesMax = 256 << 10
    /// The maximum number of undeclared keys that the scripts may treat as absent without reading them (see
    /// `ScriptSession.assumeAbsent`). They count against the transaction's limits only when the sequence has ended.
    private static let absentKeysMax = 1_024

    /// The user that runs the scripts.
    public let user: UserName?
    private let rights: (any Rights)?
    private let isMonitored: Bool
    private let mayAssumeAbsentKeys: Bool
    private var absentKeys: [KeyState] = []
    /// The scripts that have not started, and their texts.
    private var scripts: ArraySlice<Script>
    private var sources: ArraySlice<ScriptStore.Found>
    /// The transaction, or a placeholder while a `ScriptSession` has it. It is swapped, because a second reference
    /// would make each script copy the keys that earlier scripts have changed.
    private var transaction = Transaction(at: WallTime(milliseconds: 0))
    /// The scripts that have ended. One that was refused before it started has no session.
    private var ended: [(session: ScriptSession?, outcome: Outcome)] = []
    /// How many messages the transaction had when the current script started.
    private var earlierMessageCount = 0
    /// How much the transaction's keys had grown in memory when the current script started.
    private var earlierFootprint = 0
    private var bytes = 0
    private var mayContinue = true
    private var isInterrupted = false

    private init(
        _ scripts: ArraySlice<Script>, _ sources: ArraySlice<ScriptStore.Found>, _ user: User, isMonitored: Bool,
        mayAssumeAbsentKeys: Bool
    ) {
        precondition(!scripts.isEmpty && scripts.count == sources.count, "a sequence needs scripts and their texts")
        self.scripts = scripts
        self.sources = sources
        self.user = user.name
        self.rights = user.rights()
        self.isMonitored = isMonitored
        self.mayAssumeAbsentKeys = mayAssumeAbsentKeys
    }

    /// Asks the host to run scripts on the transaction of a paused execution. `then` receives the outcomes of those
    /// that have run, which always include the first. Only the last outcome can be a failure.
    static func run(
        _ scripts: ArraySlice<Script>, _ sources: ArraySlice<ScriptStore.Found>, for user: User,
        in execution: Execution, _ service: RedisService, then: @escaping ([Outcome]) -> Void
    ) {
        let sequence = ScriptSequence(
            scripts, sources, user, isMonitored: !service.monitors.isEmpty,
            mayAssumeAbsentKeys: execution.mayAssumeAbsentKeys)
        swap(&sequence.transaction, &execution.transaction)
        sequence.transaction.isInScript = true
        service.host.run(sequence, in: execution) {
            sequence.transaction.isInScript = false
            swap(&sequence.transaction, &execution.transaction)
            if sequence.isInterrupted { return execution.beginAgainAfterInterruption() }
            precondition(!sequence.ended.isEmpty, "the host has run no script")
            var outcomes: [Outcome] = []
            for (session, var outcome) in sequence.ended {
                if let session {
                    outcome.result = session.conclude(outcome.result, for: user, in: execution, service)
                }
                outcomes.append(outcome)
            }
            if let failure = execution.addUndeclared(assumedAbsent: sequence.absentKeys) {
                outcomes[outcomes.count - 1].result = .failure(ReplyError(Reply.text(of: failure)))
            }
            then(outcomes)
        }
    }

    /// The hash of the sequence's only script, if the host may run that together with other scripts and `interrupt` it.
    /// Valid until the first call of `next`.
    public var sharableHash: String? {
        guard self.scripts.count == 1, self.scripts.first?.fate.wasInterrupted == false,
            case .success(let source) = self.sources.first
        else { return nil }
        return source.hash
    }

    /// Whether `next` may start another script.
    public var hasNext: Bool { self.mayContinue && !self.scripts.isEmpty }

    /// Ends the sequence without a result, in place of `finish`. The transaction then runs again from its beginning.
    public func interrupt(_ session: ScriptSession) {
        swap(&session.transaction, &self.transaction)
        session.script.fate.wasInterrupted = true
        self.isInterrupted = true
        self.mayContinue = false
    }

    /// Starts the next script; nil if the sequence must return to the event loop.
    public func next() -> ScriptSession? {
        while self.mayContinue, let script = self.scripts.popFirst(), let found = self.sources.popFirst() {
            switch found {
            case .failure(let error):
                self.refuse(error.text)
            case .success where script.fate.isKilled:
                self.ended.append((nil, Outcome(result: .failure(ReplyError(Script.killed)), bytes: 0)))
                self.mayContinue = false
            case .success(let source) where script.isReadOnly && source.writes == true:
                self.refuse("ERR Can not execute a script with write flag using *_ro command.")
            case .success(let source):
                self.earlierMessageCount = self.transaction.messages.count
                self.earlierFootprint = self.transaction.growth.footprint
                return ScriptSession(
                    script, source, user: self.user, rights: self.rights, isMonitored: self.isMonitored,
                    absentKeysMax: self.mayAssumeAbsentKeys ? Self.absentKeysMax - self.absentKeys.count : 0,
                    taking: &self.transaction)
            }
        }
        return nil
    }

    /// Records how the script that `next` returned has ended. `elapsed` is the time since the first script started.
    public func finish(_ session: ScriptSession, with result: Result<Reply, ReplyError>, elapsed: TimeSpan) {
        swap(&session.transaction, &self.transaction)
        self.absentKeys += session.absentKeys
        var outcome = Outcome(result: result, bytes: 0)
        if case .success(let reply) = result {
            outcome.bytes = self.transaction.messages[self.earlierMessageCount...].reduce(reply.bytesExpected) {
                $0 + $1.message.readableBytes
            }
        }
        self.ended.append((session, outcome))
        self.bytes += outcome.bytes + session.monitoredBytes
        self.bytes += max(0, self.transaction.growth.footprint - self.earlierFootprint)
        // The host releases the memory that a script has reserved only when the sequence ends.
        self.bytes += session.reservedBytes - Reservation.freeBytes
        self.mayContinue = session.isFinal(result) && elapsed < Self.timeMax && self.bytes < Self.bytesMax
    }

    /// Gives a script an error as its reply. The transaction continues.
    private func refuse(_ text: String) {
        let reply = Reply.error(text)
        self.ended.append((nil, Outcome(result: .success(reply), bytes: reply.bytesExpected)))
        self.bytes += reply.bytesExpected
    }
}
