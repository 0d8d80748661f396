/// What operators ask about users and permissions, and users about themselves.
package enum AccessRequest: Hashable, Sendable {
    /// Nothing but the mode of the cluster.
    case mode
    /// Set the mode of the cluster.
    case setMode(AccessMode)
    /// All users that were not removed.
    case users
    /// One user; the answer has none where there is none.
    case user(UserName)
    /// Change one user: 1 to `UserChange.countMax` changes, in order, all of them or none. With `mustBeNew` it is added, enabled unless the
    /// changes say otherwise, and refused when it is there already.
    case change(UserName, [UserChange], mustBeNew: Bool)
}

/// What is told of a user: never what its secrets are recognised by.
package struct UserReport: Hashable, Sendable {
    /// Who.
    package var name: UserName
    /// Whether it is let in.
    package var isEnabled: Bool
    /// How many secrets it has.
    package var secretCount: UInt8
    /// What it may do, sorted by scope.
    package var grants: [Grant]
    /// What narrows that.
    package var rules: UserRules

    /// Joins the parts.
    package init(
        name: UserName, isEnabled: Bool, secretCount: UInt8, grants: [Grant], rules: UserRules = UserRules()
    ) {
        self.name = name
        self.isEnabled = isEnabled
        self.secretCount = secretCount
        self.grants = grants
        self.rules = rules
    }

    /// What may be told of a user.
    package init(_ name: UserName, _ rights: UserRights) {
        self.init(
            name: name, isEnabled: rights.isEnabled, secretCount: UInt8(rights.secrets.count), grants: rights.grants,
            rules: rights.rules)
    }
}

/// What `access` answers.
package struct AccessReport: Hashable, Sendable {
    /// The mode that is in force.
    package var mode: AccessMode
    /// The users asked for or changed, by name.
    package var users: [UserReport]

    /// Joins the two.
    package init(mode: AccessMode, users: [UserReport]) {
        self.mode = mode
        self.users = users
    }
}

/// What nodes tell each other about users and the mode.
package typealias AccessMessage = GossipMessage<AccessRecord>
