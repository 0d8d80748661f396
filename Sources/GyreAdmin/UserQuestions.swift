import GyreMessages
package import NIOCore

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// Asks a node for its whole user table, including the hashes of secrets. Only an administrator may ask, in any access
/// mode.
package struct UserTable: Question {
    /// The node's table.
    package struct Answer: Codable, Sendable {
        private let records: Data

        /// Wraps a list of `AccessRecord`.
        package init(encoded: ByteBuffer) { self.records = Data(encoded.readableBytesView) }

        /// The list of `AccessRecord`.
        package var encoded: ByteBuffer { ByteBuffer(bytes: self.records) }
    }

    package static let topic: UInt8 = 20
    package var use: RequestUse { RequestUse("backup users", .secrets) }

    package init() {}
}

/// Asks a node which users exist or were removed, and whether the access mode was set, so that a restore does not undo
/// those decisions.
package struct KnownUsers: Question {
    /// The names of the users, without any secrets.
    package struct Answer: Codable, Sendable {
        /// The users that exist.
        package let present: [String]
        /// The users that were removed.
        package let removed: [String]
        /// Whether the access mode of the cluster has ever been set.
        package let hasMode: Bool
        /// Whether more users were removed than `removed` lists.
        package let hasForgottenUsers: Bool

        package init(present: [String], removed: [String], hasMode: Bool, hasForgottenUsers: Bool) {
            self.hasForgottenUsers = hasForgottenUsers
            self.present = present
            self.removed = removed
            self.hasMode = hasMode
        }
    }

    package static let topic: UInt8 = 21
    package var use: RequestUse { RequestUse("user list") }

    package init() {}
}
