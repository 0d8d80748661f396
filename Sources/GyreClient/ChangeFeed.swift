import GyreBase
import GyreMessages
import NIOCore

/// The keys that change in a cluster, each at least once and with its present state. It ends only by an error, or when its task is cancelled.
public struct ChangeFeed: AsyncSequence, Sendable {
    /// What a feed fails with.
    public typealias Failure = GyreError

    fileprivate let follower: FeedFollower<KeyChange>

    /// Starts from the token, or at its first `next`.
    public func makeAsyncIterator() -> Iterator { Iterator(follower: self.follower) }

    /// Goes through the events. A key is read only after its earlier states were handed out, so its last event has its last state.
    public struct Iterator: AsyncIteratorProtocol, Sendable {
        /// See `ChangeFeed.Failure`.
        public typealias Failure = GyreError

        fileprivate var follower: FeedFollower<KeyChange>

        /// The next event; nil when the task is cancelled.
        /// - Throws: `GyreError` when the first request fails, the user may not go on, or nothing has succeeded for a minute.
        public mutating func next() async throws(GyreError) -> FeedEvent? {
            guard let event = try await self.follower.next() else { return nil }
            switch event.kind {
            case .changed(let change): return FeedEvent(kind: .changed(change), token: event.token)
            case .listAnew: return FeedEvent(kind: .listAnew, token: event.token)
            case .position(let nodes): return FeedEvent(kind: .position(waitsFor: nodes), token: event.token)
            }
        }
    }
}

extension GyreClient {
    /// The change feed. It needs `list` on the bucket, or on all, and has the keys that the user may read.
    /// - Parameters:
    ///   - bucket: nil for all.
    ///   - prefix: what the keys begin with.
    ///   - token: that of the last event that was dealt with; nil to begin now.
    /// - Throws: `badRequest` for a token that is none, and for a name above its limit.
    public func changes(bucket: String? = nil, prefix: String = "", from token: String? = nil) throws(GyreError)
        -> ChangeFeed
    {
        try self.changes(bucket: bucket, prefix: prefix, from: token, keysOnly: false)
    }

    /// The change feed, as `changes(bucket:prefix:from:)`. With `keysOnly`, values are not transferred, and a change has
    /// only its `bucket`, `key` and `isDeleted`.
    public func changes(
        bucket: String? = nil, prefix: String = "", from token: String? = nil, keysOnly: Bool
    ) throws(GyreError) -> ChangeFeed {
        let timeout = max(Duration.seconds(5), self.options.timeout)
        let ask: FeedAsk = { request throws(GyreError) in try await self.call(request, timeout: timeout) }
        let clock: FeedClock = { response throws(GyreError) in
            try await self.expiryTime(for: response, timeout: timeout)
        }
        let read: FeedFollower<KeyChange>.Read = { key, _ throws(GyreError) in
            var change = try await KeyChange(reading: key, isKeyOnly: keysOnly, ask: ask, clock: clock)
            change.decoder = self.decoder
            return FeedRead(change: change, bytes: change.record.readableBytes)
        }
        let follower = try FeedFollower<KeyChange>(
            bucket: bucket.map(Self.bucketName), prefix: ByteBuffer(string: prefix), from: token, ask: ask, read: read)
        return ChangeFeed(follower: follower)
    }
}
