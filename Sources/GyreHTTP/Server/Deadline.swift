import GyreBase
import GyreClient
import GyreMessages
import NIOCore

extension Answer {
    /// Returns the result of `work`, or refuses with status 503 after `timeout`. The work then continues, because a
    /// write to a stalled disk cannot be canceled.
    static func within(
        _ timeout: TimeSpan, on loop: any EventLoop, _ work: @escaping @Sendable () async throws -> Answer
    ) async throws -> Answer {
        let promise = loop.makePromise(of: Answer.self)
        let timer = loop.scheduleTask(in: .nanoseconds(timeout.nanoseconds)) {
            let error = GyreError(
                .timeout,
                "the change did not complete within \(timeout.wholeMilliseconds) ms; it may still take effect",
                try: "run 'gyre status' to see whether the node's disk is stalled", mayHaveHappened: true)
            promise.fail(Refusal(error))
        }
        defer { timer.cancel() }
        promise.completeWithTask(work)
        return try await promise.futureResult.get()
    }
}
