package import GyreBase
package import GyreMessages
package import NIOCore

/// Sends a request of the feed to the cluster, with a timeout of several seconds.
package typealias FeedAsk = @Sendable (ClientRequest) async throws(GyreError) -> ClientResponse
/// Returns the time against which the expiry times in the response to a get are checked.
package typealias FeedClock = @Sendable (ClientResponse) async throws(GyreError) -> WallTime

/// The result of reading one key of the feed.
package struct FeedRead<Change: Sendable>: Sendable {
    /// The maximum size of the records that a follower buffers beyond its next event.
    package static var readAheadBytes: Int { 1 << 20 }

    /// The state of the key; nil if its record was dropped and has to be read again later.
    package let change: Change?
    /// The size of the record.
    package let bytes: Int

    package init(change: Change?, bytes: Int) {
        self.change = change
        self.bytes = bytes
    }
}

/// Follows the pages of the change feed and reads their keys, for the Swift client and for the HTTP listener.
///
/// A key is read only after its earlier events have been delivered, so its last event has its latest state.
package struct FeedFollower<Change: Sendable>: Sendable {
    /// Reads a key. The flag is true for a read-ahead, whose key is not needed for the next event. Only a read-ahead
    /// may return a nil `change`.
    package typealias Read = @Sendable (FeedName, Bool) async throws(GyreError) -> FeedRead<Change>

    /// See `FeedEvent.Kind`.
    package enum Kind: Sendable {
        case changed(Change)
        case listAnew
        case position(waitsFor: [String])
    }

    /// See `FeedEvent`.
    package struct Event: Sendable {
        package let kind: Kind
        package let token: String
    }

    /// The keys of a page that have not been read yet, and the cursor after the page.
    private struct OpenPage: Sendable {
        var names: ArraySlice<FeedName>
        let end: FeedCursor
    }

    private struct Outcome: Sendable {
        let index: Int
        let result: Result<FeedRead<Change>, GyreError>
    }

    /// The results of reading a batch of keys.
    private struct Batch: Sendable {
        /// One entry for each key; nil if the key must be read again.
        var changes: [Change?]
        var aheadBytes = 0
        var longestBytes = 0
        var error: GyreError?

        var wantsMore: Bool { self.error == nil && self.aheadBytes <= FeedRead<Change>.readAheadBytes }

        mutating func add(_ outcome: Outcome) {
            switch outcome.result {
            case .failure(let error): self.error = self.error ?? error
            case .success(let read):
                self.longestBytes = max(self.longestBytes, read.bytes)
                if outcome.index > 0 { self.aheadBytes += read.bytes }
                if outcome.index == 0 || self.wantsMore { self.changes[outcome.index] = read.change }
            }
        }
    }

    private static var batchKeysMax: Int { 64 }
    /// The maximum number of concurrent reads. It is low because the size of a value is not known before it is read.
    private static var readsInFlightMax: Int { 16 }

    private var request: FeedRequest
    private let ask: FeedAsk
    private let read: Read
    private var openPage: OpenPage?
    private var horizon = FeedHorizon()
    /// Whether the reader may have read keys outside the feed since it received its token.
    private var isResuming = true
    /// The pending events in reverse order, so that the memory of an event is released when it is delivered.
    private var events: [Event] = []
    /// The number of keys in the next batch. It is small while values are large.
    private var batchKeys = 4
    private var toldAt: ContinuousClock.Instant?

    /// Starts after `token` or, if it is nil, at the first call of `next`.
    package init(
        bucket: BucketName?, prefix: ByteBuffer, from token: String?, ask: @escaping FeedAsk, read: @escaping Read
    ) throws(GyreError) {
        var cursor = token.flatMap(FeedCursor.init(token:))
        guard token == nil || cursor != nil else {
            throw GyreError(
                .badRequest, "invalid feed token", try: "start again without a feed token",
                command: "start again without --from")
        }
        guard prefix.readableBytes <= ObjectName.keyBytesMax else {
            throw GyreError(.badRequest, "a prefix must be at most \(ObjectName.keyBytesMax) bytes long")
        }
        if var resumed = cursor {
            self.horizon = FeedHorizon(resuming: &resumed)
            cursor = resumed
        }
        self.request = FeedRequest(bucket: bucket, prefix: prefix, cursor: cursor)
        self.ask = ask
        self.read = read
    }

    /// See `ChangeFeed.Iterator.next`.
    package mutating func next() async throws(GyreError) -> Event? {
        var failingSince: ContinuousClock.Instant?
        while self.events.isEmpty, !Task.isCancelled {
            do throws(GyreError) {
                if self.openPage == nil { try await self.readPage() } else { try await self.readKeys() }
            } catch {
                let since = failingSince ?? .now
                let isLasting =
                    self.toldAt == nil || [.badRequest, .closed].contains(error.code) || .now - since > .seconds(60)
                if isLasting, !Task.isCancelled { throw error }
                failingSince = since
                self.batchKeys = 1
                try? await Task.sleep(for: .milliseconds(500))
                await self.renewPage()
            }
        }
        return self.events.popLast()
    }

    private func page() async throws(GyreError) -> FeedPage {
        try await self.page(at: self.request.cursor.map(self.horizon.added(to:)))
    }

    private mutating func extendHorizon() async throws(GyreError) {
        self.horizon.extend(to: try await self.page(at: nil).cursor)
    }

    private func token(at cursor: FeedCursor) -> String { self.horizon.token(at: cursor) }

    /// Without a cursor, the page is empty and ends where the logs end.
    private func page(at cursor: FeedCursor?) async throws(GyreError) -> FeedPage {
        var request = self.request
        request.cursor = cursor
        guard case .inquired(let body) = try await self.ask(request.request),
            let page = try? FeedPage(fieldBytes: body)
        else {
            throw GyreClient.unexpectedResponse
        }
        return page
    }

    /// Fetches the open page again after a failure, because different nodes may be up now. The unread keys come first.
    private mutating func renewPage() async {
        guard let open = self.openPage.take() else { return }
        // Put the end of the page into the cursor. A node that has been restored from an older copy can then detect
        // that it lacks events that were already delivered.
        self.request.cursor = self.request.cursor?.withinPage(endingAt: open.end)
        guard let page = try? await self.page(), !page.hasGap, !page.names.isEmpty else { return }
        let unread = Set(open.names.map(\.name))
        let names = page.names.filter { unread.contains($0.name) } + page.names.filter { !unread.contains($0.name) }
        self.openPage = OpenPage(names: names[...], end: page.cursor)
    }

    private mutating func readPage() async throws(GyreError) {
        let before = self.request.cursor
        if let before {
            if self.isResuming || self.horizon.isOpen { try await self.extendHorizon() }
            self.isResuming = false
            self.horizon.advance(to: before)
        }
        let page = try await self.page()
        if page.hasGap || before == nil { self.horizon = FeedHorizon(listingAt: page.cursor) }
        if page.hasGap || page.names.isEmpty {
            self.request.cursor = page.cursor
        } else {
            self.openPage = OpenPage(names: page.names[...], end: page.cursor)
        }
        if page.hasGap || self.toldAt.map({ .now - $0 >= .seconds(5) }) ?? true {
            let kind: Kind = page.hasGap ? .listAnew : .position(waitsFor: page.silent)
            self.events = [Event(kind: kind, token: self.token(at: self.request.cursor ?? page.cursor))]
            self.toldAt = .now
        } else if page.names.isEmpty, page.cursor.distance(from: before) < 8 << 10 {
            try? await Task.sleep(for: .milliseconds(50))
        }
    }

    private mutating func readKeys() async throws(GyreError) {
        guard var page = self.openPage else { return }
        let names = Array(page.names.prefix(self.batchKeys))
        let batch = await Self.readBatch(names, with: self.read)
        if let error = batch.error { throw error }
        try await self.extendHorizon()
        let unread = names.indices.filter { batch.changes[$0] == nil }.map { names[$0] }
        page.names = page.names.dropFirst(names.count)
        if !unread.isEmpty { page.names.insert(contentsOf: unread, at: page.names.startIndex) }
        let token = self.token(at: (self.request.cursor ?? page.end).withinPage(endingAt: page.end))
        for case let change? in batch.changes.reversed() {
            let endsPage = page.names.isEmpty && self.events.isEmpty
            self.events.append(Event(kind: .changed(change), token: endsPage ? self.token(at: page.end) : token))
        }
        self.openPage = page.names.isEmpty ? nil : page
        if page.names.isEmpty { self.request.cursor = page.end }
        let fitting = max(1, FeedRead<Change>.readAheadBytes / (batch.longestBytes + 1))
        self.batchKeys = min(Self.batchKeysMax, 2 * self.batchKeys, fitting)
    }

    /// Reads the first key, and as many of the others as fit into `readAheadBytes`.
    private static func readBatch(_ names: [FeedName], with read: @escaping Read) async -> Batch {
        await withTaskGroup(of: Outcome.self, returning: Batch.self) { group in
            var batch = Batch(changes: [Change?](repeating: nil, count: names.count))
            for (index, name) in names.enumerated() {
                if index >= Self.readsInFlightMax, let outcome = await group.next() { batch.add(outcome) }
                guard batch.wantsMore else { break }
                group.addTask { await Self.outcome(of: name, at: index, with: read) }
            }
            while let outcome = await group.next() { batch.add(outcome) }
            return batch
        }
    }

    private static func outcome(of name: FeedName, at index: Int, with read: Read) async -> Outcome {
        do throws(GyreError) {
            return Outcome(index: index, result: .success(try await read(name, index > 0)))
        } catch {
            return Outcome(index: index, result: .failure(error))
        }
    }
}

extension FeedCursor {
    /// The number of log bytes between `earlier` and this cursor.
    fileprivate func distance(from earlier: FeedCursor?) -> UInt64 {
        self.places.reduce(0) { $0 &+ $1.position } &- (earlier?.places ?? []).reduce(0) { $0 &+ $1.position }
    }
}
