import Dispatch
import GyreBase
import GyreSystem
import Synchronization

/// The configuration of the audit log.
package struct AuditOptions: Sendable {
    package var path: String
    /// The node's name, which is included in every line.
    package var node: String
    /// Above this size the file becomes `PATH.1` and a new one begins.
    package var bytesMax = 64 << 20
    /// The number of files to keep, including the current one. The oldest file is deleted first.
    package var filesMax = 10
    /// Whether keys are written.
    package var hasKeys = false
    /// The maximum total size of the events that are queued in memory.
    package var waitingBytesMax = 16 << 20

    /// The smallest allowed `bytesMax`. It leaves room for at least a few lines.
    package static let bytesLeast = 64 << 10

    package init(path: String, node: String) {
        self.path = path
        self.node = node
    }
}

/// The counters of the audit log.
package struct AuditFigures: Hashable, Sendable {
    /// The number of lines written.
    package var written: UInt64 = 0
    /// The number of events dropped because the queue was full. Drops are also reported in the log itself.
    package var dropped: UInt64 = 0
    /// Commands that were refused because their line could not be written.
    package var refused: UInt64 = 0
    /// Whether the file cannot be written at the moment.
    package var isFailing = false
}

/// The audit log. Each event is one JSON line that includes the hash of the previous line.
///
/// `note` and `record` only add the event to a buffer, so they are safe to call on an event loop. A dedicated dispatch
/// queue writes the file. While the file cannot be written, events are buffered up to a limit and then dropped and
/// counted. The log retries every second, and reports the failure to `onChange` once.
///
/// **An administrative command fails if its line cannot be written.** Otherwise an attacker who fills the disk could
/// act without being logged. Commands on the node's local socket are exempt, because operators need them to free disk
/// space or revoke a compromised user, and anyone who can open that socket could change the files anyway. Their lines
/// are written when the file is writable again.
///
/// Sendable: a lock protects the buffer, and all other state is accessed only on the queue.
package final class AuditLog: Sendable {
    private struct State {
        var entries: [AuditEntry] = []
        /// The size of all unwritten events, including those already handed to the writer.
        var bytes = 0
        var dropped: UInt64 = 0
        var isScheduled = false
        var mustReopen = false
        var isClosed = false
        var figures = AuditFigures()
    }

    /// Queue space beyond `waitingBytesMax` that is reserved for administrative commands, so that read and write events
    /// cannot crowd them out.
    private static let reservedBytes = 1 << 20

    /// Whether keys are logged. If not, callers need not copy keys into events.
    package let hasKeys: Bool
    private let waitingBytesMax: Int
    private let queue = DispatchQueue(label: "gyre.audit")
    private let writer: AuditWriter
    private let state = Mutex(State())

    /// Opens the file and continues its hash chain.
    /// - Parameter onChange: Called on the log's queue with the error when writing starts to fail, and with nil when it
    ///   recovers.
    /// - Throws: `AuditError` if the file cannot be opened or is not an audit log.
    package init(
        _ options: AuditOptions, onChange: @escaping @Sendable (AuditError?) -> Void
    ) throws(AuditError) {
        guard options.bytesMax >= AuditOptions.bytesLeast, options.filesMax > 0 else {
            throw AuditError(
                "the audit log size limit must be at least \(AuditOptions.bytesLeast) bytes, not \(options.bytesMax)")
        }
        self.hasKeys = options.hasKeys
        self.waitingBytesMax = options.waitingBytesMax
        self.writer = AuditWriter(options, onChange: onChange)
        do throws(FileError) { try self.writer.open() } catch { throw AuditError(error) }
        self.append(AuditEntry(.logEvent("opened"), answer: nil))
    }

    /// The current counters.
    package var figures: AuditFigures { self.state.withLock { $0.figures } }

    /// Queues an event for writing, or drops it if the queue is full.
    package func note(_ event: AuditEvent) { self.append(AuditEntry(.event(event), answer: nil)) }

    /// Writes an event and syncs it to disk, then calls `then`, either on the log's queue or immediately. Call this
    /// before executing a command, and do not execute the command if `then` receives an error.
    package func record(_ event: AuditEvent, then: @escaping @Sendable (AuditError?) -> Void) {
        self.append(AuditEntry(.event(event), answer: then))
    }

    /// The async form of `record(_:then:)`.
    package func record(_ event: AuditEvent) async throws(AuditError) {
        let failure = await withCheckedContinuation { continuation in
            self.record(event) { continuation.resume(returning: $0) }
        }
        if let failure { throw failure }
    }

    /// Reopens the file after an external program has renamed it.
    package func reopen() {
        self.state.withLock { $0.mustReopen = true }
        self.queue.async { self.drain() }
    }

    /// Writes the queued events and closes the file. Afterward, events are dropped and commands are refused.
    package func close() async {
        self.append(AuditEntry(.logEvent("closed"), answer: nil))
        self.state.withLock { $0.isClosed = true }
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            self.queue.async {
                self.drain()
                self.writer.close()
                continuation.resume()
            }
        }
    }

    private func append(_ entry: AuditEntry) {
        enum Outcome {
            case waits
            case mustDrain
            case dropped
            case refused(AuditError)
        }
        let outcome = self.state.withLock { state -> Outcome in
            let isCommand = entry.answer != nil
            let most = self.waitingBytesMax + (isCommand ? Self.reservedBytes : 0)
            guard !state.isClosed, state.bytes + entry.bytes <= most else {
                guard isCommand, !entry.isFromOwner else {
                    state.dropped += 1
                    state.figures.dropped += 1
                    return .dropped
                }
                state.figures.refused += 1
                return .refused(
                    AuditError(state.isClosed ? "the audit log is closed" : "the audit log queue is full"))
            }
            state.entries.append(entry)
            state.bytes += entry.bytes
            // After a failed write, the retry may be a second away. An admin command cannot wait for it.
            guard !state.isScheduled || isCommand else { return .waits }
            state.isScheduled = true
            return .mustDrain
        }
        switch outcome {
        case .waits: break
        case .mustDrain: self.queue.async { self.drain() }
        case .dropped: entry.answer?(nil)
        case .refused(let error): entry.answer?(error)
        }
    }

    // MARK: - On the queue

    private func drain() {
        while true {
            let taken = self.state.withLock { state -> (entries: [AuditEntry], dropped: UInt64, mustReopen: Bool)? in
                guard !state.entries.isEmpty || state.dropped > 0 || state.mustReopen || self.writer.isWaiting else {
                    state.isScheduled = false
                    return nil
                }
                defer { (state.entries, state.dropped, state.mustReopen) = ([], 0, false) }
                return (state.entries, state.dropped, state.mustReopen)
            }
            guard let taken else { return }
            if taken.mustReopen { self.writer.close() }
            let outcome = self.writer.write(taken.entries, dropped: taken.dropped)
            self.state.withLock { state in
                state.bytes -= outcome.bytes
                state.figures.written += outcome.written
                state.figures.refused += outcome.refused
                state.figures.isFailing = !outcome.isDone
            }
            guard outcome.isDone else { return self.retry() }
        }
    }

    private func retry() {
        guard !self.writer.hasTimer else { return }
        self.writer.hasTimer = true
        self.queue.asyncAfter(deadline: .now() + .seconds(1)) { [weak self] in
            self?.writer.hasTimer = false
            self?.drain()
        }
    }
}
