/// A request to view or change users, permissions or the access mode.
public enum AccessRequest: Codable, Hashable, Sendable {
    /// Returns only the access mode of the cluster.
    case mode
    /// Set the mode of the cluster.
    case setMode(AccessMode)
    /// All users that were not removed.
    case users
    /// Returns one user. The report is empty if the user does not exist.
    case user(UserName)
    /// Applies 1 to `UserChange.countMax` changes to one user, atomically and in order. With `mustBeNew`, the user is
    /// created, and the request fails if it already exists. A new user is enabled unless the changes disable it.
    case change(UserName, [UserChange], mustBeNew: Bool)
}

/// The description of a user that clients may see. It never includes the hashes of secrets.
public struct UserReport: Codable, Hashable, Sendable {
    public var name: UserName
    /// Whether the user may log in.
    public var isEnabled: Bool
    public var secretCount: UInt8
    /// The user's grants, sorted by scope.
    public var grants: [Grant]
    /// The ACL rules that restrict the grants.
    public var rules: UserRules

    public init(
        name: UserName, isEnabled: Bool, secretCount: UInt8, grants: [Grant], rules: UserRules = UserRules()
    ) {
        self.name = name
        self.isEnabled = isEnabled
        self.secretCount = secretCount
        self.grants = grants
        self.rules = rules
    }

    public init(_ name: UserName, _ rights: UserRights) {
        self.init(
            name: name, isEnabled: rights.isEnabled, secretCount: UInt8(rights.secrets.count), grants: rights.grants,
            rules: rights.rules)
    }
}

/// The response to an `AccessRequest`.
public struct AccessReport: Codable, Hashable, Sendable {
    /// The mode that is in force.
    public var mode: AccessMode
    /// The users that were requested or changed, sorted by name.
    public var users: [UserReport]

    public init(mode: AccessMode, users: [UserReport]) {
        self.mode = mode
        self.users = users
    }
}

/// The gossip message that replicates users and the access mode.
public typealias AccessMessage = GossipMessage<AccessRecord>
