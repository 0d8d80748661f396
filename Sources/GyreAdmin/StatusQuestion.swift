package import GyreMessages

/// Asks a node for its state and its view of the cluster. Every client needs this to route its requests.
package struct StatusQuestion: NodeQuestion {
    package static let topic: UInt8 = 34
    package var use: RequestUse { RequestUse("status", needs: .status) }
    package var nodeRequest: AdminRequest { .status }

    /// The question as a request.
    package static let clientRequest: ClientRequest = {
        guard let request = try? StatusQuestion().request else { preconditionFailure("an empty question is encodable") }
        return .admin(request)
    }()

    package init() {}

    package static func answer(fromNode response: ClientResponse) -> NodeStatus? {
        if case .status(let status) = response { status } else { nil }
    }
}
