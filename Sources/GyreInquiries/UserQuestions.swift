package import GyreMessages
package import NIOCore

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// Asks a node for all that it keeps of users, with the hashes of their secrets. Only an administrator gets it, whatever the mode is.
package struct UserTable: Question {
    /// The node's table.
    package struct Answer: Codable, Sendable {
        private let records: Data

        /// Wraps a list of `AccessRecord`.
        package init(encoded: ByteBuffer) { self.records = Data(encoded.readableBytesView) }

        /// The list of `AccessRecord`.
        package var encoded: ByteBuffer { ByteBuffer(bytes: self.records) }
    }

    package static let topic = Inquiry.Topic.userTable

    /// The only question.
    package init() {}
}

/// Asks a node what was ever decided about users, so that a restore undoes none of it.
package struct KnownUsers: Question {
    /// Names, and nothing of secrets.
    package struct Answer: Codable, Sendable {
        /// The users that there are.
        package let present: [String]
        /// Those that were removed.
        package let removed: [String]
        /// Whether somebody has set the mode of the cluster.
        package let hasMode: Bool

        /// Joins the parts.
        package init(present: [String], removed: [String], hasMode: Bool) {
            self.present = present
            self.removed = removed
            self.hasMode = hasMode
        }
    }

    package static let topic = Inquiry.Topic.knownUsers

    /// The only question.
    package init() {}
}
