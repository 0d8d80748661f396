import GyreAdmin
import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import GyreRedis
import NIOCore

/// Lets a user who is restricted by key patterns read the segments of the long lists that match those patterns. `gyre
/// export` needs this (docs/internals/access.md).
extension NodeShell {
    /// The segment that `request` reads, if the user has the necessary grant and only the user's key patterns forbid
    /// the read.
    func segmentBehindPatterns(_ request: ClientRequest, from access: ConnectionAccess) -> SegmentID? {
        guard case .get(let get) = request, get.name.bucket == SegmentID.bucket,
            self.accessMode(for: access.requester) != .off, access.objection(to: request.use) != nil,
            access.allowance.rights.allows(.read, on: SegmentID.bucket)
        else { return nil }
        return SegmentID(key: get.name.key)
    }

    /// Finds the lists that may have elements in a segment.
    func lists(sharing segment: SegmentID, timeout: TimeSpan, then: @escaping (Result<[ObjectName], Failure>) -> Void) {
        let registry = SegmentID.registry(of: segment.family)
        let get = GetRequest(name: registry, reads: .quorum, primaryReads: .matching)
        self.calls.ask(.get(get), timeout: timeout) { response in
            if case .failed(let failure) = response { return then(.failure(failure)) }
            guard var key = try? KeyState(response, registry, at: self.clusterTime),
                let fields = try? key.collection(.hash)
            else { return then(.failure(.corrupt)) }
            var lists: [ObjectName] = []
            fields.forEach(at: key.now) { field, value in
                if let list = ObjectName(registryField: field, value: value) { lists.append(list) }
                return true
            }
            then(.success(lists))
        }
    }
}
