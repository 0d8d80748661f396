import Dispatch
import NIOCore
import Synchronization

extension NodeShell {
    /// One job at a time, since each may take hundreds of MiB.
    private static let aside = DispatchQueue(label: "gyre.collections")

    func doAside<Result: Sendable>(_ work: @escaping @Sendable () -> Result, then: @escaping (Result) -> Void) {
        let done = self.loop.makePromise(of: Result.self)
        done.futureResult.assumeIsolated().whenSuccess {
            self.readClock()
            then($0)
        }
        Self.aside.async { done.succeed(work()) }
    }

    func freeAside(_ value: some Sendable) {
        let last = Mutex(Optional(value))
        // Only when the caller has let go of it.
        self.loop.execute { Self.aside.async { last.withLock { $0 = nil } } }
    }

    /// Waits for the jobs that were handed in, whose results need the loop.
    static func finishAside() async {
        await withCheckedContinuation { continuation in self.aside.async { continuation.resume() } }
    }
}
