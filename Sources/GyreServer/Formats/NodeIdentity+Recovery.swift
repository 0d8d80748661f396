import GyreBase
import GyreLevelDB
import GyreMembership
import GyreStorage

extension NodeIdentity {
    /// Recreates a lost `identity.json` from the member record that the store's owner kept about itself. The store also
    /// has the dot lease, so the node can continue as after an ordinary restart. The cluster ID follows from the stored
    /// ring.
    ///
    /// Returns nil if that record is missing, if the owner has left the cluster, or if the node was started under
    /// another name and so is meant to be a different node.
    init?(owner: NodeID, of store: RecoveredState, _ options: ServerOptions) {
        guard let members = store.members.flatMap(MembersDocument.decoded),
            let record = members.first(where: { $0.node == owner }),
            record.name == options.name, record.state != .removed
        else { return nil }
        self.init(node: owner, cluster: options.cluster, name: options.name, replaces: record.replaces)
        self.format = record.diskFormat
    }
}
