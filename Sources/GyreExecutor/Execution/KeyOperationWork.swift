public import GyreBase
import GyreCausality
public import GyreMessages
import NIOCore

extension Executor {
    /// Runs an operation of HTTP or the native protocol. The reply is `operated` or a failure.
    ///
    /// The operation has quorums of its own, so it shares its read and its write with no other work.
    public func perform(
        _ request: KeyOperationRequest, timeout: TimeSpan, trace: TraceContext? = nil,
        then: @escaping (ClientResponse) -> Void
    ) {
        let work = KeyOperationWork(request, in: self, timeout: timeout, trace: trace, then: then)
        let job = Job(work: work, names: [request.name], mode: [])
        Execution(self, job.names, job.mode, jobs: [job], sender: work).begin()
    }
}

/// Sends the read and the write of an `Execution` with the quorums and the timeout that its client has chosen.
protocol RequestSender: AnyObject {
    /// Whether the key is locked from the read to the write.
    var takesLock: Bool { get }
    /// Sends a request to the node. `then` is called once.
    func ask(_ request: ClientRequest, then: @escaping (ClientResponse) -> Void)
}

/// The executor's work for one `KeyOperationRequest`.
private final class KeyOperationWork: Work, RequestSender {
    private let request: KeyOperationRequest
    private unowned let store: any Store
    let takesLock: Bool
    private let deadline: Instant
    private let trace: TraceContext?
    private let reply: (ClientResponse) -> Void
    /// The memory reserved for the members that the reply lists.
    private var reservation: Reservation
    /// Nil until the operation has been applied.
    private var result: Result<KeyOutcome, Failure>?
    /// Whether a write was handed to the node. Until then a timeout has changed nothing.
    private var hasSentWrite = false

    init(
        _ request: KeyOperationRequest, in executor: Executor, timeout: TimeSpan, trace: TraceContext?,
        then reply: @escaping (ClientResponse) -> Void
    ) {
        self.request = request
        self.store = executor.store
        self.takesLock = request.takesLock || executor.store.usesBallots(in: request.name.bucket)
        self.deadline = executor.store.instant.advanced(by: timeout)
        self.trace = trace
        self.reply = reply
        self.reservation = Reservation(in: executor.memory)
    }

    // MARK: - RequestSender

    func ask(_ request: ClientRequest, then: @escaping (ClientResponse) -> Void) {
        var timeout = self.deadline.since(self.store.instant)
        let sent: ClientRequest
        switch request {
        case .get(var get):
            get.reads = self.request.reads
            get.primaryReads = self.request.primaryReads
            if let most = self.request.readTimeoutMilliseconds { timeout = min(timeout, .milliseconds(Int64(most))) }
            sent = .get(get)
        case .write(.put(var put)):
            put.writes = self.request.writes
            put.primaryWrites = self.request.primaryWrites
            sent = .put(put)
        case .write(.delete(var delete)):
            delete.writes = self.request.writes
            delete.primaryWrites = self.request.primaryWrites
            sent = .delete(delete)
        case .list, .query, .admin: preconditionFailure("an execution only reads and writes keys")
        }
        if case .write = sent {
            // After the deadline the client has given up, and a late write could overtake its next request.
            guard timeout > .zero else { return then(.failed(.timeout)) }
            self.hasSentWrite = true
        }
        self.store.ask(sent, timeout: timeout, trace: self.trace) { response in
            if case .stored(let context, _, _) = response { self.result = self.result?.map { $0.written(context) } }
            then(response)
        }
    }

    // MARK: - Work

    func apply(to transaction: inout Transaction) -> Progress {
        precondition(self.result == nil, "a key operation was applied twice")
        transaction.bind([self.request.name])
        // Reserve memory before the write, because a client retries the operation after `overloaded`.
        guard !self.request.returnsMembers || self.reservation.grow(by: transaction.key.bytes) else {
            self.result = .failure(.overloaded)
            return .done
        }
        // Count the operation as an addition, so that a full disk accepts it only if it just removes members.
        transaction.noteAddition()
        var random = transaction.random
        let rights = transaction.sealingTable?.rights(in: transaction.key.name.bucket)
        let rule = transaction.sealingRule
        do throws(Failure) {
            self.result = .success(
                try self.request.operation.apply(to: &transaction.key, random: &random, rights: rights, rule: rule))
        } catch { self.result = .failure(error) }
        transaction.random = random
        guard transaction.isChangedByCommand else { return .done }
        if let kind = transaction.key.kind {
            transaction.notify(KeyEvent.Class(kind), kind.changeEvent)
            // Wake blocked clients. Without a lock, the key may have been emptied since the read, and a client may wait
            // on it.
            if kind.isQueue { transaction.key.concernsReaders = true }
        } else {
            // A collection that has lost its last member is reported as `del` instead.
            transaction.notify(.string, KeyEvent.incrementEvent)
        }
        return .done
    }

    func restart() {
        self.result = nil
        self.reservation.bytes = 0
    }

    func finish(_ error: ExecutionError?) {
        self.reservation.bytes = 0
        if let error {
            let isReadTimeout = error == .failed(.timeout) && !self.hasSentWrite
            return self.reply(isReadTimeout ? .operated(.readTimedOut) : .failed(Self.failure(for: error)))
        }
        switch self.result {
        case .success(let outcome): self.reply(.operated(outcome))
        case .failure(let failure): self.reply(.failed(failure))
        case nil: preconditionFailure("a key operation succeeded without being applied")
        }
    }

    /// A client retries the operation after `overloaded`, so only errors that had no effect are mapped to it.
    private static func failure(for error: ExecutionError) -> Failure {
        switch error {
        case .failed(let failure): failure
        case .key(let error): Failure(error)
        case .partial: .timeout
        case .tooLarge: .tooLarge(.collectionBytes, Collection.bytesMax)
        case .notRun, .lockLost, .busy, .notAtomic, .abandoned: .overloaded
        }
    }
}
