package import NIOCore

/// What a user may do, and how it is recognised. Pure value.
package struct UserRights: Hashable, Sendable {
    /// Whether the user is let in at all.
    package var isEnabled: Bool
    /// Whether the user was removed, and is not shown; then all else is empty.
    package private(set) var isRemoved = false
    /// What its secrets are recognised by, the newest last: two, so that the old one works until every client has the new one.
    package private(set) var secrets: [StoredSecret]
    /// What it may do, sorted by scope, one grant a scope.
    package private(set) var grants: [Grant]
    /// What narrows the grants on the databases of Redis clients.
    package private(set) var rules = UserRules()

    /// The most secrets.
    package static let secretsMax = 2
    /// The most grants.
    package static let grantsMax = 64

    /// Nothing at all, which is what is left of a user that was removed.
    package static let removed = {
        var rights = UserRights(isEnabled: false)
        rights.isRemoved = true
        return rights
    }()

    /// A user without secrets and grants.
    package init(isEnabled: Bool) {
        self.isEnabled = isEnabled
        self.secrets = []
        self.grants = []
    }

    /// Joins the parts; nil when there are too many, or grants that are not sorted by scope, one a scope and for something.
    package init?(isEnabled: Bool, secrets: [StoredSecret], grants: [Grant], rules: UserRules = UserRules()) {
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

    /// Whether it has all these permissions on a bucket; several grants may add up to them.
    package func allows(_ permissions: Permissions, on bucket: ByteBuffer) -> Bool {
        self.permissions(on: bucket).isSuperset(of: permissions)
    }

    /// All that it may do with a bucket.
    package func permissions(on bucket: ByteBuffer) -> Permissions {
        self.grants.reduce(into: []) { if $1.scope.covers(bucket) { $0.formUnion($1.permissions) } }
    }

    /// Whether it has all these permissions on everything.
    package func allowsEverywhere(_ permissions: Permissions) -> Bool {
        // That grant is the first, if there is one.
        guard let first = self.grants.first, first.scope == .all else { return permissions.isEmpty }
        return first.permissions.isSuperset(of: permissions)
    }

    /// What both allow.
    package func common(with other: UserRights) -> UserRights {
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
        // One grant less only takes away.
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

/// One change of a user.
package enum UserChange: Hashable, Sendable {
    /// Let it in.
    case enable
    /// Let it in no more, whatever it may do.
    case disable
    /// Recognise it by this as well; of two earlier secrets the older one goes.
    case addSecret(StoredSecret)
    /// Recognise it by this alone.
    case replaceSecrets(StoredSecret)
    /// Recognise it by its newest secret alone: the end of a rotation.
    case removeOldSecret
    /// Remove this secret, if the user has it.
    case removeSecret(StoredSecret)
    /// Recognise it by no secret.
    case removeSecrets
    /// Let it do more.
    case grant(Grant)
    /// Take these permissions away on all buckets of the scope.
    case revoke(Grant)
    /// Take everything away and let it in no more: what is left is not shown, and can be added again.
    case remove
    /// Give it these rules. Refused unless it has those of `was`, so that no change is lost that came in between.
    case setRules(UserRules, was: UserRules)

    /// The most changes in one request.
    package static let countMax = 256

    /// Whether a user may do it to itself.
    package var isOwn: Bool {
        switch self {
        case .addSecret, .replaceSecrets, .removeOldSecret: true
        case .enable, .disable, .removeSecret, .removeSecrets, .grant, .revoke, .remove, .setRules: false
        }
    }
}

/// Why a change of a user cannot be, for a person.
package struct UserChangeError: Error, Hashable, Sendable {
    /// One sentence.
    package let reason: String

    /// Wraps the sentence.
    package init(reason: String) { self.reason = reason }
}

extension UserRights {
    /// Makes a change; true when it takes something away, so that it must beat whatever was given elsewhere at the same time.
    ///
    /// What takes away does so even when there seems to be nothing: it may have been given through another node, and be on its way here.
    package mutating func apply(_ change: UserChange) throws(UserChangeError) -> Bool {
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
            guard self.rules == was else {
                throw UserChangeError(reason: "the user's ACL rules were changed concurrently; try again")
            }
            self.rules = rules
            return true
        }
        return false
    }

    /// Afterwards the user has none of the permissions on any bucket of the scope.
    private mutating func revoke(_ revoked: Grant) throws(UserChangeError) {
        try Self.check(revoked)
        for index in self.grants.indices where revoked.scope.covers(self.grants[index].scope) {
            self.grants[index].permissions.subtract(revoked.permissions)
        }
        self.grants.removeAll { $0.permissions.isEmpty }
        for grant in self.grants where grant.scope.covers(revoked.scope) {
            let left = grant.permissions.intersection(revoked.permissions)
            guard left.isEmpty else {
                // An exception to a grant is nothing that a grant can say.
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
