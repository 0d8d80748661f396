/// Something that somebody did or tried to do. Pure value.
///
/// There is no place in it for a value or a secret. `operation` is the name of a command and never its arguments.
package struct AuditEvent: Hashable, Sendable {
    /// What kind of event it is; a log has those that it is set to have.
    package enum Category: String, Hashable, Sendable, CaseIterable {
        /// Somebody logged in, or failed to.
        case auth
        /// Somebody asked for what they may not do.
        case denied
        /// Users, members, buckets or the log itself were changed.
        case admin
        /// A key was read.
        case read
        /// A key was written.
        case write
    }

    /// The kind.
    package var category: Category
    /// Who it was, or claimed to be; nil when nobody said so, or named no user that there is.
    package var user: AuditText?
    /// The client's address, and its port.
    package var address: String
    /// What the client was connected to, such as `resp`.
    package var listener: String
    /// The name of the command.
    package var operation: String
    /// The bucket.
    package var bucket: AuditText?
    /// The key. Only a log that was asked for keys writes it.
    package var key: AuditText?
    /// What else it was about, such as the user that was changed or the node that was removed.
    package var subject: AuditText?
    /// What was done to the subject, such as `grant read:carts`.
    package var change: AuditText?
    /// What came of it: `ok`, or the first word of the refusal.
    package var result: String
    /// Whether it came over the node's own socket, which only those can use who own the node's files.
    package var isFromOwner: Bool

    /// Joins the parts.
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

    /// A command that there is not is named as the client has named it.
    private static func short(_ text: String) -> String {
        text.utf8.count <= AuditText.bytesMax ? text : AuditText(text).text
    }

    /// Bytes it takes in memory and in the log, about.
    var bytes: Int {
        let texts = [self.user, self.bucket, self.key, self.subject, self.change].reduce(0) {
            $0 + ($1?.text.utf8.count ?? 0)
        }
        return 300 + texts + self.address.utf8.count + self.operation.utf8.count + self.result.utf8.count
    }
}
