import Dispatch

/// Runs a periodic task on a dedicated thread.
///
/// A backup blocks the threads of the shared pool with file and network calls, so a task on that pool would not wake up
/// on time.
final class Heartbeat: TaskExecutor {
    private let queue = DispatchQueue(label: "gyre.backup-heartbeat")

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        self.queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }

    /// Runs `body`, and calls `beat` at the interval until `body` ends. No call is in progress when this returns.
    static func run<Value: Sendable>(
        everySeconds seconds: Int, beat: @escaping @Sendable () async -> Void, while body: () async throws -> Value
    ) async throws -> Value {
        let executor = Heartbeat()
        let ticks = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
        let timer = DispatchSource.makeTimerSource(queue: executor.queue)
        timer.schedule(deadline: .now() + .seconds(seconds), repeating: .seconds(seconds))
        timer.setEventHandler { [continuation = ticks.continuation] in continuation.yield() }
        timer.resume()
        defer { timer.cancel() }
        let task = Task.detached(executorPreference: executor) { [stream = ticks.stream] in
            for await _ in stream { await beat() }
        }
        let result: Result<Value, any Error>
        do { result = .success(try await body()) } catch { result = .failure(error) }
        task.cancel()
        await task.value
        return try result.get()
    }
}
