import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages

extension Node {
    /// The plain delete that replaces a put with an end mark while some member is too old to understand the mark; otherwise nil.
    func withoutEndMark(_ write: WriteRequest) -> WriteRequest? {
        // Merging by rules implies that all members are new enough, which spares each delete the search.
        guard !self.hasAdopted(.merging), case .put(let put) = write, put.metadata.isEnding,
            !self.allMembersRead(.endMarks)
        else { return nil }
        return .delete(
            DeleteRequest(
                id: put.id, name: put.name, seen: put.seen, writes: put.writes, primaryWrites: put.primaryWrites))
    }
}
