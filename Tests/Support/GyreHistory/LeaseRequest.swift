package import GyreBase

/// A command on a key that is used as a lease: it is acquired with a TTL, renewed, read and released.
///
/// For the checker, the value of such a key is the ID of the request that set its current TTL. A renewal is therefore a
/// `SET … XX`, and a read reveals only whether the key exists.
package struct LeaseRequest: Sendable {
    package enum Kind: Sendable {
        case acquire(TimeSpan)
        case renew(TimeSpan)
        case release
        case get
        case exists
    }

    /// All clients move to a new key at this interval, which limits the number of unknown outcomes per key.
    private static let keyInterval = TimeSpan.seconds(8)

    let kind: Kind
    let key: String
    let id: String

    /// `id` must be unique in the history.
    package init(_ kind: Kind, key: String, id: String) {
        self.kind = kind
        self.key = key
        self.id = id
    }

    /// Draws a request. Renewals and releases are rare, so that many leases expire.
    package static func random(id: String, at now: Instant, using random: inout SeededRandom) -> LeaseRequest {
        let longest: Int64 = random.chance(1, in: 4) ? 4_000 : 1_000
        let timeToLive = TimeSpan.milliseconds(random.within(300...longest))
        let kind: Kind =
            switch random.below(100) {
            case ..<30: .acquire(timeToLive)
            case ..<35: .renew(timeToLive)
            case ..<36: .release
            case ..<80: .get
            default: .exists
            }
        return LeaseRequest(kind, key: "lease-\(now.nanoseconds / Self.keyInterval.nanoseconds)", id: id)
    }

    /// The Redis command to send.
    package var words: [String] {
        switch self.kind {
        case .acquire(let span): ["SET", self.key, self.id, "NX", "PX", "\(span.wholeMilliseconds)"]
        case .renew(let span): ["PEXPIRE", self.key, "\(span.wholeMilliseconds)"]
        case .release: ["DEL", self.key]
        case .get: ["GET", self.key]
        case .exists: ["EXISTS", self.key]
        }
    }

    var command: HistoryCommand {
        switch self.kind {
        case .acquire: HistoryCommand(self.key, .setIfAbsent(self.id))
        case .renew: HistoryCommand(self.key, .setIfPresent(self.id))
        case .release: HistoryCommand(self.key, .delete)
        case .get, .exists: HistoryCommand(self.key, .exists)
        }
    }

    var timeToLive: TimeSpan? {
        switch self.kind {
        case .acquire(let span), .renew(let span): span
        case .release, .get, .exists: nil
        }
    }

    /// Converts the server's reply to `words` into the result that the checker expects for `command`.
    func result(for reply: HistoryResult) -> HistoryResult {
        switch (self.kind, reply) {
        case (.renew, .integer(0)): .null
        case (.renew, .integer(1)): .ok
        case (.get, .null): .integer(0)
        case (.get, .string): .integer(1)
        default: reply
        }
    }
}
