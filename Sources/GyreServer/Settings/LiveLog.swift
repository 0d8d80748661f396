import GyreBase
package import Logging
import Synchronization

/// The state that all copies of a logger share: the level, which an operator may change, and the most recent lines.
/// Thread-safe.
final class LiveLog: Sendable {
    /// One line that was written.
    struct Line: Sendable {
        let number: UInt64
        let at: WallTime
        let level: Logger.Level
        let message: String
        let metadata: [String: String]
    }

    /// The number of warnings and errors that are kept. As many other lines are kept separately, so that they cannot
    /// displace warnings.
    static let linesMax = 200
    /// The length to which a message and each of its metadata values are truncated.
    static let textBytesMax = 500

    private let shared: Mutex<Logger.Level>
    private let kept = Mutex<(count: UInt64, grave: [Line], others: [Line])>((0, [], []))

    fileprivate init(_ level: Logger.Level) { self.shared = Mutex(level) }

    /// The minimum level that is logged.
    var level: Logger.Level {
        get { self.shared.withLock { $0 } }
        set { self.shared.withLock { $0 = newValue } }
    }

    /// The last lines, the oldest first.
    var lines: [Line] { self.kept.withLock { $0.grave + $0.others }.sorted { $0.number < $1.number } }

    fileprivate func keep(_ event: LogEvent) {
        func cut(_ text: String) -> String { String(decoding: text.utf8.prefix(Self.textBytesMax), as: UTF8.self) }
        let (at, message) = (ShellClock().now.wall, cut(event.message.description))
        let metadata = (event.metadata ?? [:]).mapValues { cut($0.description) }
        self.kept.withLock { kept in
            kept.count += 1
            let line = Line(number: kept.count, at: at, level: event.level, message: message, metadata: metadata)
            func add(to lines: inout [Line]) {
                if lines.count >= Self.linesMax { lines.removeFirst() }
                lines.append(line)
            }
            if event.level >= .warning { add(to: &kept.grave) } else { add(to: &kept.others) }
        }
    }
}

/// Filters log events by the shared level, and passes them to `base`.
private struct LiveLogHandler: LogHandler {
    var base: any LogHandler
    let live: LiveLog
    /// The minimum level of this copy, regardless of the shared level.
    var least = Logger.Level.trace

    var logLevel: Logger.Level {
        get { max(self.live.level, self.least) }
        set { self.least = newValue }
    }

    var metadata: Logger.Metadata {
        get { self.base.metadata }
        set { self.base.metadata = newValue }
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { self.base[metadataKey: key] }
        set { self.base[metadataKey: key] = newValue }
    }

    func log(event: LogEvent) {
        self.base.log(event: event)
        // Lines from libraries are not kept, because their contents have not been reviewed.
        if event.source.lowercased().hasPrefix("gyre") { self.live.keep(event) }
    }
}

extension Logger {
    /// A version of this logger whose copies all follow the level set by `gyre settings set`. It starts at the current
    /// level.
    package var live: Logger {
        guard self.shared == nil else { return self }
        var copy = self
        copy.logLevel = .trace
        let handler = LiveLogHandler(base: copy.handler, live: LiveLog(self.logLevel))
        copy.handler = handler
        return copy
    }

    /// A copy that writes nothing below `level`.
    package func quiet(below level: Level) -> Logger {
        var copy = self
        copy.logLevel = self.shared == nil ? max(self.logLevel, level) : level
        return copy
    }

    /// The shared state of a `live` logger, or nil for any other logger.
    var shared: LiveLog? { (self.handler as? LiveLogHandler)?.live }
}
