/// A step in linking or removing a region, for the audit log. It omits the reason, because a reason can contain keys.
public struct LinkChange: Hashable, Sendable {
    /// What has happened.
    public enum Kind: Hashable, Sendable {
        /// This node has accepted the other region's request for a first link.
        case accepted
        /// This node has refused such a request.
        case refused
        /// The connection of such a request ended during the check for conflicts.
        case abandoned
        /// A `gyre region add` on this node has failed.
        case notAdded
        /// This node has stored the link.
        case linked
        /// This node has stored the removal of the region, which may be its own.
        case removed
    }

    public let kind: Kind
    public let region: String
    /// The connection of the other region's request, if the change answers one.
    public var connection: UInt64?
}

extension Node {
    /// Reports the outcome of the request for a first link that `connection` carries, if it carries one.
    mutating func endLinkRequest(over connection: RemoteConnection, as kind: LinkChange.Kind) {
        guard let region = connection.requestingRegion.take() else { return }
        self.event(.linkChanged(LinkChange(kind: kind, region: region, connection: connection.number)))
    }
}
