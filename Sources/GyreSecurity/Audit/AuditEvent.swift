/// An action that a client performed or attempted.
///
/// An event never contains a value or a secret. `operation` is the name of a command, without its arguments.
package struct AuditEvent: Hashable, Sendable {
    /// The kind of event. A log records only the categories that are enabled.
    package enum Category: String, Hashable, Sendable, CaseIterable {
        /// A successful or failed login.
        case auth
        /// A request that was denied for lack of permission.
        case denied
        /// Users, members, buckets or the log itself were changed.
        case admin
        /// A key was read.
        case read
        /// A key was written.
        case write
    }

    package var category: Category
    /// The authenticated or claimed user. Nil if the client gave no name, or the name of a user that does not exist.
    package var user: AuditText?
    /// The client's address, and its port.
    package var address: String
    /// The listener that the client connected to, such as `resp`.
    package var listener: String
    /// The name of the command.
    package var operation: String
    package var bucket: AuditText?
    /// The key. It is written only if the log is configured to include keys.
    package var key: AuditText?
    /// Any other target of the operation, such as the user that was changed or the node that was removed.
    package var subject: AuditText?
    /// What was done to the subject, such as `grant read:carts`.
    package var change: AuditText?
    /// The outcome: `ok`, or the first word of the error.
    package var result: String
    /// Whether the request arrived on the node's local socket, which only the owner of the node's files can use.
    package var isFromOwner: Bool

    package init(
        _ category: Category, user: AuditText? = nil, address: String, listener: String, operation: String,
        bucket: AuditText? = nil, key: AuditText? = nil, subject: AuditText? = nil, result: String,
        isFromOwner: Bool = false
    ) {
        self.category = category
        self.user = user
        self.address = address
        self.listener = listener
        self.operation = Self.short(operation)
        self.bucket = bucket
        self.key = key
        self.subject = subject
        self.result = Self.short(result)
        self.isFromOwner = isFromOwner
    }

    /// Truncates long text. This is needed because an unknown command is logged under the name that the client sent.
    private static func short(_ text: String) -> String {
        text.utf8.count <= AuditText.bytesMax ? text : AuditText(text).text
    }

    /// The approximate size of the event, in memory and in the log.
    var bytes: Int {
        let texts = [self.user, self.bucket, self.key, self.subject, self.change].reduce(0) {
            $0 + ($1?.text.utf8.count ?? 0)
        }
        return 300 + texts + self.address.utf8.count + self.operation.utf8.count + self.result.utf8.count
    }
}
