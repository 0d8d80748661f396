/// The result of the authorization check for a request.
public enum AccessDecision: Hashable, Sendable {
    /// The request is allowed.
    case allowed
    /// The request is denied, for this human-readable reason.
    case denied(String)
    /// The request is allowed in `audit` mode. The node logs the reason why access mode `on` would deny it.
    case allowedButWouldBeDenied(String)
}

extension UserRights {
    /// Returns why the grants of the user `name` do not satisfy `need`, or nil if they do. ACL rules are not checked
    /// here.
    public func objection(to need: AccessNeed, of name: UserName) -> String? {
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
