import GyreBase
import GyreExecutor
import GyreMessages
import GyreRedis
import Logging
import NIOCore

/// Receives the pipeline of a client that reads no reply until it has sent all commands
/// (docs/internals/transactions.md#pipelines).
extension RedisConnection {
    /// The state of a connection whose backlog has exceeded its limit. Such a connection runs no further command.
    final class Overflow {
        fileprivate enum Phase {
            /// The client has not yet read the replies of the commands that have run.
            case awaitingReader
            /// The client has begun to read, but the end of its pipeline may still be in transit.
            case awaitingInput
            case replying
        }

        fileprivate var phase = Phase.awaitingReader
        /// The number of discarded commands that have not been answered yet.
        fileprivate var unansweredCount = 0
    }

    /// How long `Overflow.Phase.awaitingInput` lasts.
    private static let transitTime = TimeAmount.milliseconds(500)
    private static let refusalsPerWrite = 512
    private static let overflowReply = ByteBuffer(
        string: "-OVERLOADED the pipeline exceeds the node's --memory limit, so this command was not run; "
            + "send fewer commands before reading replies\r\n")

    /// The number of whole mebibytes received so far. Rounding down ensures that a client cannot keep its backlog in
    /// memory indefinitely by sending a trickle of bytes.
    var inputProgress: Int { self.overflow == nil ? self.receivedBytes >> 20 : 0 }

    /// Whether the connection may stay paused until the client reads its replies. Other pauses end without the client's
    /// help.
    private var isBlockedByReplies: Bool {
        guard self.isReadingPaused, !self.isClosing, self.waitsForReader else { return false }
        return !self.isWritable || self.client.isPaused || self.isAnswered && !self.waitsForTurn
    }

    /// The size limit of this connection's backlog: the free memory minus a quarter of the budget. The limit falls as
    /// the backlog grows, so a backlog leaves at least its own size, plus that quarter, for other clients.
    private var backlogBytesMax: Int {
        max(Reservation.freeBytes, self.shell.memory.left - self.shell.memory.most / 4)
    }

    func regulateInput() {
        if let overflow = self.overflow { return self.refuseCommands(overflow) }
        guard self.isBlockedByReplies else { return self.setReceiving(!self.isReadingPaused) }
        self.setReceiving(self.backlog.bytes < self.backlogBytesMax)
        if !self.isReceiving { self.watchFullBacklog() }
    }

    private func setReceiving(_ isReceiving: Bool) {
        guard isReceiving != self.isReceiving else { return }
        self.isReceiving = isReceiving
        self.setAutoRead(isReceiving)
    }

    /// Moves a piece of the backlog to the parser. Returns false if the backlog is empty.
    func refillParser() -> Bool {
        guard let piece = self.backlog.popFirst() else { return false }
        self.parser.append(piece)
        if self.shell.isTurnOver { self.readOnLater() }
        return true
    }

    // MARK: - Overflow

    /// Refuses the rest of the pipeline if the backlog stays full and the client reads no replies. Such a client would
    /// otherwise wait forever, whereas a client that reads while it sends is only slowed down.
    private func watchFullBacklog() {
        guard let context = self.context else { return }
        let watch = self.backlogWatch ?? StallWatch()
        self.backlogWatch = watch
        watch.begin(on: context.eventLoop, span: self.shell.limits.respBacklogTimeout) { [weak self] in
            guard let self, let context = self.context, self.isBlockedByReplies else { return nil }
            // Other clients may have released memory.
            self.setReceiving(self.backlog.bytes < self.backlogBytesMax)
            return self.isReceiving ? nil : self.output.handedBytes - context.pendingBytes
        } onStall: { [weak self] in
            self?.beginOverflow()
        }
    }

    private func beginOverflow() {
        self.shell.readClock()
        self.shell.counters.slowReaders += 1
        self.shell.counters.record(.other, .overloaded, took: .zero)
        self.shell.notice(
            "refused the rest of a pipeline that exceeds its share of --memory",
            [
                "bytes": "\(self.backlog.bytes)", "limit": "\(self.backlogBytesMax)",
                "memory": "\(self.shell.memory.most)", "remote": "\(self.remote)",
            ], level: .warning)
        self.overflow = Overflow()
        self.regulateInput()
    }

    /// Answers each remaining command with an error. Closing at once would make client libraries send the pipeline
    /// again, including the commands that have run. The connection ends afterwards, because a discarded command may
    /// have been a `SELECT`, `MULTI` or `EXEC`.
    private func refuseCommands(_ overflow: Overflow) {
        do { overflow.unansweredCount += try self.discardCommands() } catch { self.refuseBytes("\(error)") }
        self.chargeCommands()
        self.setReceiving(!self.waitsForTurn || self.isClosing)
        guard !self.isClosing, !self.waitsForTurn, self.isAnswered, !self.client.isPaused, self.output.unsentBytes == 0
        else { return }
        switch overflow.phase {
        case .awaitingReader:
            overflow.phase = .awaitingInput
            self.shell.loop.assumeIsolated().scheduleTask(in: Self.transitTime) { [weak self] in
                overflow.phase = .replying
                self?.resumeReading()
            }
        case .awaitingInput: break
        case .replying:
            let count = min(overflow.unansweredCount, Self.refusalsPerWrite)
            overflow.unansweredCount -= count
            self.note(self.output.append(Self.overflowReply, times: count))
            if overflow.unansweredCount == 0 { self.endAfterReplies() }
        }
    }

    /// Discards complete commands until none is left or the turn is over, and returns their number.
    private func discardCommands() throws(ParseError) -> Int {
        var count = 0
        while !self.waitsForTurn {
            if try self.parser.next() {
                self.parser.consume()
                count += 1
            } else if !self.refillParser() {
                break
            }
        }
        return count
    }
}
