import GyreBase
import GyreMessages

extension ClientRequest {
    /// The format that a node must read, and what an older one lacks. That one would close the connection without a word.
    var formatNeeded: (format: FormatVersion, feature: String)? {
        guard case .admin(let request) = self else { return nil }
        return switch request {
        case .transact: (.transactions, "transactions")
        case .inquire(let inquiry) where [.changeRegions, .regionBarrier, .changes].contains(inquiry.topic):
            (.regions, "regions or the change feed")
        case .bucketSet(_, let changes) where changes.contains { if case .home = $0 { true } else { false } }:
            (.regions, "regions")
        case .inquire, .relay: (.inquiries, "this command")
        case .ring(.replicas): (.replicas, "a change of N")
        default: nil
        }
    }
}
