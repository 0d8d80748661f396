import NIOCore

/// The keys of a bucket or the names of buckets, one after another; the next page is asked for when the last one is used up.
public struct NameSequence: AsyncSequence, Sendable {
    /// What a listing fails with.
    public typealias Failure = GyreError

    /// Gives a page from a cursor on.
    typealias Pages = @Sendable (_ cursor: String?) async throws(GyreError) -> NamePage

    let pages: Pages
    /// Whether a name that came on an earlier page is left out.
    let isDistinct: Bool

    /// Starts from the beginning.
    public func makeAsyncIterator() -> Iterator { Iterator(pages: self.pages, isDistinct: self.isDistinct) }

    /// Goes through the names once.
    public struct Iterator: AsyncIteratorProtocol {
        /// See `NameSequence.Failure`.
        public typealias Failure = GyreError

        let pages: Pages
        let isDistinct: Bool
        private var page: [ByteBuffer] = []
        private var cursor: String?
        private var isLast = false
        /// Bytes, because two names that differ only in their Unicode normalization are equal as strings.
        private var seen: Set<[UInt8]> = []

        init(pages: @escaping Pages, isDistinct: Bool) {
            self.pages = pages
            self.isDistinct = isDistinct
        }

        /// The next name; nil after the last.
        /// - Throws: `GyreError`; what came before is still true, and a new listing starts from the beginning.
        public mutating func next() async throws(GyreError) -> String? {
            while true {
                while let bytes = self.page.popLast() {
                    guard let name = String(validating: bytes.readableBytesView, as: UTF8.self) else {
                        throw GyreError(
                            .badRequest, "a key or bucket name is not valid UTF-8: \(String(buffer: bytes))",
                            try: "use keys(bucket:) or bucketNames(), which return names as bytes")
                    }
                    if !self.isDistinct || self.seen.insert(Array(name.utf8)).inserted { return name }
                }
                if self.isLast { return nil }
                let page = try await self.pages(self.cursor)
                self.page = page.names.reversed()
                self.cursor = page.cursor
                self.isLast = page.cursor == nil
            }
        }
    }
}

extension GyreClient {
    /// All keys of `bucket`, page by page, tombstones and expired values left out.
    ///
    /// Every key comes that was there all the while; keys that came or went meanwhile may come or not, and a key may come twice when
    /// the members of the cluster change.
    /// - Parameters:
    ///   - bucket: the bucket to list.
    ///   - prefix: what the keys begin with.
    ///   - pageSize: keys that are asked for at once, 1 to 10,000.
    ///   - timeout: for each page; ten times `ClientOptions.timeout` unless given.
    public func allKeys(
        bucket: String, prefix: String = "", pageSize: Int = 1_000, timeout: Duration? = nil
    ) -> NameSequence {
        let pages: NameSequence.Pages = { cursor throws(GyreError) in
            try await self.keys(
                bucket: bucket, prefix: ByteBuffer(string: prefix), cursor: cursor, limit: pageSize, timeout: timeout)
        }
        return NameSequence(pages: pages, isDistinct: false)
    }

    /// The names of all buckets that have keys, each once.
    /// - Parameters:
    ///   - pageSize: names that are asked for at once, 1 to 10,000.
    ///   - timeout: for each page; ten times `ClientOptions.timeout` unless given.
    public func allBucketNames(pageSize: Int = 1_000, timeout: Duration? = nil) -> NameSequence {
        let pages: NameSequence.Pages = { cursor throws(GyreError) in
            try await self.bucketNames(cursor: cursor, limit: pageSize, timeout: timeout)
        }
        return NameSequence(pages: pages, isDistinct: true)
    }
}
