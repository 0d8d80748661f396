import GyreBase
import GyreSystem

/// A queued event and the time at which it happened.
struct AuditEntry: Sendable {
    enum Content {
        case event(AuditEvent)
        /// An event of the log itself, such as `opened` or `dropped`.
        case logEvent(String, count: UInt64? = nil)
    }

    let content: Content
    let time = WallTime.current
    /// The completion callback of a command that waits until its line is on disk.
    var answer: (@Sendable (AuditError?) -> Void)?

    init(_ content: Content, answer: (@Sendable (AuditError?) -> Void)?) {
        self.content = content
        self.answer = answer
    }

    var bytes: Int {
        if case .event(let event) = self.content { event.bytes } else { 0 }
    }

    var isFromOwner: Bool {
        if case .event(let event) = self.content { event.isFromOwner } else { false }
    }
}

/// Formats events as lines and writes them.
///
/// `@unchecked Sendable`: after initialization, it is accessed only on its log's queue.
final class AuditWriter: @unchecked Sendable {
    /// The result of one call to `write`.
    struct Outcome {
        /// The size of the events that were removed from the queue.
        var bytes = 0
        var written: UInt64 = 0
        var refused: UInt64 = 0
        /// Whether everything is written.
        var isDone = true
    }

    private let options: AuditOptions
    private let file: AuditFile
    private let onChange: @Sendable (AuditError?) -> Void
    private var backlog: [AuditEntry] = []
    private var isFailing = false
    /// Whether a retry is scheduled.
    var hasTimer = false

    init(_ options: AuditOptions, onChange: @escaping @Sendable (AuditError?) -> Void) {
        self.options = options
        self.file = AuditFile(path: options.path, bytesMax: options.bytesMax, filesMax: options.filesMax)
        self.onChange = onChange
    }

    /// Whether any entries are still unwritten.
    var isWaiting: Bool { !self.backlog.isEmpty }

    func open() throws(FileError) { try self.file.prepare() }
    func close() { self.file.close() }

    /// Writes the backlog from earlier failures, then `entries`, then a line with the number of dropped events.
    func write(_ entries: [AuditEntry], dropped: UInt64) -> Outcome {
        self.backlog += entries
        self.noteDropped(dropped)
        var outcome = Outcome()
        var next = 0
        do throws(FileError) {
            try self.file.prepare()
            while next < self.backlog.count { try self.writePiece(from: &next, &outcome) }
            self.backlog.removeAll(keepingCapacity: self.backlog.count < 1_024)
            if self.isFailing { self.onChange(nil) }
            self.isFailing = false
        } catch {
            self.backlog.removeFirst(next)
            self.refuse(AuditError(error), &outcome)
            outcome.isDone = false
            if !self.isFailing { self.onChange(AuditError(error)) }
            self.isFailing = true
        }
        return outcome
    }

    /// Queues a line with the number of dropped events. Consecutive drops share one line, however long the file is
    /// unwritable.
    private func noteDropped(_ count: UInt64) {
        guard count > 0 else { return }
        var sum = count
        if case .logEvent(_, let before?)? = self.backlog.last?.content {
            sum += before
            self.backlog.removeLast()
        }
        self.backlog.append(AuditEntry(.logEvent("dropped", count: sum), answer: nil))
    }

    /// Writes a batch of lines with one system call.
    private func writePiece(from next: inout Int, _ outcome: inout Outcome) throws(FileError) {
        let piece = min(256 << 10, self.options.bytesMax / 4)
        var lines: [UInt8] = []
        lines.reserveCapacity(piece + AuditLine.bytesMax)
        var link = self.file.last
        var end = next
        while end < self.backlog.count, lines.count < piece {
            link = self.append(self.backlog[end], after: link, to: &lines)
            end += 1
        }
        try self.file.append(lines, upTo: link)
        let written = self.backlog[next..<end]
        next = end
        outcome.written += UInt64(written.count)
        outcome.bytes += written.reduce(0) { $0 + $1.bytes }
        guard written.contains(where: { $0.answer != nil }) else { return }
        do throws(FileError) { try self.file.sync() } catch {
            for entry in written {
                entry.answer?(entry.isFromOwner ? nil : AuditError(error))
                outcome.refused += entry.answer == nil || entry.isFromOwner ? 0 : 1
            }
            throw error
        }
        for entry in written { entry.answer?(nil) }
    }

    private func append(_ entry: AuditEntry, after link: AuditLink, to lines: inout [UInt8]) -> AuditLink {
        let node = self.options.node
        switch entry.content {
        case .event(let event):
            let fields = event.fields(node: node, hasKey: self.options.hasKeys)
            return AuditLine.append(fields, time: entry.time, after: link, to: &lines)
        case .logEvent(let operation, let count):
            let fields: [(String, String?)] = [("node", node), ("category", "log"), ("operation", operation)]
            return AuditLine.append(fields, count: count, time: entry.time, after: link, to: &lines)
        }
    }

    /// Completes the waiting commands after a write failure. A refused command is not executed, so its entry is
    /// discarded.
    private func refuse(_ error: AuditError, _ outcome: inout Outcome) {
        var kept: [AuditEntry] = []
        for var entry in self.backlog {
            if let answer = entry.answer, !entry.isFromOwner {
                answer(error)
                outcome.refused += 1
                outcome.bytes += entry.bytes
            } else {
                entry.answer?(nil)
                entry.answer = nil
                kept.append(entry)
            }
        }
        self.backlog = kept
    }
}
