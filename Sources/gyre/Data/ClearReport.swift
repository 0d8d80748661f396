import ArgumentParser
import GyreClient
import GyreReports
import NIOCore
import Synchronization

/// The options of the commands that delete many keys.
struct ClearOptions: ParsableArguments {
    @Flag(help: "Count the matching keys without deleting them.") var dryRun = false
    @Flag(help: "Delete the matching keys without asking for confirmation at a terminal.") var yes = false

    /// Deletes or counts the keys of a bucket that start with `prefix`.
    func run(_ client: GyreClient, _ bucket: String, prefix: String? = nil, json: Bool) async throws {
        guard !self.dryRun else { return try await countKeys(client, bucket, prefix: prefix, json: json) }
        if !self.yes, Confirmation.isPossible {
            let keys = prefix.map { "all keys that start with '\($0)'" } ?? "all keys"
            try Confirmation.ask("Delete \(keys) in bucket '\(bucket)'?")
        }
        try await clearBucket(client, bucket, prefix: prefix, json: json)
    }
}

private func countKeys(_ client: GyreClient, _ bucket: String, prefix: String?, json: Bool) async throws {
    var count = 0
    var cursor: String?
    repeat {
        let page = try await client.keys(bucket: bucket, prefix: ByteBuffer(string: prefix ?? ""), cursor: cursor)
        count += page.names.count
        cursor = page.cursor
    } while cursor != nil
    let document = JSONText.object([
        ("bucket", .text(bucket)), ("prefix", prefix.map(JSONText.text) ?? .null),
        ("keys_to_delete", .integer(Int64(count))),
    ])
    StandardStreams.writeLine(json ? document.line : "dry run: would delete \(countText(count, "key"))")
}

/// Deletes the keys of a bucket, shows the progress on a terminal, and prints a summary.
private func clearBucket(_ client: GyreClient, _ bucket: String, prefix: String? = nil, json: Bool) async throws {
    let meter = ClearMeter(isQuiet: json)
    defer { meter.end() }
    let start = ContinuousClock.now
    let deleted = try await client.clear(bucket: bucket, prefix: ByteBuffer(string: prefix ?? "")) { meter.show($0) }
    meter.end()
    let seconds = (ContinuousClock.now - start).roundedSeconds
    guard json else {
        return StandardStreams.writeLine("deleted \(countText(deleted, "key")) in \(seconds) s")
    }
    StandardStreams.writeLine(
        JSONText.object([
            ("bucket", .text(bucket)), ("prefix", prefix.map(JSONText.text) ?? .null),
            ("keys_deleted", .integer(Int64(deleted))), ("seconds", .number(seconds)),
        ]).line)
}

/// Shows the progress of a bucket clear by redrawing one line. It prints nothing if standard error is not a terminal.
private final class ClearMeter: Sendable {
    private static let interval = Duration.milliseconds(100)

    private let isShown: Bool
    private let lastLine = Mutex<ContinuousClock.Instant?>(nil)

    init(isQuiet: Bool) {
        self.isShown = !isQuiet && StandardStreams.isErrorTerminal && StandardStreams.canMoveCursor
    }

    /// Shows `progress`, at most once per `interval`.
    func show(_ progress: ClearProgress) {
        guard self.isShown else { return }
        self.lastLine.withLock { last in
            let now = ContinuousClock.now
            if let last, now - last < Self.interval { return }
            last = now
            StandardStreams.writeErrorText(
                "\r\(countText(progress.deleted, "key")) deleted, \(Int(progress.share * 100))% done\u{1B}[K")
        }
    }

    /// Erases the progress line.
    func end() {
        self.lastLine.withLock { last in
            guard last != nil else { return }
            last = nil
            StandardStreams.writeErrorText("\r\u{1B}[K")
        }
    }
}
