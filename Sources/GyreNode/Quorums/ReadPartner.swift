import GyreBase

/// The peer that a recent get has asked. Gets that begin right after it ask the same peer where they can, so that their
/// requests and the answers each take one system call.
///
/// The choice ends with that get, so a single client still follows the preference list of each key. It also ends after
/// `duration`, so that a peer that has stopped responding attracts few reads.
struct ReadPartner {
    static let duration = TimeSpan.milliseconds(1)

    let node: NodeID
    /// The tag of the get that chose the peer.
    let tag: UInt64
    let until: Instant
}

extension Node {
    /// The peer that a get which begins now should prefer, if any.
    var readPartner: NodeID? {
        guard let partner = self.peers.readPartner, self.now.instant < partner.until,
            self.gets.index(of: partner.tag) != nil
        else { return nil }
        return partner.node
    }

    /// Makes `node` the preferred peer, unless there already is one.
    mutating func offerReadPartner(_ node: NodeID, askedBy tag: UInt64) {
        guard self.readPartner == nil else { return }
        let until = self.now.instant.advanced(by: ReadPartner.duration)
        self.peers.readPartner = ReadPartner(node: node, tag: tag, until: until)
    }
}
