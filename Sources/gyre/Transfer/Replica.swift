import GyreRedis
import NIOCore
import Synchronization

/// Poses as a replica of a Redis server: takes its snapshot, and then learns which keys change. Safe from any thread.
final class Replica: Sendable {
    /// The server has no snapshot for this client.
    struct Refusal: InputOutputError {
        let description: String
    }

    private struct State {
        var history = "?"
        /// From this offset, `PSYNC` asks for -1: for everything.
        var changes = ChangedKeys(offset: -2, database: nil)
        var copied: Int64 = 0
        var isAttached = true
        var failure: (any Error)?
    }

    /// The properties of a snapshot are within its first bytes.
    private static let headBytes = 4 << 10
    /// How long `take` waits for changes that are in flight.
    private static let deliveryTime = Duration.milliseconds(100)

    private let address: SourceAddress
    private let runID: Substring?
    private let state = Mutex(State())

    init(of address: SourceAddress, runID: Substring?) {
        self.address = address
        self.runID = runID
    }

    /// Connects, and asks to go on where it was. Where the server sends a snapshot instead, that goes to `save`.
    func attach(save: (ByteBuffer) throws -> Void) async throws -> SourceConnection {
        let connection = try await SourceConnection(self.address)
        guard try await connection.status().runID == self.runID else {
            throw InputError("\(self.address) \(SourceStatus.Discontinuity.restarted)")
        }
        let (history, offset) = self.state.withLock { ($0.history, $0.changes.received) }
        let reply: Reply
        do {
            _ = try await connection.ask("REPLCONF capa eof")
            // Valkey 9 breaks a snapshot off at the first TTL of a field, unless the replica reads its format. Redis refuses the option.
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
            // It ends with a mark, behind which the server sends nothing until it is acknowledged.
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

    /// Reads changes as they come, so that none pile up in the server, until its task is cancelled.
    func listen(on first: SourceConnection) async {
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
        // Only what the cluster has stored is acknowledged, since `WAIT` counts this replica like any other.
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
    var isAttached: Bool { self.state.withLock { $0.isAttached } }

    /// What has changed since the last call. The result's offset is below `offset` if the stream lags or is interrupted.
    func take(upTo offset: Int64) async throws -> ChangedKeys.Round {
        let deadline = ContinuousClock.now + Self.deliveryTime
        while self.state.withLock({ $0.changes.offset < offset }), .now < deadline {
            try await Task.sleep(for: .milliseconds(5))
        }
        return try self.state.withLock { state in
            if let failure = state.failure { throw failure }
            return state.changes.take()
        }
    }

    func acknowledge(_ round: ChangedKeys.Round) { self.state.withLock { $0.copied = round.offset } }
}
