package import GyreRedis
package import NIOCore
import Synchronization

/// Acts as a replica of a Redis server: it downloads a snapshot, and then tracks which keys change. Thread-safe.
package final class Replica: Sendable {
    /// The server did not provide a snapshot to this client.
    package struct Refusal: InputOutputError {
        package let description: String
    }

    private struct State {
        var history = "?"
        /// With this initial offset, `PSYNC` sends -1, which requests a full resynchronization.
        var changes = ChangedKeys(offset: -2, database: nil)
        var copied: Int64 = 0
        var isAttached = true
        var failure: (any Error)?
    }

    /// The number of bytes at the start of a snapshot that are expected to contain its header fields.
    private static let headBytes = 4 << 10
    /// How long `take` waits for changes that are in flight.
    private static let deliveryTime = Duration.milliseconds(100)

    private let address: SourceAddress
    private let runID: Substring?
    private let state = Mutex(State())

    package init(of address: SourceAddress, runID: Substring?) {
        self.address = address
        self.runID = runID
    }

    /// Connects and asks to resume replication from the last offset. If the server sends a snapshot instead, it is
    /// passed to `save`.
    package func attach(save: (ByteBuffer) throws -> Void) async throws -> SourceConnection {
        let connection = try await SourceConnection(self.address)
        guard try await connection.status().runID == self.runID else {
            throw InputError("\(self.address) \(SourceStatus.Discontinuity.restarted)")
        }
        let (history, offset) = self.state.withLock { ($0.history, $0.changes.received) }
        let reply: Reply
        do {
            _ = try await connection.ask("REPLCONF capa eof")
            // Without this, Valkey 9 aborts the snapshot at the first hash field with a TTL. Redis rejects the option.
            _ = try await connection.ask("REPLCONF version 9.0.0")
            reply = try await connection.ask("PSYNC \(history) \(offset &+ 1)")
        } catch let error as SourceUnavailable where error.cause == .connectionLost && history == "?" {
            reply = .error("the server closed the connection")
        }
        if case .error(let text) = reply {
            throw Refusal(description: "\(self.address) rejected PSYNC (\(text.prefix(100)))")
        }
        let words =
            if case .bulk(let line) = reply { String(buffer: line).split(separator: " ") } else { [Substring]() }
        if words.first == "CONTINUE" { return connection }
        guard words.count == 3, let start = Int64(words[2]) else {
            throw Refusal(description: "\(self.address) sent an unexpected reply to PSYNC")
        }
        var head = ByteBuffer()
        try await self.download(connection) { piece in
            head.writeBytes(piece.readableBytesView.prefix(Self.headBytes - head.readableBytes))
            try save(piece)
        }
        let database = RDBOrigin(head: head).streamDatabase
        let scope = SourceScope(database: self.address.database)
        self.state.withLock { state in
            state.history = String(words[1])
            state.changes = ChangedKeys(offset: start, database: database, scope: scope, hasGap: history != "?")
        }
        return connection
    }

    private func download(_ connection: SourceConnection, _ save: (ByteBuffer) throws -> Void) async throws {
        let header = try await connection.line()
        if header.hasPrefix("$EOF:") {
            // The snapshot ends with a marker. The server then sends nothing until it receives an acknowledgment.
            var (mark, buffered) = (ByteBuffer(), ByteBuffer())
            mark.writeSubstring(header.dropFirst(5))
            while buffered != mark {
                buffered.writeImmutableBuffer(try await connection.bytes())
                if let piece = buffered.readSlice(length: max(0, buffered.readableBytes - mark.readableBytes)) {
                    try save(piece)
                }
                buffered.discardReadBytes()
            }
        } else {
            guard header.first == "$", var left = Int(header.dropFirst()) else {
                throw Refusal(description: "\(self.address) did not send a snapshot (\(header.prefix(100)))")
            }
            while left > 0 {
                let piece = try await connection.bytes(atMost: left)
                try save(piece)
                left -= piece.readableBytes
            }
        }
    }

    /// Reads changes as they arrive, so that they do not accumulate in the server. Runs until its task is cancelled.
    package func listen(on first: SourceConnection) async {
        var connection: SourceConnection? = first
        do {
            while true {
                do {
                    if let connection = connection.take() { try await self.receive(on: connection) }
                    connection = try await self.attach { _ in }
                } catch is SourceUnavailable {
                    // The import's other connection reports the outage, and decides how long it may last.
                    try await Task.sleep(for: .milliseconds(200))
                }
            }
        } catch {
            let failure = error is ParseError ? InputError("cannot follow \(self.address): \(error)") : error
            self.state.withLock { $0.failure = failure }
        }
    }

    private func receive(on connection: SourceConnection) async throws {
        let channel = connection.channel
        // Acknowledge only changes that the cluster has stored, because Redis's `WAIT` counts this replica too.
        let timer = channel.eventLoop.scheduleRepeatedTask(initialDelay: .zero, delay: .milliseconds(100)) { _ in
            let words = SourceConnection.words("REPLCONF ACK \(self.state.withLock { $0.copied })")
            channel.writeAndFlush(SourceConnection.encoded([words]), promise: nil)
        }
        self.state.withLock { $0.isAttached = true }
        defer {
            timer.cancel()
            self.state.withLock { $0.isAttached = false }
        }
        try await withTaskCancellationHandler {
            while true {
                let bytes = try await connection.bytes()
                try self.state.withLock { try $0.changes.append(bytes) }
            }
        } onCancel: {
            channel.close(promise: nil)
        }
    }

    /// Whether changes are being received.
    package var isAttached: Bool { self.state.withLock { $0.isAttached } }

    /// Returns the keys that have changed since the last call. The result's offset is below `offset` if the stream lags
    /// or is interrupted.
    package func take(upTo offset: Int64) async throws -> ChangedKeys.Round {
        let deadline = ContinuousClock.now + Self.deliveryTime
        while self.state.withLock({ $0.changes.offset < offset }), .now < deadline {
            try await Task.sleep(for: .milliseconds(5))
        }
        return try self.state.withLock { state in
            if let failure = state.failure { throw failure }
            return state.changes.take()
        }
    }

    package func acknowledge(_ round: ChangedKeys.Round) { self.state.withLock { $0.copied = round.offset } }
}
