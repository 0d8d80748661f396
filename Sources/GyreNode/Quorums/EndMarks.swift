import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages

extension Node {
    /// Converts a put of an end mark into a plain delete if some member is too old to read end marks. Otherwise returns
    /// nil.
    func withoutEndMark(_ write: WriteRequest) -> WriteRequest? {
        // Once `.merging` is adopted, all members are new enough, so a delete need not check each of them.
        guard !self.hasAdopted(.merging), case .put(let put) = write, put.metadata.isEnding,
            !self.allMembersRead(.endMarks)
        else { return nil }
        return .delete(
            DeleteRequest(
                id: put.id, name: put.name, seen: put.seen, writes: put.writes, primaryWrites: put.primaryWrites))
    }
}
