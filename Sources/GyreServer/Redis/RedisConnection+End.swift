import GyreBase
import GyreExecutor
import GyreRedis
import Logging
import NIOCore

/// Handling incomplete commands, and closing the connection.
extension RedisConnection {
    /// Buffered input up to this size is not charged to the memory budget. It is enough for ordinary commands.
    private static let commandBytesFree = 64 << 10

    /// Charges the parser's buffer to the memory budget. If a command does not fit, the client gets an error and is
    /// disconnected. A paused connection is exempt, because its buffer does not grow.
    func chargeCommands() {
        let (buffered, before) = (self.parser.bufferedBytes, self.unparsed.bytes)
        let bytes = buffered > Self.commandBytesFree ? buffered + self.parser.indexBytes : 0
        guard bytes != before else { return }
        self.unparsed.bytes = bytes
        guard bytes > 0, self.shell.requests.bytes > self.shell.requests.most else { return }
        guard !self.isReadingPaused || self.overflow != nil else { return }
        self.shell.counters.record(.other, .overloaded, took: .zero)
        self.client.reply(.overloaded)
        self.endAfterReplies()
    }

    /// Reports received bytes to `LongCommands`, after the commands that they completed have been started.
    func noteInput(_ bytes: Int, beginsCommand: Bool) {
        let buffered = self.parser.bufferedBytes
        if buffered == 0, beginsCommand {
            self.shell.longCommands.noteShort()
        } else if buffered >= LongCommands.stepBytes, !self.isReadingPaused {
            self.shell.longCommands.note(bytes, from: self)
        }
    }

    /// Closes the connection if the client stalls in the middle of a command.
    func watchCommand() {
        guard self.parser.bufferedBytes > 0, let context = self.context else { return }
        let watch = self.commandWatch ?? StallWatch()
        self.commandWatch = watch
        guard !watch.isLooking else { return }
        watch.begin(on: context.eventLoop, span: self.shell.limits.respCommandTimeout) { [weak self] in
            // The client is not at fault while the node has paused reading.
            guard let self, !self.isClosing, !self.isReadingPaused, self.parser.bufferedBytes > 0 else { return nil }
            return self.receivedBytes
        } onStall: { [weak self] in
            guard let self else { return }
            self.refuseBytes("timed out waiting for the rest of the command")
        }
    }

    // MARK: - End

    /// Stops reading, and closes the connection once all pending commands are answered.
    func endAfterReplies() {
        self.isClosing = true
        self.parser = CommandParser(limits: self.shell.limits.resp)
        self.backlog.removeAll()
        self.chargeCommands()
        self.announceOutput()
        self.client.leave()
    }

    /// Closes a connection that sent an HTTP request, because any web page can make a browser send Redis commands to
    /// this port in a request body. The lines that were already parsed are answered, and no further line is read.
    func refuseBrowser() {
        self.shell.counters.framesRejected += 1
        self.shell.notice(
            "closed a connection that sent an HTTP request to the Redis port", ["remote": "\(self.remote)"])
        self.endAfterReplies()
    }

    /// Replies with a protocol error and closes the connection.
    func refuseBytes(_ reason: String) {
        self.shell.counters.framesRejected += 1
        self.client.reply(.error("ERR Protocol error: \(reason)"))
        self.endAfterReplies()
    }
}
