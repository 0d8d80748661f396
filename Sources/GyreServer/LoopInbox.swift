import NIOCore

/// Work that the disk and the threads for sockets hand to the node's loop, done in order.
///
/// A loop of NIO looks at its sockets only when no task is left. While each answer of the disk leads to the next request, that is never, and neither
/// clients nor peers are heard. So this work pauses for a moment after each slice. `@unchecked Sendable`: what changes is touched on the loop only.
final class LoopInbox: @unchecked Sendable {
    private static let slice = TimeAmount.milliseconds(10)
    private static let pause = TimeAmount.microseconds(50)

    let loop: any EventLoop
    private var spent = TimeAmount.zero
    /// The end of a pause is due while anything is here.
    private var waiting = CircularBuffer<() -> Void>()

    init(_ loop: any EventLoop) { self.loop = loop }

    /// From any thread.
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
        // Behind the tasks that are there, which may take longer than the pause.
        self.loop.execute {
            self.loop.scheduleTask(in: Self.pause) { self.endPause() }.futureResult.whenFailure { _ in
                // The loop ends.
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
