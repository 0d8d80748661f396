import GyreBase
import GyreData
import GyreRedis
import Logging
import NIOCore

/// Commands that are not whole, and the end.
extension RedisConnection {
    /// Bytes of commands that are not whole or not begun up to which nothing is charged; enough for ordinary ones.
    private static let commandBytesFree = 64 << 10

    /// Charges what the parser holds; a client whose command does not fit is told so, and its connection ends. What waits until it is read
    /// again grows no more, and stays.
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

    /// So many bytes have come, and the commands that they made whole are begun.
    func noteInput(_ bytes: Int, beginsCommand: Bool) {
        let buffered = self.parser.bufferedBytes
        if buffered == 0, beginsCommand {
            self.shell.longCommands.noteShort()
        } else if buffered >= LongCommands.stepBytes, !self.isReadingPaused {
            self.shell.longCommands.note(bytes, from: self)
        }
    }

    /// Closes the connection when its client does not end the command that it has begun.
    func watchCommand() {
        guard self.parser.bufferedBytes > 0, let context = self.context else { return }
        let watch = self.commandWatch ?? StallWatch()
        self.commandWatch = watch
        guard !watch.isLooking else { return }
        watch.begin(on: context.eventLoop, span: self.shell.limits.respCommandTimeout) { [weak self] in
            // While it is not read the client has no part in what happens.
            guard let self, !self.isClosing, !self.isReadingPaused, self.parser.bufferedBytes > 0 else { return nil }
            return self.receivedBytes
        } onStall: { [weak self] in
            guard let self else { return }
            self.refuseBytes("timed out waiting for the rest of the command")
        }
    }

    // MARK: - End

    /// Reads no more, and closes when everything that was asked is answered.
    func endAfterReplies() {
        self.isClosing = true
        self.parser = CommandParser(limits: self.shell.limits.resp)
        self.backlog.removeAll()
        self.chargeCommands()
        self.announceOutput()
        self.client.leave()
    }

    /// Ends the connection of a browser: a web page anywhere can make its visitors' browsers send lines of its choice here, in the
    /// body of a request. What its head led to is answered, and no further line is read.
    func refuseBrowser() {
        self.shell.counters.framesRejected += 1
        self.shell.notice(
            "closed a connection that sent an HTTP request to the Redis port", ["remote": "\(self.remote)"])
        self.endAfterReplies()
    }

    /// Ends the connection of a client whose bytes make no sense.
    func refuseBytes(_ reason: String) {
        self.shell.counters.framesRejected += 1
        self.client.reply(.error("ERR Protocol error: \(reason)"))
        self.endAfterReplies()
    }
}
