package import GyreMessages

extension RingRequest: NodeQuestion {
    package static let topic: UInt8 = 39

    package var use: RequestUse {
        switch self {
        case .report: RequestUse("ring", needs: .login)
        case .join(let node): RequestUse("join", .change, subject: .member(node))
        case .leave(let node, _): RequestUse("leave", .change, subject: .member(node))
        case .remove(let node, _): RequestUse("remove", .change, subject: .member(node))
        case .takePlace(_, let old), .takeOver(_, let old): RequestUse("replace", .change, subject: .member(old))
        case .withdraw(let node): RequestUse("cancel", .change, subject: .member(node))
        case .cancel: RequestUse("cancel", .change)
        case .replicas(let count): RequestUse("replicas \(count)", .change)
        }
    }

    package var nodeRequest: AdminRequest { .ring(self) }

    package static func answer(fromNode response: ClientResponse) -> RingReport? {
        if case .ring(let report) = response { report } else { nil }
    }
}
