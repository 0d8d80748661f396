import GyreBase
package import GyreMessages
package import GyreSecurity
package import NIOCore

/// The configuration of a node's audit log.
package struct AuditSettings: Sendable {
    /// The path and size limit of the log.
    package var log: AuditOptions
    /// The buckets whose reads and writes are logged. By default there are none.
    package var buckets: [BucketScope] = []

    /// Creates settings that log no reads or writes of keys, only commands and refusals.
    package init(log: AuditOptions) { self.log = log }
}

/// The audit log of a running node, and the buckets that it covers.
package struct AuditTrail: Sendable {
    package let log: AuditLog
    private let buckets: [BucketScope]

    init(_ log: AuditLog, buckets: [BucketScope]) {
        self.log = log
        self.buckets = buckets
    }

    /// Whether reads and writes of `bucket` are logged.
    package func covers(_ bucket: ByteBuffer) -> Bool { self.buckets.contains { $0.covers(bucket) } }

    /// Logs each key in a page of the change feed, using `event` as a template. If the audit log is configured to omit
    /// keys, it gets one line per bucket instead.
    package func note(feed response: ClientResponse, as event: AuditEvent) {
        guard case .inquired(let body) = response, let page = try? FeedPage(fieldBytes: body) else { return }
        var event = event
        var noted: Set<ByteBuffer> = []
        for name in page.names.lazy.map(\.name) where self.covers(name.bucket) {
            guard self.log.hasKeys || noted.insert(name.bucket).inserted else { continue }
            event.bucket = AuditText(name.bucket)
            event.key = self.log.hasKeys ? AuditText(name.key, bytesMax: AuditText.keyBytesMax) : nil
            self.log.note(event)
        }
    }
}

extension ClientRequest {
    /// The bucket that the request concerns, if any.
    package var bucket: ByteBuffer? {
        switch self {
        case .write(let write): write.name.bucket
        case .get(let get): get.name.bucket
        case .list(let list): list.bucket
        case .admin(let admin): admin.bucket
        }
    }

    /// The audit category of a read or write of keys, or nil for any other request.
    var auditCategory: AuditEvent.Category? {
        switch self {
        case .write: .write
        case .get, .list, .admin(.explain): .read
        case .admin: nil
        }
    }

    /// The name of the operation in the audit log.
    package var auditName: String {
        switch self {
        case .write(.put): "put"
        case .write(.delete): "delete"
        case .get: "get"
        case .list: "list"
        case .admin(let admin): admin.auditName
        }
    }
}

extension UserChange {
    /// The description of the change in the audit log. It never includes a secret or its hash.
    var auditText: String {
        switch self {
        case .enable: "enable"
        case .disable: "disable"
        case .addSecret: "add secret"
        case .replaceSecrets: "replace secrets"
        case .removeOldSecret: "drop old secret"
        case .removeSecret: "drop secret"
        case .removeSecrets: "drop secrets"
        case .grant(let grant): "grant \(grant)"
        case .revoke(let grant): "revoke \(grant)"
        case .remove: "remove"
        case .setRules(let rules, _): rules.isEmpty ? "no rules" : "rules " + rules.words.joined(separator: " ")
        }
    }
}

extension SocketAddress {
    /// `host:port`, or the path of a socket.
    package var text: String {
        guard let host = self.ipAddress, let port = self.port else { return self.pathname ?? "" }
        return host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }
}

extension AdminRequest {
    fileprivate var bucket: ByteBuffer? {
        switch self {
        case .locate(let name), .explain(let name): name.bucket
        case .bucketShow(let name), .bucketSet(let name, _): name.bytes
        case .clear(let clear): clear.bucket
        case .operate(let request): request.name.bucket
        case .status, .repair, .repairCounts, .repairCancel, .bucketList, .ring, .cut, .moment, .access,
            .login,
            .transact, .inquire, .relay:
            nil
        }
    }

    /// Whether the request must be in the audit log before it runs. This applies if it changes the cluster, its users
    /// or a whole bucket, or if it returns hashes of secrets.
    package var isChange: Bool {
        switch self {
        case .bucketSet, .repair, .repairCancel, .clear, .access(.setMode), .access(.change): true
        case .ring(let request): request != .report
        case .inquire(let inquiry):
            [.changeSettings, .userTable, .changeRegions, .strictRedisOn, .strictRedisOff, .acceptLoss].contains(
                inquiry.topic)
        case .relay(_, let request): request.isChange
        case .status, .locate, .explain, .repairCounts, .bucketList, .bucketShow, .cut,
            .moment,
            .access(.mode), .access(.users), .access(.user), .login, .transact, .operate:
            false
        }
    }

    fileprivate var auditName: String {
        switch self {
        case .status: "status"
        case .locate: "locate"
        case .explain: "explain"
        case .repair: "repair"
        case .repairCounts: "repair progress"
        case .repairCancel: "repair cancel"
        case .bucketList: "bucket list"
        case .bucketShow: "bucket show"
        case .bucketSet: "bucket set"
        case .ring(.report): "ring"
        case .ring(.join): "join"
        case .ring(.leave): "leave"
        case .ring(.remove): "remove"
        case .ring(.takePlace), .ring(.takeOver): "replace"
        case .ring(.withdraw), .ring(.cancel): "cancel"
        case .ring(.replicas(let count)): "replicas \(count)"
        case .cut: "backup"
        case .moment: "moment"
        case .clear: "clear"
        case .access(.mode): "auth show"
        case .access(.setMode(let mode)): "auth \(mode.text)"
        case .access(.users): "user list"
        case .access(.user): "user show"
        case .access(.change(_, _, let isNew)): isNew ? "user add" : "user change"
        case .login: "login"
        case .transact: "transaction"
        case .operate: "put"
        case .inquire(let inquiry): inquiry.topic.name
        case .relay(_, let request): request.auditName
        }
    }
}
