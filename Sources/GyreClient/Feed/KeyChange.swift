package import GyreBase
package import GyreCausality
package import GyreMessages
public import NIOCore

/// The current state of a key that has changed.
public struct KeyChange: Sendable {
    package let name: ObjectName
    /// Whether the feed reports only keys. `state` is then empty, and `collection` is nil.
    public let isKeyOnly: Bool
    /// The record that the get returned. `shown` is its decoded form, and shares its storage.
    package private(set) var record = ByteBuffer()
    package private(set) var shown = Siblings()
    /// The time used to check for expiry, in milliseconds since 1970.
    package private(set) var readAt: UInt64 = 0
    /// Whether the value is a list or another collection of more than 32 MiB. Its elements are not included.
    public private(set) var isLongList = false
    /// Whether the key has no value.
    public private(set) var isDeleted = false
    /// The decoder of the client that follows the feed.
    var decoder: (any ValueDecoder)?

    /// The bucket of the key.
    public var bucket: String { String(buffer: self.name.bucket) }
    /// The key, which need not be text.
    public var key: ByteBuffer { self.name.key }
    /// The state of the key, as `GyreClient.get` would return it.
    public var state: GetResult { GetResult(shown: self.shown, of: self.name, decoder: self.decoder) }
    /// The members of the value; nil if it is not a collection.
    public var collection: StoredCollection? {
        self.isKeyOnly ? nil : StoredCollection(shown: self.shown, at: self.readAt)
    }

    /// Reads the key from all owners that can be reached, because its change may be on only one of them.
    package init(
        reading key: FeedName, isKeyOnly: Bool, ask: FeedAsk, clock: FeedClock
    ) async throws(GyreError) {
        self.name = key.name
        self.isKeyOnly = isKeyOnly
        let began = NIODeadline.now()
        guard let response = try await Self.get(key, isKeyOnly: isKeyOnly, ask: ask) else {
            self.isLongList = true
            return
        }
        switch response {
        case .found(let record):
            guard !isKeyOnly else { return }
            guard let shown = try? Siblings(encoded: record) else { throw GyreClient.unexpectedResponse }
            self.record = record
            self.shown = shown
            self.isDeleted = shown.versions.isEmpty
            let now = try await clock(response)
            // This is the time that `KeyState` would use. Creating one here would decode a large hash on the wrong thread.
            let hasFields = shown.versions.contains { $0.collectionKind == .hash }
            self.readAt = (hasFields ? now.rewound(to: began) : now).milliseconds
        case .notFound(let context):
            self.isDeleted = true
            if !isKeyOnly { self.shown = Siblings(context: context, sorted: []) }
        default: throw GyreClient.unexpectedResponse
        }
    }

    /// Sends the get for `key`. Returns nil for a collection that is too large for a get.
    private static func get(
        _ key: FeedName, isKeyOnly: Bool, ask: FeedAsk, reads: QuorumSize = .all
    ) async throws(GyreError) -> ClientResponse? {
        var request = GetRequest(name: key.name, reads: reads, primaryReads: .matching, headOnly: isKeyOnly)
        if isKeyOnly { request.journal = .head }
        do throws(GyreError) {
            return try await ask(.get(request))
        } catch {
            if error.isLongList { return nil }
            guard reads == .all, error.code == .unavailable else { throw error }
            return try await self.get(key, isKeyOnly: isKeyOnly, ask: ask, reads: .count(UInt8(clamping: key.reads)))
        }
    }
}
