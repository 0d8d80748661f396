import GyreNode
import GyreSecurity

extension NodeShell {
    /// Records a step in linking or removing a region. No client is involved, so the line has no user.
    func auditLink(_ change: LinkChange) {
        let address = change.connection.flatMap { self.regions.links[$0]?.acceptedAddress }
        self.audit?.log.note(
            AuditEvent(
                .admin, address: address ?? "", listener: "region", operation: change.kind.auditOperation,
                subject: AuditText(change.region), result: change.kind.auditResult))
    }
}

extension LinkChange.Kind {
    fileprivate var auditOperation: String {
        switch self {
        case .accepted, .refused, .abandoned: "region request"
        case .linked, .notAdded: "region link"
        case .removed: "region unlink"
        }
    }

    fileprivate var auditResult: String {
        switch self {
        case .accepted, .linked, .removed: "ok"
        case .refused: "refused"
        case .abandoned: "abandoned"
        case .notAdded: "failed"
        }
    }
}
