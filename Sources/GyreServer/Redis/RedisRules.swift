import GyreMessages
import GyreRedis
import NIOCore

/// The rules of `ACL SETUSER` as far as they say what Gyre can keep. Any other is refused: one that was accepted and ignored would be a hole.
///
/// Permissions belong to buckets, and the databases of Redis clients are buckets. So a rule is about all keys of all databases. Pure value.
struct RedisRules: Equatable {
    /// What a rule did not say stays as it is.
    var isEnabled: Bool?
    /// Secrets to be added.
    var secrets: [ByteBuffer] = []
    /// Whether those that are there go.
    var dropsSecrets = false
    /// What may be done with databases.
    var permissions: Permissions

    /// The buckets of all databases: `redis`, and `redis:1` to `redis:15`.
    static let scopes: [BucketScope] = ["redis", "redis:*"].compactMap { BucketScope(text: $0) }

    /// Reads rules in order, for a user that may do `permissions` now.
    init(_ words: [ByteBuffer], now permissions: Permissions) throws(ReplyError) {
        self.permissions = permissions
        var hasKeys = !permissions.isEmpty
        for word in words {
            let text = String(buffer: word)
            switch text.lowercased() {
            case "on": self.isEnabled = true
            case "off": self.isEnabled = false
            case "reset":
                (self.isEnabled, self.dropsSecrets, self.secrets, self.permissions, hasKeys) = (
                    false, true, [], [], false
                )
            case "resetpass": (self.dropsSecrets, self.secrets) = (true, [])
            case "~*", "allkeys", "%rw~*": hasKeys = true
            case "resetkeys": (self.permissions, hasKeys) = ([], false)
            case "+@all", "allcommands": self.permissions = [.read, .write, .list]
            case "-@all", "nocommands": self.permissions = []
            case "+@read": self.permissions.formUnion([.read, .list])
            case "-@read": self.permissions.subtract([.read, .list])
            case "+@write": self.permissions.insert(.write)
            case "-@write": self.permissions.remove(.write)
            default:
                guard text.first == ">", text.utf8.count > 1 else { throw Self.refusal(text) }
                self.secrets.append(word.getSlice(at: word.readerIndex + 1, length: word.readableBytes - 1) ?? word)
            }
        }
        // With Redis a user without a pattern may touch no key.
        guard self.permissions.isEmpty || hasKeys else {
            throw ReplyError("ERR permissions are for all keys of a database here: add ~*")
        }
        guard self.secrets.count <= UserRights.secretsMax else {
            throw ReplyError("ERR a user has at most \(UserRights.secretsMax) secrets")
        }
    }

    private static func refusal(_ text: String) -> ReplyError {
        let reason =
            text.first == "~" || text.first == "%"
            ? "permissions are by database, so the only pattern is ~*; 'gyre user grant' knows buckets"
            : "known are on off reset resetpass >secret ~* resetkeys +@all -@all +@read -@read +@write -@write"
        // A secret could be in it.
        return ReplyError("ERR Error in ACL SETUSER modifier: \(reason)")
    }

    /// What makes a user with `rights` as the rules say; `stored` is what is kept of the secrets.
    func changes(_ stored: [StoredSecret]) -> [UserChange] {
        var changes: [UserChange] = []
        if self.dropsSecrets { changes.append(.removeSecrets) }
        changes += stored.map { .addSecret($0) }
        for scope in Self.scopes {
            let missing = Permissions.all.subtracting([.admin]).subtracting(self.permissions)
            if !missing.isEmpty { changes.append(.revoke(Grant(missing, on: scope))) }
            if !self.permissions.isEmpty { changes.append(.grant(Grant(self.permissions, on: scope))) }
        }
        if let isEnabled = self.isEnabled { changes.append(isEnabled ? .enable : .disable) }
        return changes
    }

    /// The words that `ACL LIST` and `GETUSER` have for permissions.
    static func text(_ permissions: Permissions) -> String {
        if permissions.isSuperset(of: [.read, .write, .list]) { return "+@all" }
        var words = ["-@all"]
        if permissions.contains(.read) { words.append("+@read") }
        if permissions.contains(.write) { words.append("+@write") }
        return words.joined(separator: " ")
    }
}

extension UserRights {
    /// What the user may do with database 0, which stands for all of them.
    var ofDatabases: Permissions {
        let bucket = ByteBuffer(string: "redis")
        return [.read, .write, .list].filter { self.allows($0, on: bucket) }.reduce(into: []) { $0.formUnion($1) }
    }
}
