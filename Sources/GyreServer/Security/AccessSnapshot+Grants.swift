import GyreBase
package import GyreMessages
import GyreRedis

extension AccessSnapshot {
    /// The grants of a user. Other requesters have none.
    package func grants(of requester: Requester) -> [Grant] { self.allowance(of: requester).rights.grants }

    /// Removes the keys that `requester` may not both list and read from a page of the change feed. Other responses are
    /// unchanged.
    package func readable(inFeed response: ClientResponse, by requester: Requester) -> ClientResponse {
        guard self.mode(for: requester) == .on, case .inquired(let body) = response else { return response }
        guard var page = try? FeedPage(fieldBytes: body) else { return .failed(.corrupt) }
        let allowance = self.allowance(of: requester)
        page.names.removeAll { one in
            [Permissions.list, .read].contains {
                allowance.objection(to: .bucket($0, one.name.bucket), key: one.name.key, isDelete: false) != nil
            }
        }
        return .inquired(page.fieldBytes)
    }

    /// Whether a request that concerns no specific key would be allowed. Nothing is logged.
    package func allows(_ need: AccessNeed, to requester: Requester) -> Bool {
        if case .denied = self.decision(for: requester, need, key: nil, isDelete: false) { false } else { true }
    }
}
