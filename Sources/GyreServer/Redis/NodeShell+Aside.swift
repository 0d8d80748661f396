import Dispatch
import GyreWire
import NIOCore
import Synchronization

extension NodeShell {
    /// The queue for slow work outside the loop. It runs one job at a time, because each may use hundreds of MiB.
    private static let aside = DispatchQueue(label: "gyre.collections")
    /// The queue for encoding long frames. It is separate from `aside`, where a job on a collection can take seconds.
    private static let frames = DispatchQueue(label: "gyre.frames")

    func doAside<Result: Sendable>(_ work: @escaping @Sendable () -> Result, then: @escaping (Result) -> Void) {
        let done = self.loop.makePromise(of: Result.self)
        done.futureResult.assumeIsolated().whenSuccess {
            self.readClock()
            then($0)
        }
        Self.aside.async { done.succeed(work()) }
    }

    /// Encodes a long frame on another thread.
    func encodeAside(
        _ encode: @escaping @Sendable () throws -> FrameParts
    ) -> EventLoopFuture<FrameParts> {
        let done = self.loop.makePromise(of: FrameParts.self)
        Self.frames.async { done.completeWith(Result { try encode() }) }
        return done.futureResult
    }

    func freeAside(_ value: some Sendable) {
        let last = Mutex(Optional(value))
        // Wait for the caller to release its reference, so that the last one is released on the `aside` queue.
        self.loop.execute { Self.aside.async { last.withLock { $0 = nil } } }
    }

    /// Waits for the jobs on the background queues. Call this before the loop stops, because they report to it.
    static func finishAside() async {
        for queue in [self.aside, self.frames] {
            await withCheckedContinuation { continuation in queue.async { continuation.resume() } }
        }
    }
}
