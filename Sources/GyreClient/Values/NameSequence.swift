import NIOCore

/// A sequence of the keys of a bucket, or of bucket names. It fetches the next page when the current one is exhausted.
public struct NameSequence: AsyncSequence, Sendable {
    /// The type of error that a listing throws.
    public typealias Failure = GyreError

    /// Fetches the page that starts at a cursor.
    typealias Pages = @Sendable (_ cursor: String?) async throws(GyreError) -> NamePage

    let pages: Pages
    /// Whether to skip names that appeared on an earlier page.
    let isDistinct: Bool

    /// Creates an iterator that starts at the first page.
    public func makeAsyncIterator() -> Iterator { Iterator(pages: self.pages, isDistinct: self.isDistinct) }

    /// Iterates over the names of a listing.
    public struct Iterator: AsyncIteratorProtocol {
        /// See `NameSequence.Failure`.
        public typealias Failure = GyreError

        let pages: Pages
        let isDistinct: Bool
        private var page: [ByteBuffer] = []
        private var cursor: String?
        private var isLast = false
        /// The names returned so far. They are stored as bytes, because names that differ only in their Unicode
        /// normalization are equal as strings.
        private var seen: Set<[UInt8]> = []

        init(pages: @escaping Pages, isDistinct: Bool) {
            self.pages = pages
            self.isDistinct = isDistinct
        }

        /// Returns the next name, or nil after the last one.
        ///
        /// - Throws: `GyreError`. The names returned so far remain valid. A new listing starts from the beginning.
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
    /// Returns all keys of `bucket`, excluding deleted and expired keys. They are fetched one page at a time.
    ///
    /// Every key that exists throughout the listing is returned. Keys that are created or deleted during the listing
    /// may or may not be returned. A key may appear twice if the members of the cluster change.
    ///
    /// - Parameters:
    ///   - bucket: the bucket to list.
    ///   - prefix: only keys with this prefix are returned.
    ///   - pageSize: the number of keys to request at once, from 1 to 10,000.
    ///   - timeout: the time limit for each page. The default is ten times `ClientOptions.timeout`.
    public func allKeys(
        bucket: String, prefix: String = "", pageSize: Int = 1_000, timeout: Duration? = nil
    ) -> NameSequence {
        let pages: NameSequence.Pages = { cursor throws(GyreError) in
            try await self.keys(
                bucket: bucket, prefix: ByteBuffer(string: prefix), cursor: cursor, limit: pageSize, timeout: timeout)
        }
        return NameSequence(pages: pages, isDistinct: false)
    }

    /// Returns the names of all buckets that contain keys, without duplicates.
    ///
    /// - Parameters:
    ///   - pageSize: the number of names to request at once, from 1 to 10,000.
    ///   - timeout: the time limit for each page. The default is ten times `ClientOptions.timeout`.
    public func allBucketNames(pageSize: Int = 1_000, timeout: Duration? = nil) -> NameSequence {
        let pages: NameSequence.Pages = { cursor throws(GyreError) in
            try await self.bucketNames(cursor: cursor, limit: pageSize, timeout: timeout)
        }
        return NameSequence(pages: pages, isDistinct: true)
    }
}
