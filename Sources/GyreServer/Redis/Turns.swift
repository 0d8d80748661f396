import GyreBase
import NIOCore

/// A queue of work that has used up its time slice on the loop, and continues after other clients have been served. All
/// queued work shares the following slices, so many slow commands delay a client no more than one does. Confined to the
/// shell's loop.
final class Turns {
    /// How long one event may occupy the loop. A step that has already begun runs to completion.
    fileprivate static let span = TimeSpan.milliseconds(20)
    /// The pause between slices. The loop polls its sockets only when no task is due.
    private static let pause = TimeAmount.milliseconds(1)

    private unowned let shell: NodeShell
    /// While this is not empty, a slice is scheduled or running.
    private var line = CircularBuffer<() -> Void>()

    init(_ shell: NodeShell) { self.shell = shell }

    fileprivate func append(_ body: @escaping () -> Void) {
        self.line.append(body)
        if self.line.count == 1 { self.runLater() }
    }

    /// Schedules the next slice. The pause starts after this turn's writes, which may take longer than the pause
    /// itself.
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
