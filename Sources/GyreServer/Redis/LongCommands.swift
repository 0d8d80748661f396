import GyreBase
import NIOCore

/// Throttles the reading of long commands while short commands are arriving. Confined to the shell's loop.
///
/// Otherwise, 32 clients that start long commands together would block the event loop for 30 ms per iteration. The
/// native protocol is not throttled, because small requests follow large ones on the same connection.
final class LongCommands {
    /// The bytes of each command that are read without throttling. All throttled commands together may also read this
    /// much in each `step` of time.
    static let stepBytes = 256 << 10
    private static let step = TimeSpan.milliseconds(1)
    /// Throttling stays active for this long after a short command, because more are likely to follow.
    private static let sharedFor = TimeSpan.milliseconds(10)

    /// Schedules the continuation of commands that take long to run.
    let turns: Turns
    private unowned let shell: NodeShell
    private var sharedUntil = Instant.start
    private var stepEnds = Instant.start
    private var bytesLeft = 0
    /// The paused connections, in the order in which they resume. While this is not empty, a step is scheduled.
    private var line = CircularBuffer<RedisConnection>()

    init(_ shell: NodeShell) { (self.shell, self.turns) = (shell, Turns(shell)) }

    /// Records that complete commands arrived in a single read.
    func noteShort() { self.sharedUntil = self.shell.now.instant.advanced(by: Self.sharedFor) }

    /// Records that more of a long command has arrived. If that exhausts the step's budget, the connection pauses until
    /// its turn.
    func note(_ bytes: Int, from connection: RedisConnection) {
        let now = self.shell.now.instant
        guard now < self.sharedUntil else { return }
        // While connections are paused, leave the next step's budget to them. Otherwise connections that stay within
        // the budget would starve them.
        if now >= self.stepEnds, self.line.isEmpty { self.beginStep() }
        self.bytesLeft -= bytes
        guard self.bytesLeft <= 0 else { return }
        // Time the step from the end of the read, because reading into new memory can take longer than a step.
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
