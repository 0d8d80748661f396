import GyreBase
import GyreMessages
import NIOCore

/// A stream of the keys that change in a cluster. Each changed key appears at least once, with its current state. The
/// stream ends only when an error occurs or its task is cancelled.
public struct ChangeFeed: AsyncSequence, Sendable {
    /// The type of error that the feed throws.
    public typealias Failure = GyreError

    fileprivate let follower: FeedFollower<KeyChange>

    /// Creates an iterator that starts at the feed's token or, without a token, at the first call of `next`.
    public func makeAsyncIterator() -> Iterator { Iterator(follower: self.follower) }

    /// Iterates over the events of a feed. A key is read only after its earlier events have been delivered, so its last
    /// event has its latest state.
    public struct Iterator: AsyncIteratorProtocol, Sendable {
        /// See `ChangeFeed.Failure`.
        public typealias Failure = GyreError

        fileprivate var follower: FeedFollower<KeyChange>

        /// Returns the next event, or nil if the task is cancelled.
        ///
        /// - Throws: `GyreError` if the first request fails, the user loses access, or no request has succeeded for a
        ///   minute.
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
    /// Returns the change feed. It requires the `list` permission on the bucket, or on all buckets, and includes only
    /// keys that the user may read.
    ///
    /// - Parameters:
    ///   - bucket: the bucket to follow; nil for all buckets.
    ///   - prefix: only keys with this prefix are reported.
    ///   - token: the token of the last event that you processed; nil to start from now.
    /// - Throws: `badRequest` if the token is invalid, or the bucket name or prefix is too long.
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
