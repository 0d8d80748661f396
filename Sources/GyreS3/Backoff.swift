import NIOCore

/// Capped exponential backoff with jitter.
struct Backoff: Sendable {
    let first: TimeAmount
    let cap: TimeAmount

    /// The delay after failed attempt number `attempt`, counted from 1. It is between half and all of a limit that
    /// doubles with each attempt.
    func delay(after attempt: Int, using random: inout some RandomNumberGenerator) -> TimeAmount {
        precondition(attempt >= 1)
        var limit = self.first.nanoseconds
        for _ in 1..<attempt { limit = min(limit * 2, self.cap.nanoseconds) }
        return .nanoseconds(Int64.random(in: (limit / 2)...limit, using: &random))
    }
}
