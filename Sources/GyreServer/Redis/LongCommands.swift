import GyreBase
import NIOCore

/// Reads long commands in steps while short ones come. Confined to the shell's loop.
///
/// Otherwise, 32 clients that start long commands together would block the event loop for 30 ms per iteration. The
/// native protocol is not throttled, because small requests follow large ones on the same connection.
final class LongCommands {
    /// So much of a command is read at once, and then so much of all of them together in each step.
    static let stepBytes = 256 << 10
    private static let step = TimeSpan.milliseconds(1)
    /// So long after a short command others are likely to follow.
    private static let sharedFor = TimeSpan.milliseconds(10)

    /// Where they go on that take long to run.
    let turns: Turns
    private unowned let shell: NodeShell
    private var sharedUntil = Instant.start
    private var stepEnds = Instant.start
    private var bytesLeft = 0
    /// Who is read next; a step is due while anybody is here.
    private var line = CircularBuffer<RedisConnection>()

    init(_ shell: NodeShell) { (self.shell, self.turns) = (shell, Turns(shell)) }

    /// Whole commands have come in one piece.
    func noteShort() { self.sharedUntil = self.shell.now.instant.advanced(by: Self.sharedFor) }

    /// More of a long command has come. Where that was enough for now, its connection is not read until its turn.
    func note(_ bytes: Int, from connection: RedisConnection) {
        let now = self.shell.now.instant
        guard now < self.sharedUntil else { return }
        // While any wait, the next step is theirs: or senders that never use one up would keep them out.
        if now >= self.stepEnds, self.line.isEmpty { self.beginStep() }
        self.bytesLeft -= bytes
        guard self.bytesLeft <= 0 else { return }
        // From its end: reading into new memory can take longer than a step.
        self.stepEnds = now.advanced(by: Self.step)
        connection.waitsForTurn = true
        connection.pauseReading()
        self.line.append(connection)
        if self.line.count == 1 { self.stepLater() }
    }

    private func beginStep() {
        (self.stepEnds, self.bytesLeft) = (self.shell.now.instant.advanced(by: Self.step), Self.stepBytes)
    }

    private func stepLater() {
        let left = self.stepEnds.since(self.shell.now.instant)
        self.shell.loop.assumeIsolated().scheduleTask(in: .nanoseconds(left.nanoseconds)) { [shell = self.shell] in
            shell.readClock()
            guard shell.now.instant >= self.stepEnds else { return self.stepLater() }
            guard let connection = self.line.popFirst() else { return }
            self.beginStep()
            if !self.line.isEmpty { self.stepLater() }
            connection.waitsForTurn = false
            connection.resumeReading()
        }
    }
}
