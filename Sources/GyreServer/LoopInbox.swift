import NIOCore

/// Runs work from the storage and socket threads on the node's loop, in order.
///
/// A NIO loop polls its sockets only when no task is pending. If each storage reply triggers another request, that
/// never happens, and clients and peers starve. This work therefore pauses briefly after each time slice.
///
/// `@unchecked Sendable`: the mutable state is accessed only on the loop.
final class LoopInbox: @unchecked Sendable {
    private static let slice = TimeAmount.milliseconds(10)
    private static let pause = TimeAmount.microseconds(50)

    let loop: any EventLoop
    private var spent = TimeAmount.zero
    /// The work that waits for a pause to end. While this is not empty, the end of a pause is scheduled.
    private var waiting = CircularBuffer<() -> Void>()

    init(_ loop: any EventLoop) { self.loop = loop }

    /// Queues `work`. Any thread may call this.
    func submit(_ work: @escaping @Sendable () -> Void) {
        self.loop.execute {
            guard !self.waiting.isEmpty || self.spent >= Self.slice else { return self.run(work) }
            self.waiting.append(work)
            if self.waiting.count == 1 { self.beginPause() }
        }
    }

    private func run(_ work: () -> Void) {
        let began = NIODeadline.now()
        work()
        self.spent += NIODeadline.now() - began
    }

    private func beginPause() {
        // Start the timer after the pending tasks, which may take longer than the pause.
        self.loop.execute {
            self.loop.scheduleTask(in: Self.pause) { self.endPause() }.futureResult.whenFailure { _ in
                // The loop is shutting down, so run the remaining work now.
                while let work = self.waiting.popFirst() { work() }
            }
        }
    }

    private func endPause() {
        self.spent = .zero
        while self.spent < Self.slice, let work = self.waiting.popFirst() { self.run(work) }
        if !self.waiting.isEmpty { self.beginPause() }
    }
}
