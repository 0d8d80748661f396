import GyreBase
import GyreMembership
import GyreMessages

/// A process of another region that has answered a connection from this node.
struct DialledProcess {
    let incarnation: UInt64
    let address: PeerAddress
    /// When its disk last passed the check for an older copy; nil if it has not.
    var diskCheckedAt: Instant?
}

extension LinkHello {
    /// Identifies the process that sent this hello.
    var incarnation: UInt64 { self.incarnations.last?.number ?? 0 }
}

extension RemoteRegion {
    /// Whether this node has itself dialed the process that sent `hello`.
    func hasDialled(_ hello: LinkHello) -> Bool { self.dialled[hello.node]?.incarnation == hello.incarnation }
}

/// Tells the nodes of another region from copies by their addresses (docs/internals/regions.md#copies).
extension Node {
    /// Returns the reason to refuse a process that this node has not dialed, or nil if it has.
    mutating func objection(toUndialled hello: LinkHello, of remote: RemoteRegion) -> String? {
        guard !remote.hasDialled(hello) else { return nil }
        // After an ordinary restart, this dial admits the process without waiting for the next periodic attempt.
        if !self.draining, let member = remote.members.first(where: { $0.node == hello.node }) {
            self.dialRegion(at: member.address)
        }
        let name = remote.record.region
        return "region \(self.regions.name) has not reached this node at a known address of region \(name). "
            + "If all addresses have changed and this cluster is not a copy, "
            + "run 'gyre region add \(name) HOST:PORT' in region \(self.regions.name)"
    }

    /// Adds working addresses to a region's seeds if none of them works, because a new local node may know no others.
    mutating func refreshSeeds(of remote: RemoteRegion) {
        let nodes = remote.connections.filter { $0.answeredPing != .start }.compactMap(\.hello?.node)
        let addresses = nodes.compactMap { remote.dialled[$0]?.address.description }
        guard let seeds = self.regions.staged[remote.record.name]?.seeds, !addresses.isEmpty,
            !addresses.contains(where: seeds.contains)
        else { return }
        self.replaceSeeds(of: remote, with: Array((addresses + seeds).prefix(RegionRecord.seedsMax)))
    }

    mutating func replaceSeeds(of remote: RemoteRegion, with seeds: [String]) {
        guard var record = self.regions.staged[remote.record.name] else { return }
        record.seeds = seeds
        record.seedsVersion &+= 1
        self.learn([record])
    }
}
