import GyreBase
import GyreMessages
public import NIOCore

/// One page of a listing.
public struct NamePage: Hashable, Sendable {
    /// The keys, sorted by token, or the bucket names, sorted bytewise.
    public let names: [ByteBuffer]
    /// The opaque cursor for the next page; nil after the last page. Cursors do not expire.
    public let cursor: String?
}

extension GyreClient {
    /// The default timeout of a page as a multiple of the usual timeout. A page scans up to 65,536 objects on each
    /// owner.
    static let timeoutFactor = 10

    /// Returns one page of the keys of `bucket`, excluding deleted and expired keys.
    ///
    /// If you follow `cursor` until it is nil, every key that existed throughout the listing is returned at least once.
    /// Keys that were created or deleted during the listing may or may not be returned. A page may have fewer than
    /// `limit` keys, or none, even if more pages follow.
    ///
    /// - Parameters:
    ///   - bucket: the bucket to list.
    ///   - prefix: only keys with this prefix are returned.
    ///   - cursor: the cursor of the previous page; nil for the first page.
    ///   - limit: the maximum number of keys in the page, from 1 to 10,000.
    ///   - timeout: the time limit for this page. The default is ten times `ClientOptions.timeout`.
    /// - Throws: `GyreError`. Its code is `unavailable` if fewer than R owners of some partition are reachable.
    public func keys(
        bucket: String, prefix: ByteBuffer = ByteBuffer(), cursor: String? = nil, limit: Int = 1_000,
        timeout: Duration? = nil
    ) async throws(GyreError) -> NamePage {
        try await self.list(ByteBuffer(string: bucket), prefix, cursor, limit, timeout)
    }

    /// Returns one page of the names of buckets that contain keys. A name may appear again on a later page.
    ///
    /// - Throws: the same errors as `keys`.
    public func bucketNames(
        cursor: String? = nil, limit: Int = 1_000, timeout: Duration? = nil
    ) async throws(GyreError) -> NamePage {
        try await self.list(nil, ByteBuffer(), cursor, limit, timeout)
    }

    private func list(
        _ bucket: ByteBuffer?, _ prefix: ByteBuffer, _ cursor: String?, _ limit: Int, _ timeout: Duration?
    ) async throws(GyreError) -> NamePage {
        guard (1...ListRequest.limitMax).contains(limit) else {
            throw GyreError(.badRequest, "the page size must be 1 to \(ListRequest.limitMax), not \(limit)")
        }
        guard prefix.readableBytes <= ObjectName.keyBytesMax else {
            throw GyreError(.badRequest, "a prefix must be at most \(ObjectName.keyBytesMax) bytes long")
        }
        if let bucket, !(1...ObjectName.bucketBytesMax).contains(bucket.readableBytes) {
            throw GyreError(.badRequest, "a bucket name must be 1 to \(ObjectName.bucketBytesMax) bytes long")
        }
        var position = ListPosition.start
        if let cursor {
            guard let number = UInt64(cursor), let from = ListPosition(rawValue: number) else {
                throw GyreError(
                    .badRequest, "invalid cursor '\(cursor.prefix(40))'",
                    try: "use a cursor returned by a previous listing")
            }
            position = from
        }
        let request = ListRequest(bucket: bucket, prefix: prefix, from: position, limit: UInt32(limit))
        let pageTimeout = timeout ?? self.options.timeout * Self.timeoutFactor
        guard case .listed(let page) = try await self.call(.list(request), timeout: pageTimeout) else {
            throw Self.unexpectedResponse
        }
        return NamePage(names: page.names, cursor: page.next.map { String($0.rawValue) })
    }
}
