package import GyreMessages

extension AccessRequest: NodeQuestion {
    package static let topic: UInt8 = 40

    package var use: RequestUse {
        switch self {
        case .mode: return RequestUse("auth show")
        case .setMode(let mode): return RequestUse("auth \(mode.text)", .change)
        case .users: return RequestUse("user list")
        case .user(let name): return RequestUse("user show", needs: .own(name))
        case .change(let name, let changes, let isNew):
            let need: AccessNeed = !isNew && changes.allSatisfy(\.isOwn) ? .own(name) : .everywhere(.admin)
            return RequestUse(
                isNew ? "user add" : "user change", needs: need, .change, subject: .user(name),
                change: changes.map(\.auditText).joined(separator: "; "))
        }
    }

    package var nodeRequest: AdminRequest { .access(self) }

    package static func answer(fromNode response: ClientResponse) -> AccessReport? {
        if case .access(let report) = response { report } else { nil }
    }
}

extension UserChange {
    /// The description of the change in the audit log. It never includes a secret or its hash.
    fileprivate var auditText: String {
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
