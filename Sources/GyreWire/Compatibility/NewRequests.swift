import GyreBase
import GyreCausality
public import GyreMessages

extension ClientRequest {
    /// The answer that a client gives in place of a node of the previous release; nil if the request can be sent. Such a
    /// node would misplace the keys of an ordered bucket, and store terms without their index entries.
    public var refusalForPreviousRelease: Failure? {
        let needsCurrent =
            switch self {
            case .query: true
            case .write(.put(let put)): put.name.isOrdered || put.metadata.hasTerms
            case .write(.delete), .get: self.name?.isOrdered ?? false
            case .admin(.operate(let request)): request.name.isOrdered
            case .admin(.transact(let commit)):
                commit.names.contains(where: \.isOrdered) || commit.writes.contains(where: \.metadata.hasTerms)
            case .list, .admin: false
            }
        guard needsCurrent else { return nil }
        return .badRequest(
            "ordered buckets and secondary indexes can be used only after all nodes have been upgraded to "
                + FormatVersion.currentRelease)
    }
}
