public import GyreBase
import GyreExecutor
public import NIOCore

/// The entries of `SLOWLOG` on one node.
///
/// By default these are the node's slow requests, which do not name their keys. After an administrator has set
/// `slowlog-log-slower-than`, they are Redis commands with their arguments.
public final class SlowLog {
    /// A command whose duration is not known yet.
    typealias Candidate = (command: Command, arguments: Arguments)

    private struct Entry {
        let id: Int
        let time: WallTime
        let duration: TimeSpan
        let words: [ByteBuffer]
        /// Whether the entry is a command, whose arguments and client are hidden from most users.
        let isPrivate: Bool
        var address = ""
        var clientName = ByteBuffer()
    }

    /// The largest value of `slowlog-max-len`. An entry takes at most about 6 KiB.
    static let lengthLimit = 1_024
    private static let wordsMax = 32
    private static let wordBytesMax = 128

    /// `slowlog-log-slower-than`; nil until it is set. With -1, nothing is recorded.
    public internal(set) var thresholdMicroseconds: Int64? {
        didSet { self.recordsCommands = (self.thresholdMicroseconds ?? -1) >= 0 }
    }
    /// `slowlog-max-len`.
    public internal(set) var lengthMax = 128 { didSet { self.trim() } }
    /// Whether commands are compared with the threshold. Every command reads this flag.
    private(set) var recordsCommands = false
    private var entries = CircularBuffer<Entry>()
    private var lastID = 0

    /// Records a slow request of the node, unless a threshold for commands is set.
    public func note(request words: [ByteBuffer], took duration: TimeSpan, at now: WallTime) {
        guard self.thresholdMicroseconds == nil else { return }
        self.append(Entry(id: self.lastID + 1, time: now, duration: duration, words: words, isPrivate: false))
    }

    /// Records a command that has ended, if it has reached the threshold.
    func note(_ candidate: Candidate, of client: Client, took duration: TimeSpan) {
        guard self.recordsCommands, let threshold = self.thresholdMicroseconds,
            duration.nanoseconds / 1_000 >= threshold
        else { return }
        self.append(
            Entry(
                id: self.lastID + 1, time: client.service.host.clusterTime, duration: duration,
                words: Self.words(of: candidate), isPrivate: true, address: client.connection?.remote ?? "",
                clientName: client.state.name))
    }

    private func append(_ entry: Entry) {
        self.lastID = entry.id
        self.entries.append(entry)
        self.trim()
    }

    private func trim() {
        while self.entries.count > self.lengthMax { self.entries.removeFirst() }
    }

    /// Shortened copies of the arguments, without secrets.
    private static func words(of candidate: Candidate) -> [ByteBuffer] {
        let arguments = candidate.arguments
        let shownCount = arguments.count > Self.wordsMax ? Self.wordsMax - 1 : arguments.count
        let openCount = Monitors.openWordCount(of: candidate.command)
        var words = (0..<shownCount).map { index -> ByteBuffer in
            guard index < openCount else { return ByteBuffer(string: "(redacted)") }
            var word = ByteBuffer(bytes: arguments[index].readableBytesView.prefix(Self.wordBytesMax))
            let omittedBytes = arguments[index].readableBytes - Self.wordBytesMax
            if omittedBytes > 0 { word.writeString("... (\(omittedBytes) more bytes)") }
            return word
        }
        if shownCount < arguments.count {
            words.append(ByteBuffer(string: "... (\(arguments.count - shownCount) more arguments)"))
        }
        return words
    }

    /// `SLOWLOG`.
    func reply(to arguments: Arguments, from client: Client) throws -> Reply {
        switch (arguments.keyword(1), arguments.count) {
        case ("LEN", 2): return .count(self.entries.count)
        case ("RESET", 2):
            self.entries.removeAll()
            return .ok
        case ("GET", 2...3):
            let count = try arguments.count > 2 ? arguments.integer(2) : 10
            guard count >= -1 else { throw ReplyError("ERR count should be greater than or equal to -1") }
            let showsPrivate = Monitors.admits(client)
            let newest = self.entries.reversed().prefix(count < 0 ? Int.max : Int(count))
            return .array(newest.map { Self.reply(for: $0, isHidden: $0.isPrivate && !showsPrivate) })
        default: throw ReplyError.subcommand(arguments)
        }
    }

    private static func reply(for entry: Entry, isHidden: Bool) -> Reply {
        let words = isHidden ? [entry.words[0]] : entry.words
        return .array([
            .count(entry.id), .count(entry.time.milliseconds / 1_000), .count(entry.duration.nanoseconds / 1_000),
            .bulks(words), .text(isHidden ? "" : entry.address), .bulk(isHidden ? ByteBuffer() : entry.clientName),
        ])
    }
}
