import Dispatch
import GyreBase
import GyreSystem
import Synchronization

/// What an operator says about the audit log.
package struct AuditOptions: Sendable {
    /// The file.
    package var path: String
    /// The node's name, which every line has.
    package var node: String
    /// Above this size the file becomes `PATH.1` and a new one begins.
    package var bytesMax = 64 << 20
    /// Files that are kept, this one included; the oldest goes.
    package var filesMax = 10
    /// Whether keys are written.
    package var hasKeys = false
    /// What may wait in memory to be written.
    package var waitingBytesMax = 16 << 20

    /// The smallest file: it holds some lines at least.
    package static let bytesLeast = 64 << 10

    /// Defaults for a node's log in that file.
    package init(path: String, node: String) {
        self.path = path
        self.node = node
    }
}

/// What became of the events so far.
package struct AuditFigures: Hashable, Sendable {
    /// Lines in the file.
    package var written: UInt64 = 0
    /// Events without a line, because too many waited. A line says how many.
    package var dropped: UInt64 = 0
    /// Commands that were refused because their line could not be written.
    package var refused: UInt64 = 0
    /// Whether the file cannot be written at the moment.
    package var isFailing = false
}

/// Who did what, one JSON line an event, each with the hash of the line before it.
///
/// `note` and `record` take no longer than it takes to put an event into a buffer, so they are for event loops. A queue of the log's own writes.
/// While the file cannot be written, events wait and then are dropped and counted, the log looks again every second, and whoever was given as
/// `onChange` hears of it once.
///
/// **An administrator's command fails when its line cannot be written**, since whoever fills the disk could otherwise do everything unseen. It
/// does not fail when it came over the node's own socket: that is where somebody frees the disk or takes a stolen user's rights away, and who
/// can open the socket could change the files anyway. Its line is written as soon as that works again.
///
/// Sendable: a lock guards the buffer, and everything else is touched on the queue.
package final class AuditLog: Sendable {
    private struct State {
        var entries: [AuditEntry] = []
        /// Of all that is not in the file yet, also of what the writer has taken.
        var bytes = 0
        var dropped: UInt64 = 0
        var isScheduled = false
        var mustReopen = false
        var isClosed = false
        var figures = AuditFigures()
    }

    /// What commands may take beyond `waitingBytesMax`: reads and writes must not crowd them out.
    private static let reservedBytes = 1 << 20

    /// Whether events may bring their keys; without that, it is no use to copy them.
    package let hasKeys: Bool
    private let waitingBytesMax: Int
    private let queue = DispatchQueue(label: "gyre.audit")
    private let writer: AuditWriter
    private let state = Mutex(State())

    /// Opens the file and continues the chain in it.
    /// - Parameter onChange: called on the log's queue with the reason when the file can no longer be written, and with nil when it can again.
    /// - Throws: `AuditError` when it cannot be opened, or is something else than an audit log.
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

    /// What became of the events so far.
    package var figures: AuditFigures { self.state.withLock { $0.figures } }

    /// Writes an event soon; drops it when too many wait.
    package func note(_ event: AuditEvent) { self.append(AuditEntry(.event(event), answer: nil)) }

    /// Writes an event and syncs it to the disk before `then` is called, on the log's queue or at once. To be called before the command takes
    /// effect, which it must not do if there is an error.
    package func record(_ event: AuditEvent, then: @escaping @Sendable (AuditError?) -> Void) {
        self.append(AuditEntry(.event(event), answer: then))
    }

    /// The same for callers that can wait.
    package func record(_ event: AuditEvent) async throws(AuditError) {
        let failure = await withCheckedContinuation { continuation in
            self.record(event) { continuation.resume(returning: $0) }
        }
        if let failure { throw failure }
    }

    /// Opens the file anew, for a program that has renamed it.
    package func reopen() {
        self.state.withLock { $0.mustReopen = true }
        self.queue.async { self.drain() }
    }

    /// Writes what waits and gives the file back. Later events are dropped, and commands refused.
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
            // While the file cannot be written the log looks again every second, but a command wants to know at once.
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
