/// What is to be done with a request.
package enum AccessDecision: Hashable, Sendable {
    /// Take it.
    case allowed
    /// Refuse it, with the reason for people.
    case denied(String)
    /// Take it, and log that it would be refused if the mode was `on`.
    case allowedButWouldBeDenied(String)
}

extension UserRights {
    /// Why the user `name`, who has these rights, has no grant for something; nil if it has. Rules are not looked at here.
    package func objection(to need: AccessNeed, of name: UserName) -> String? {
        guard self.isEnabled else { return "there is no user \(name), or it is disabled" }
        switch need {
        case .nothing, .login, .status: return nil
        case .bucket(let permissions, let bucket):
            if self.allows(permissions, on: bucket) { return nil }
            return "\(name) needs \(permissions.text) on \(BucketScope.text(of: bucket))"
        case .everywhere(let permissions):
            return self.allowsEverywhere(permissions) ? nil : "\(name) needs \(permissions.text) on *"
        case .own(let other):
            if name == other || self.allowsEverywhere(.admin) { return nil }
            return "\(name) needs admin on * for any other user than itself"
        }
    }
}
