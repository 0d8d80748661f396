package import GyreBase
import GyreCausality
package import GyreMessages
package import NIOCore

/// The keys that change in a cluster, each at least once and with its present state. It ends only by an error, or when its task is cancelled.
public struct ChangeFeed: AsyncSequence, Sendable {
    /// What a feed fails with.
    public typealias Failure = GyreError
    /// Asks the cluster, and gives it some seconds.
    package typealias Ask = @Sendable (ClientRequest) async throws(GyreError) -> ClientResponse
    /// Tells the time by which the expiries in the reply to a get are judged.
    package typealias Clock = @Sendable (ClientResponse) async throws(GyreError) -> WallTime

    private let request: FeedRequest
    private let ask: Ask
    private let clock: Clock

    /// A feed whose requests `ask` delivers.
    package init(
        bucket: BucketName?, prefix: ByteBuffer, from token: String?, ask: @escaping Ask, clock: @escaping Clock
    ) throws(GyreError) {
        let cursor = token.flatMap(FeedCursor.init(token:))
        guard token == nil || cursor != nil else {
            throw GyreError(
                .badRequest, "invalid feed token", try: "start again without a feed token",
                command: "start again without --from")
        }
        guard prefix.readableBytes <= ObjectName.keyBytesMax else {
            throw GyreError(.badRequest, "a prefix must be at most \(ObjectName.keyBytesMax) bytes long")
        }
        self.request = FeedRequest(bucket: bucket, prefix: prefix, cursor: cursor)
        self.ask = ask
        self.clock = clock
    }

    /// Starts from the token, or at its first `next`.
    public func makeAsyncIterator() -> Iterator { Iterator(self.request, self.ask, self.clock) }

    /// Goes through the events. A key is read only after its earlier states were handed out, so its last event has its last state.
    public struct Iterator: AsyncIteratorProtocol, Sendable {
        /// See `ChangeFeed.Failure`.
        public typealias Failure = GyreError

        private var request: FeedRequest
        private let ask: Ask
        private let clock: Clock
        /// The names of a page that are not read yet, and the cursor behind it.
        private var rest: (names: ArraySlice<FeedName>, cursor: FeedCursor)?
        private var events: ArraySlice<FeedEvent> = []
        /// How many keys are read at once; few while values are long.
        private var width = 4
        private var toldAt: ContinuousClock.Instant?

        fileprivate init(_ request: FeedRequest, _ ask: @escaping Ask, _ clock: @escaping Clock) {
            self.request = request
            self.ask = ask
            self.clock = clock
        }

        /// The next event; nil when the task is cancelled.
        /// - Throws: `GyreError` when the first request fails, the user may not go on, or nothing has succeeded for a minute.
        public mutating func next() async throws(GyreError) -> FeedEvent? {
            var failingSince: ContinuousClock.Instant?
            while self.events.isEmpty, !Task.isCancelled {
                do throws(GyreError) {
                    if self.rest == nil { try await self.readPage() } else { try await self.readKeys() }
                } catch {
                    let since = failingSince ?? .now
                    let isLasting =
                        self.toldAt == nil || [.badRequest, .closed].contains(error.code) || .now - since > .seconds(60)
                    if isLasting, !Task.isCancelled { throw error }
                    failingSince = since
                    try? await Task.sleep(for: .milliseconds(500))
                    await self.renewPage()
                }
            }
            return self.events.popFirst()
        }

        private func page() async throws(GyreError) -> FeedPage {
            guard case .inquired(let body) = try await self.ask(self.request.request),
                let page = try? FeedPage(fieldBytes: body)
            else {
                throw GyreClient.unexpectedResponse
            }
            return page
        }

        /// After a failure other nodes may be up. The page begins again, with the keys first that were not read.
        private mutating func renewPage() async {
            guard let open = self.rest.take().map({ Set($0.names.map(\.name)) }), let page = try? await self.page(),
                !page.hasGap
            else { return }
            self.rest = (
                (page.names.filter { open.contains($0.name) } + page.names.filter { !open.contains($0.name) })[...],
                page.cursor
            )
        }

        private mutating func readPage() async throws(GyreError) {
            let (page, before) = (try await self.page(), self.request.cursor)
            if page.hasGap || page.names.isEmpty {
                self.request.cursor = page.cursor
            } else {
                self.rest = (page.names[...], page.cursor)
            }
            if page.hasGap || self.toldAt.map({ .now - $0 >= .seconds(5) }) ?? true {
                self.events = [
                    FeedEvent(
                        kind: page.hasGap ? .listAnew : .position(waitsFor: page.silent),
                        token: (self.request.cursor ?? page.cursor).token)
                ]
                self.toldAt = .now
            } else if page.names.isEmpty, page.cursor.distance(from: before) < 8 << 10 {
                try? await Task.sleep(for: .milliseconds(50))
            }
        }

        private mutating func readKeys() async throws(GyreError) {
            guard let (names, cursor) = self.rest else { return }
            let results = await withTaskGroup(of: (Int, Result<KeyChange, GyreError>).self) {
                [ask = self.ask, clock = self.clock] group in
                for (place, name) in names.prefix(self.width).enumerated() {
                    group.addTask { (place, await Self.read(name, ask, clock)) }
                }
                return await group.reduce(into: []) { $0.append($1) }.sorted { $0.0 < $1.0 }
            }
            let changes = try results.map { result throws(GyreError) in try result.1.get() }
            let (token, isLast) = ((self.request.cursor ?? cursor).token, changes.count == names.count)
            self.events =
                changes.enumerated().map {
                    FeedEvent(kind: .changed($1), token: isLast && $0 == changes.count - 1 ? cursor.token : token)
                }[...]
            self.rest = isLast ? nil : (names.dropFirst(changes.count), cursor)
            if isLast { self.request.cursor = cursor }
            let longest = changes.flatMap(\.shown.versions).map(\.value.readableBytes).max() ?? 0
            self.width = Swift.min(64, 2 * self.width, (4 << 20) / (longest + 1) + 1)
        }

        private static func read(_ one: FeedName, _ ask: Ask, _ clock: Clock, reads: QuorumSize = .all) async -> Result<
            KeyChange, GyreError
        > {
            var readAt: UInt64 = 0
            func change(_ shown: Siblings, isLongList: Bool = false) -> Result<KeyChange, GyreError> {
                .success(
                    KeyChange(
                        name: one.name, shown: shown, readAt: readAt, isLongList: isLongList))
            }
            do {
                let response = try await ask(.get(GetRequest(name: one.name, reads: reads, primaryReads: .matching)))
                readAt = try await clock(response).milliseconds
                switch response {
                case .found(let record):
                    return (try? Siblings(encoded: record)).map { change($0) }
                        ?? .failure(GyreClient.unexpectedResponse)
                case .notFound(let context): return change(Siblings(context: context, sorted: []))
                default: return .failure(GyreClient.unexpectedResponse)
                }
            } catch {
                if error.isLongList {
                    return change(Siblings(), isLongList: true)
                }
                guard reads == .all, error.code == .unavailable else { return .failure(error) }
                return await self.read(one, ask, clock, reads: .count(UInt8(clamping: one.reads)))
            }
        }
    }
}

extension FeedCursor {
    /// How many bytes of logs lie between the two.
    fileprivate func distance(from earlier: FeedCursor?) -> UInt64 {
        self.places.reduce(0) { $0 &+ $1.position } &- (earlier?.places ?? []).reduce(0) { $0 &+ $1.position }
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
        try ChangeFeed(bucket: bucket.map(Self.bucketName), prefix: ByteBuffer(string: prefix), from: token) {
            request throws(GyreError) in
            try await self.call(request, timeout: max(.seconds(5), self.options.timeout))
        } clock: { response throws(GyreError) in
            try await self.expiryTime(for: response, timeout: max(.seconds(5), self.options.timeout))
        }
    }
}
