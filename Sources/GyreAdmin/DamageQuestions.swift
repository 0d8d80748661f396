package import GyreMessages

/// What one node has lost. The lists are limited to `namedMax` entries.
package struct DamageReport: Codable, Hashable, Sendable {
    /// A key, as text. Bytes that are not UTF-8 are replaced.
    package struct Key: Codable, Hashable, Sendable {
        package let bucket: String
        package let key: String

        /// The bucket and the key, quoted for a message.
        package var quoted: String { "\(self.bucket)/\(self.key)".debugDescription }

        package init(bucket: String, key: String) {
            self.bucket = bucket
            self.key = key
        }
    }

    package static let namedMax = 100

    /// The token ranges from which keys may be missing, each as two hexadecimal numbers with a hyphen between them.
    package var ranges: [String] = []
    package var rangeCount = 0
    /// The keys whose records are corrupt, or were set aside because they may be outdated.
    package var keys: [Key] = []
    package var keyCount = 0
    /// Whether the store was kept although it is an outdated copy.
    package var isOutdated = false
    /// Why the node does not repair a damaged file, and what to do about it.
    package var obstacle: String?
    /// Why the store cannot be opened. Set only by a node that waits instead of serving.
    package var unusable: String?
    /// A recently written key whose vector clock approaches its limit.
    package var longContextKey: Key?

    package init() {}

    /// Whether `gyre repair --accept-loss` has anything to do.
    package var hasLoss: Bool { self.rangeCount > 0 || self.keyCount > 0 || self.isOutdated || self.unusable != nil }
}

/// Asks a node what its store has lost.
package struct DamageQuestion: Question {
    package typealias Answer = DamageReport

    package static let topic: UInt8 = 31
    package var use: RequestUse { RequestUse("status") }

    package init() {}

    /// Whether the node that has sent `status` has something to answer.
    package static func concerns(_ status: NodeStatus) -> Bool {
        !status.damage.shortfall.isDisjoint(with: [.damagedFile, .lostRecords, .outdated]) || status.longContext != nil
    }
}

/// Makes a node continue with the copies that remain. It answers with what it was missing.
package struct AcceptLossQuestion: Question {
    package typealias Answer = DamageReport

    package static let topic: UInt8 = 32
    package var use: RequestUse { RequestUse("repair --accept-loss", .change) }

    /// The name of the only client that a node with an unusable store admits. Any other would send it requests for keys.
    package static let clientName = "gyre repair --accept-loss"

    package init() {}
}
