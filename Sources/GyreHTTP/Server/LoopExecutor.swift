import NIOCore

/// Runs the task of a connection on the connection's event loop.
///
/// Passing a short request to the global executor and back costs more than serving it. Work that can take long must
/// leave the loop with `offLoop`, because it would delay the loop's other connections.
final class LoopExecutor: TaskExecutor {
    private let loop: any EventLoop

    init(_ loop: any EventLoop) { self.loop = loop }

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        self.loop.execute { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}

/// Runs `work` on the global executor.
func offLoop<Result: Sendable>(_ work: () async throws -> Result) async throws -> Result {
    try await withTaskExecutorPreference(globalConcurrentExecutor, operation: work)
}
