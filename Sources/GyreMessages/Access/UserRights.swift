public import NIOCore

/// The credentials and permissions of a user.
public struct UserRights: Hashable, Sendable {
    /// Whether the user may log in.
    public var isEnabled: Bool
    /// Whether the user was removed. A removed user is not listed, and its other fields are empty.
    public private(set) var isRemoved = false
    /// The hashes of the user's secrets, newest last. There can be two, so that the old secret works during a rotation.
    public private(set) var secrets: [StoredSecret]
    /// The user's grants, sorted by scope. There is at most one for each scope.
    public private(set) var grants: [Grant]
    /// The ACL rules that restrict the grants on Redis databases.
    public private(set) var rules = UserRules()

    public static let secretsMax = 2
    public static let grantsMax = 64

    /// The rights of a removed user, which allow nothing.
    public static let removed = {
        var rights = UserRights(isEnabled: false)
        rights.isRemoved = true
        return rights
    }()

    /// A user without secrets and grants.
    public init(isEnabled: Bool) {
        self.isEnabled = isEnabled
        self.secrets = []
        self.grants = []
    }

    /// Returns nil if a limit is exceeded, a secret or scope is repeated, the grants are not sorted, or a grant or rule
    /// is invalid.
    public init?(isEnabled: Bool, secrets: [StoredSecret], grants: [Grant], rules: UserRules = UserRules()) {
        guard rules.isSound, secrets.count <= Self.secretsMax, Set(secrets).count == secrets.count,
            grants.count <= Self.grantsMax,
            zip(grants, grants.dropFirst()).allSatisfy({ $0.scope < $1.scope }),
            grants.allSatisfy({ !$0.permissions.isEmpty && Permissions.all.isSuperset(of: $0.permissions) })
        else { return nil }
        self.isEnabled = isEnabled
        self.secrets = secrets
        self.grants = grants
        self.rules = rules
    }

    /// Whether the user has all `permissions` on `bucket`. They may come from several grants.
    public func allows(_ permissions: Permissions, on bucket: ByteBuffer) -> Bool {
        self.permissions(on: bucket).isSuperset(of: permissions)
    }

    /// The union of the user's permissions on `bucket`.
    public func permissions(on bucket: ByteBuffer) -> Permissions {
        self.grants.reduce(into: []) { if $1.scope.covers(bucket) { $0.formUnion($1.permissions) } }
    }

    /// Whether the user has all `permissions` on all buckets.
    public func allowsEverywhere(_ permissions: Permissions) -> Bool {
        // A grant on all buckets sorts first.
        guard let first = self.grants.first, first.scope == .all else { return permissions.isEmpty }
        return first.permissions.isSuperset(of: permissions)
    }

    /// The intersection of two sets of rights.
    public func common(with other: UserRights) -> UserRights {
        if self.isRemoved || other.isRemoved { return .removed }
        var common = UserRights(isEnabled: self.isEnabled && other.isEnabled)
        common.secrets = self.secrets.filter(other.secrets.contains)
        common.rules = self.rules.common(with: other.rules)
        for mine in self.grants {
            for theirs in other.grants {
                let permissions = mine.permissions.intersection(theirs.permissions)
                guard !permissions.isEmpty, let scope = mine.scope.common(with: theirs.scope) else { continue }
                common.add(Grant(permissions, on: scope))
            }
        }
        // Truncating is safe, because dropping a grant can only reduce the rights.
        common.grants = Array(common.grants.prefix(Self.grantsMax))
        return common
    }

    private mutating func add(_ grant: Grant) {
        let index = self.grants.firstIndex { $0.scope >= grant.scope } ?? self.grants.count
        if index < self.grants.count, self.grants[index].scope == grant.scope {
            self.grants[index].permissions.formUnion(grant.permissions)
        } else {
            self.grants.insert(grant, at: index)
        }
    }
}

/// One change to a user.
public enum UserChange: Codable, Hashable, Sendable {
    /// Allows the user to log in.
    case enable
    /// Prevents the user from logging in, regardless of its grants.
    case disable
    /// Adds a secret. If the user already has two, the older one is removed.
    case addSecret(StoredSecret)
    /// Replaces all secrets with this one.
    case replaceSecrets(StoredSecret)
    /// Keeps only the newest secret, which completes a rotation.
    case removeOldSecret
    /// Remove this secret, if the user has it.
    case removeSecret(StoredSecret)
    /// Removes all secrets.
    case removeSecrets
    /// Adds permissions.
    case grant(Grant)
    /// Revokes these permissions on all buckets of the scope.
    case revoke(Grant)
    /// Removes the user with all its rights. It is no longer listed, and can be added again.
    case remove
    /// Replaces the ACL rules. It fails unless the current rules equal `was` or the new ones, so that a concurrent
    /// change is not lost.
    case setRules(UserRules, was: UserRules)

    /// The maximum number of changes in one request.
    public static let countMax = 256

    /// Whether a user may apply this change to its own account.
    public var isOwn: Bool {
        switch self {
        case .addSecret, .replaceSecrets, .removeOldSecret: true
        case .enable, .disable, .removeSecret, .removeSecrets, .grant, .revoke, .remove, .setRules: false
        }
    }
}

/// Why a change to a user is invalid.
public struct UserChangeError: Error, Hashable, Sendable {
    /// A human-readable sentence.
    public let reason: String

    public init(reason: String) { self.reason = reason }
}

extension BucketScope {
    /// The scopes that together cover all Redis databases. The rules of users apply within them.
    public static let redisDatabases = ["redis", "redis:*"].compactMap { BucketScope(text: $0) }
}

extension UserRights {
    /// The permissions that the user has on the keys of at least one Redis database.
    public var onDatabases: Permissions {
        BucketName.redisDatabases.reduce(into: Permissions()) { $0.formUnion(self.permissions(on: $1.bytes)) }
            .subtracting(.admin)
    }

    /// The rules, including those that the grants stand for.
    public var explicitRules: UserRules {
        var rules = self.rules
        rules.commands = self.impliedCommands + rules.commands
        return rules
    }

    /// Earlier releases stored `-@all +@read` and `-@all +@write` only as a pair of grants. This recovers those rules.
    private var impliedCommands: [String] {
        let pair = self.grants.filter { BucketScope.redisDatabases.contains($0.scope) }
        guard !self.rules.startsFromAllOrNothing, pair.count == BucketScope.redisDatabases.count else { return [] }
        let permissions = self.onDatabases
        guard pair.allSatisfy({ $0.permissions.subtracting(.admin) == permissions }) else { return [] }
        return permissions == [.read, .list] ? ["-@all", "+@read"] : permissions == .write ? ["-@all", "+@write"] : []
    }

    /// Applies changes in order. Returns true if one of them is a revocation.
    public mutating func apply(all changes: [UserChange]) throws(UserChangeError) -> Bool {
        let hadImpliedCommands = !self.impliedCommands.isEmpty
        var takesAway = false
        for change in changes { if try self.apply(change) { takesAway = true } }
        // Grants that only happen to form such a pair must not deny commands such as `PING` and `SELECT`.
        if !hadImpliedCommands, !self.impliedCommands.isEmpty, self.rules.commands.count < UserRules.commandsMax {
            self.rules.commands.insert("+@all", at: 0)
        }
        return takesAway
    }

    /// Applies a change. Returns true if it is a revocation, which must win over concurrent grants.
    ///
    /// A change counts as a revocation even if it removes nothing locally, because another node may have accepted a
    /// grant that has not arrived yet.
    public mutating func apply(_ change: UserChange) throws(UserChangeError) -> Bool {
        self.isRemoved = false
        switch change {
        case .enable: self.isEnabled = true
        case .addSecret(let secret):
            try Self.check(secret)
            guard !self.secrets.contains(secret) else { return false }
            self.secrets.append(secret)
            guard self.secrets.count > Self.secretsMax else { return false }
            self.secrets.removeFirst()
            return true
        case .grant(let grant):
            try Self.check(grant)
            self.add(grant)
            guard self.grants.count <= Self.grantsMax else {
                throw UserChangeError(
                    reason:
                        "a user can have at most \(Self.grantsMax) grants; "
                        + "use a prefix such as carts* to cover several buckets"
                )
            }
        case .disable:
            self.isEnabled = false
            return true
        case .replaceSecrets(let secret):
            try Self.check(secret)
            self.secrets = [secret]
            return true
        case .removeOldSecret:
            self.secrets = self.secrets.suffix(1)
            return true
        case .removeSecret(let secret):
            self.secrets.removeAll { $0 == secret }
            return true
        case .removeSecrets:
            self.secrets = []
            return true
        case .revoke(let grant):
            try self.revoke(grant)
            return true
        case .remove:
            self = .removed
            return true
        case .setRules(let rules, let was):
            guard rules.isSound else {
                throw UserChangeError(reason: "the user has too many ACL rules, or a rule is too long")
            }
            guard self.rules == was || self.rules == rules else {
                throw UserChangeError(reason: "the user's ACL rules were changed concurrently; try again")
            }
            self.rules = rules
            return true
        }
        return false
    }

    /// Removes the permissions of `revoked` on every bucket of its scope. Throws if a wider grant still includes them.
    private mutating func revoke(_ revoked: Grant) throws(UserChangeError) {
        try Self.check(revoked)
        for index in self.grants.indices where revoked.scope.covers(self.grants[index].scope) {
            self.grants[index].permissions.subtract(revoked.permissions)
        }
        self.grants.removeAll { $0.permissions.isEmpty }
        for grant in self.grants where grant.scope.covers(revoked.scope) {
            let left = grant.permissions.intersection(revoked.permissions)
            guard left.isEmpty else {
                // Grants cannot express an exception to a wider grant.
                throw UserChangeError(
                    reason:
                        "the user has \(left.text) permission on \(grant.scope.text), "
                        + "which includes \(revoked.scope.text); "
                        + "revoke \(Grant(left, on: grant.scope)), then grant the permissions that the user still needs"
                )
            }
        }
    }

    private static func check(_ grant: Grant) throws(UserChangeError) {
        guard !grant.permissions.isEmpty, Permissions.all.isSuperset(of: grant.permissions) else {
            throw UserChangeError(reason: "a grant must include one or more of read, write, list and admin")
        }
    }

    private static func check(_ secret: StoredSecret) throws(UserChangeError) {
        guard secret.isSound else {
            throw UserChangeError(reason: "the hashed secret is invalid or too expensive to verify")
        }
    }
}
