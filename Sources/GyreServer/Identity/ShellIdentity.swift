import GyreBase
import GyreMembership

/// The values that this node sends and checks in every handshake.
struct ShellIdentity: Sendable {
    let node: NodeID
    /// The node's advertised address.
    let address: PeerAddress
    /// The cluster's name.
    let cluster: String
    /// The number of partitions, Q.
    let partitionCount: UInt32
}
