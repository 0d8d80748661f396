public import GyreBase
import NIOCore

/// How often the Redis clients of one node have run each command, and how long that took.
///
/// Counting a successful call indexes an array. Only the first call of each command allocates, for its histogram.
public final class CommandStatistics {
    /// The figures of one command or subcommand.
    struct Figures {
        /// One sample for each call.
        var latencies = LatencyHistogram()
        /// The calls that returned an error.
        var failed: UInt64 = 0
        /// How often the command was refused without being run. Refusals do not count as calls.
        var rejected: UInt64 = 0
    }

    /// The maximum number of error codes that are counted separately.
    private static let errorCodesMax = 256
    /// A script's error adds a new code only while fewer codes than this are known. Scripts can return any code, and
    /// must leave room for the node's own.
    private static let scriptErrorCodesMax = 128
    private static let errorCodeBytesMax = 32

    private(set) var rows = [Figures](repeating: Figures(), count: CommandRow.names.count)
    private var errorsByCode: [String: UInt64] = [:]
    /// The number of `-OVERLOADED` replies. It is not in `errorsByCode`, because refusing commands must be cheap.
    private var overloadedCount: UInt64 = 0
    /// All error replies, including those whose codes exceed the limit.
    public private(set) var errorCount: UInt64 = 0

    /// Counts a call that has ended with this reply.
    public func count(_ row: CommandRow, _ reply: Reply, took span: TimeSpan) {
        self.rows[row.index].latencies.record(span)
        guard reply.isErrorForClient else { return }
        self.rows[row.index].failed &+= 1
        self.countError(reply)
    }

    /// Counts a command that was refused before it ran; `row` is nil for an unknown command.
    func countRejection(_ row: CommandRow?, _ reply: Reply) {
        if let row { self.rows[row.index].rejected &+= 1 }
        self.countError(reply)
    }

    /// Counts a command that was refused with `-OVERLOADED`.
    func countOverload(_ row: CommandRow?) {
        if let row { self.rows[row.index].rejected &+= 1 }
        self.overloadedCount &+= 1
        self.errorCount &+= 1
    }

    /// Counts the commands of a script, each with an equal share of the script's time. Their errors are not counted by
    /// code, because no client receives them unless the script returns them.
    func count(_ calls: ScriptCalls, took span: TimeSpan) {
        let share = span / Int64(clamping: max(1, calls.entries.reduce(0) { $0 + $1.calls }))
        for entry in calls.entries {
            self.rows[entry.row.index].latencies.record(share, times: entry.calls)
            self.rows[entry.row.index].failed &+= entry.failed
            self.rows[entry.row.index].rejected &+= entry.rejected
        }
    }

    /// `CONFIG RESETSTAT`.
    public func reset() {
        self.rows = [Figures](repeating: Figures(), count: self.rows.count)
        self.errorsByCode = [:]
        self.overloadedCount = 0
        self.errorCount = 0
    }

    /// The number of error replies with each code, sorted by code.
    var errors: [(code: String, count: UInt64)] {
        var counts = self.errorsByCode
        if self.overloadedCount > 0 { counts["OVERLOADED", default: 0] &+= self.overloadedCount }
        return counts.sorted { $0.key < $1.key }.map { (code: $0.key, count: $0.value) }
    }

    private func countError(_ reply: Reply) {
        switch reply {
        case .error(let text): self.countError(code: Self.code(of: text.utf8), codesMax: Self.errorCodesMax)
        case .raw(let bytes):
            self.countError(
                code: Self.code(of: bytes.readableBytesView.dropFirst()), codesMax: Self.scriptErrorCodesMax)
        default: break
        }
    }

    private func countError(code: String, codesMax: Int) {
        self.errorCount &+= 1
        guard self.errorsByCode.count < codesMax || self.errorsByCode[code] != nil else { return }
        self.errorsByCode[code, default: 0] &+= 1
    }

    /// The first word of an error. It becomes part of a field name in `INFO`, so an unsuitable word counts as `ERR`.
    private static func code(of text: some Sequence<UInt8>) -> String {
        let word = Array(text.prefix(Self.errorCodeBytesMax + 1)).prefix { $0 > UInt8(ascii: " ") }
        let code = String(decoding: word, as: UTF8.self)
        let isSuitable = code.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_" || $0 == "-") }
        return isSuitable && (1...Self.errorCodeBytesMax).contains(word.count) ? code : "ERR"
    }
}

/// The commands that one run of a script has called, until the node's thread can count them.
struct ScriptCalls: Sendable {
    struct Entry: Sendable {
        let row: CommandRow
        var calls: UInt64 = 0
        var failed: UInt64 = 0
        var rejected: UInt64 = 0
    }

    /// One entry for each distinct command. Scripts use so few that a linear search is the fastest.
    private(set) var entries: [Entry] = []

    mutating func note(_ command: Command, _ arguments: Arguments, _ reply: Reply) {
        let row = command.row(for: arguments)
        let index = self.entries.firstIndex { $0.row == row } ?? self.entries.count
        if index == self.entries.count { self.entries.append(Entry(row: row)) }
        guard command.accepts(arguments.count) else {
            self.entries[index].rejected += 1
            return
        }
        self.entries[index].calls += 1
        if reply.isError { self.entries[index].failed += 1 }
    }
}

extension Reply {
    /// Whether the client sees an error. This includes the encoded error that a script returns.
    var isErrorForClient: Bool {
        switch self {
        case .error: true
        case .raw(let bytes): bytes.readableBytesView.first == UInt8(ascii: "-")
        default: false
        }
    }
}

extension Client {
    public var statistics: CommandStatistics { self.service.statistics }

    /// Counts the command that is being dispatched, if it has ended without waiting and is not counted yet.
    func countImmediateCall(_ reply: Reply) {
        guard let row = self.uncounted.take() else { return }
        self.statistics.count(row, reply, took: .zero)
        if self.service.slowLog.recordsCommands, let candidate = self.dispatched {
            self.service.slowLog.note(candidate, of: self, took: .zero)
        }
    }

    /// Counts a command that a subscriber has sent, and that is answered without being dispatched.
    func countSubscriberCall(_ command: Command?, _ reply: Reply) {
        guard let command, !reply.isError else { return self.statistics.countRejection(command?.row, reply) }
        self.statistics.count(command.row, reply, took: .zero)
    }
}

extension CommandStatistics {
    /// Counts what ran inside a batch: queued commands and the calls of scripts. The parts run under the same locks
    /// and share one commit, so each gets an equal share of the time.
    func count(partsOf batch: Batch, _ replies: [Reply], took span: TimeSpan) {
        let share = span / Int64(max(1, replies.count))
        for (index, reply) in replies.enumerated() {
            // This part is counted when it is dispatched, after the commit.
            if case .later = batch.parts[index] { continue }
            if case .script(let script) = batch.parts[index] { self.count(script.fate.calls, took: share) }
            let call = batch.calls[index]
            if call.isQueued { self.count(call.command.row(for: call.arguments), reply, took: share) }
        }
    }
}
