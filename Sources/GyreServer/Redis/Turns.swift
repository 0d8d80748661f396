import GyreBase
import NIOCore

/// Work that has had its turn of the loop, and goes on when others have been served. All of it shares the next turns, so one client waits no longer
/// for many of its kind than for one. Confined to the shell's loop.
final class Turns {
    /// How long an event may have the loop, but for the step that it has begun.
    fileprivate static let span = TimeSpan.milliseconds(20)
    /// The loop looks at its sockets only when no task is due.
    private static let pause = TimeAmount.milliseconds(1)

    private unowned let shell: NodeShell
    /// A turn is due, or under way, while anything is here.
    private var line = CircularBuffer<() -> Void>()

    init(_ shell: NodeShell) { self.shell = shell }

    fileprivate func append(_ body: @escaping () -> Void) {
        self.line.append(body)
        if self.line.count == 1 { self.runLater() }
    }

    /// The pause begins behind the writes of this turn, which may take longer than it.
    private func runLater() {
        let (shell, loop) = (self.shell, self.shell.loop.assumeIsolated())
        loop.execute { loop.scheduleTask(in: Self.pause) { withExtendedLifetime(shell) { self.run() } } }
    }

    private func run() {
        self.shell.readClock()
        let end = self.shell.now.instant.advanced(by: Self.span)
        while let body = self.line.first {
            body()
            self.line.removeFirst()
            self.shell.readClock()
            if self.shell.now.instant >= end { break }
        }
        if !self.line.isEmpty { self.runLater() }
    }
}

extension NodeShell {
    var isTurnOver: Bool { self.clock.reading().now.instant.since(self.now.instant) >= Turns.span }

    func goOnLater(_ body: @escaping () -> Void) { self.longCommands.turns.append(body) }
}
