package import GyreBase
package import GyreMessages
package import NIOCore

/// What a request does: the permission that it requires, and how the audit log shows it.
package struct RequestUse: Sendable {
    package enum Kind: Sendable {
        /// It is not logged unless it is denied.
        case view
        /// It reads or writes keys, and is logged if the audit log covers the bucket.
        case read, write
        /// It changes the cluster, its users or a whole bucket, and is logged before it runs.
        case change
        /// Like `change`, but a client must not send it again after a lost connection.
        case singleChange
        /// It returns hashes of secrets. It is logged like a change, and needs its permission even while authentication
        /// is off, because a leaked hash can be attacked indefinitely.
        case secrets

        package var isLoggedFirst: Bool { self == .change || self == .singleChange || self == .secrets }
    }

    /// Whom or what a change concerns.
    package enum Subject: Sendable {
        case user(UserName)
        case region(String)
        case member(NodeID)
        /// The node that answers the request.
        case answerer
    }

    /// The name of the operation in the audit log.
    package let name: String
    package let need: AccessNeed
    package let kind: Kind
    /// A permission that suffices in place of `need`.
    package var otherNeed: AccessNeed?
    package var bucket: ByteBuffer?
    package var key: ByteBuffer?
    package var isDelete = false
    package var subject: Subject?
    /// A description of the change. It never includes a secret or its hash.
    package var change: String?

    package init(
        _ name: String, needs need: AccessNeed = .everywhere(.admin), _ kind: Kind = .view, bucket: ByteBuffer? = nil,
        key: ByteBuffer? = nil, subject: Subject? = nil, change: String? = nil
    ) {
        self.name = name
        self.need = need
        self.kind = kind
        self.bucket = bucket
        self.key = key
        self.subject = subject
        self.change = change
    }
}
