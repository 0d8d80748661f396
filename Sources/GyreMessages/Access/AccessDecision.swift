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
        guard self.isEnabled else { return "user \(name) does not exist or is disabled" }
        switch need {
        case .nothing, .login, .status: return nil
        case .bucket(let permissions, let bucket):
            if self.allows(permissions, on: bucket) { return nil }
            return "user \(name) needs \(permissions.text) permission on bucket \(BucketScope.text(of: bucket))"
        case .everywhere(let permissions):
            if self.allowsEverywhere(permissions) { return nil }
            return "user \(name) needs \(permissions.text) permission on all buckets (*)"
        case .own(let other):
            if name == other || self.allowsEverywhere(.admin) { return nil }
            return "user \(name) needs admin permission on all buckets (*) to view or change other users"
        }
    }
}
