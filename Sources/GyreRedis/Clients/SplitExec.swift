import GyreBase
import GyreData
import GyreMessages

/// An `EXEC` without `WATCH` that is too large for one transaction. Libraries wrap whole pipelines in `MULTI`, so it
/// runs as several consecutive transactions instead of failing.
final class SplitExec {
    /// The maximum number of commands in one part, so that locks are held only briefly.
    private static let commandsMax = 2_048
    /// The pause before a part is retried when the node is overloaded, and the maximum number of retries.
    private static let (pause, triesMax) = (TimeSpan.milliseconds(50), 200)

    private let whole: Batch
    private var parts: [Batch.Part] { self.whole.parts }
    private let service: RedisService
    private let done: (Result<[Reply], Batch.Refusal>) -> Void
    private var replies: [Reply] = []
    private var reservation: Reservation
    private var size: Int
    private var tries = 0

    private init(
        _ whole: Batch, _ service: RedisService, _ done: @escaping (Result<[Reply], Batch.Refusal>) -> Void
    ) {
        (self.whole, self.service, self.done) = (whole, service, done)
        self.size = min(Self.commandsMax, whole.parts.count / 2)
        self.reservation = Reservation(in: service.memory)
    }

    /// Runs a batch. If it is too large and may be split, runs it in parts.
    static func run(_ batch: Batch, _ service: RedisService, done: @escaping (Result<[Reply], Batch.Refusal>) -> Void) {
        batch.run { result in
            guard case .failure(let refusal) = result, refusal.cause == .tooLarge, batch.watch == nil,
                batch.parts.count > 1
            else { return done(result) }
            service.host.count(.split)
            service.outliving += 1
            SplitExec(batch, service, done).runNext()
        }
    }

    private func runNext() {
        let parts = Array(self.parts[self.replies.count...].prefix(self.size))
        guard !parts.isEmpty else { return self.end(.success(self.replies)) }
        let calls = Array(self.whole.calls[self.replies.count...].prefix(self.size))
        let batch = Batch(parts, calls, of: self.whole.user, self.service)
        batch.earlierReplyBytes = self.reservation.bytes
        batch.run { result in
            switch result {
            case .success(let replies):
                self.replies += replies
                self.reservation.bytes += replies.reduce(0) { $0 + $1.bytesExpected }
                self.tries = 0
            case .failure(let refusal) where refusal.cause == .tooLarge && parts.count > 1: self.size = parts.count / 2
            case .failure(let refusal) where refusal.reply == .overloaded && self.tries < Self.triesMax:
                self.tries += 1
            case .failure(let refusal):
                guard !self.replies.isEmpty else { return self.end(result) }
                self.replies += Array(repeating: refusal.reply, count: parts.count)
                self.replies += Array(repeating: .earlierWriteFailed, count: self.parts.count - self.replies.count)
            }
            guard self.tries > 0 else { return self.service.host.goOnLater(self.runNext) }
            self.service.host.schedule(after: Self.pause, self.runNext)
        }
    }

    private func end(_ result: Result<[Reply], Batch.Refusal>) {
        self.service.outliving -= 1
        self.reservation.bytes = 0
        self.done(result)
    }
}

extension Reply {
    /// The reply to a command that was skipped because an earlier part of a split `EXEC` failed.
    static let earlierWriteFailed = Reply.error(
        "UNAVAILABLE an earlier write of this transaction failed; this command was not run")
}
