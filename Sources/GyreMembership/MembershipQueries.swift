public import GyreBase

/// Read-only queries about the members.
extension Membership {
    /// Whether requests should be sent to `node`. True for this node and for alive or suspect members, unless removed.
    ///
    /// - Complexity: O(log n). Does not allocate, because every request calls it.
    public func isAlive(_ node: NodeID) -> Bool {
        if node == self.me.node { return self.me.state != .removed }
        guard let index = self.index(of: node) else { return false }
        return self.peers[index].record.liveness != .dead && self.peers[index].record.state != .removed
    }

    /// How long this node has considered `node` dead, or nil if it does not.
    public func deadTime(of node: NodeID, at now: Instant) -> TimeSpan? {
        guard let index = self.index(of: node) else { return nil }
        return self.peers[index].deadSince.map { now.since($0) }
    }

    /// Whether this node has a seed other than itself.
    public var hasSeeds: Bool { !self.seeds.isEmpty }

    /// The addresses of the seeds that still need dialling. Seeds whose node is connected, at any address, are omitted.
    public var seedAddresses: [PeerAddress] { self.seeds.filter { !self.isConnected($0) }.map(\.address) }

    /// The records of all known members, including this node and removed members, sorted by node ID.
    public var members: [MemberRecord] {
        var all: [MemberRecord] = []
        all.reserveCapacity(self.peers.count + 1)
        let place = self.place(of: self.me.node)
        for index in 0..<place { all.append(self.peers[index].record) }
        all.append(self.me)
        for index in place..<self.peers.count { all.append(self.peers[index].record) }
        return all
    }

    /// The record of `node`, if it is known.
    public func record(of node: NodeID) -> MemberRecord? {
        if node == self.me.node { return self.me }
        return self.index(of: node).map { self.peers[$0].record }
    }

    /// Pairs of members with the same name or address, caused by a wiped disk or a configuration error.
    ///
    /// Both members are kept, because only an operator can tell which is correct. The list is sorted, with name
    /// conflicts first.
    public var conflicts: [MemberConflict] {
        let present = self.members.filter { $0.state != .removed }
        let byName = present.sorted { ($0.name, $0.node) < ($1.name, $1.node) }
        let byAddress = present.sorted { ($0.address, $0.node) < ($1.address, $1.node) }
        var found: [MemberConflict] = []
        for (a, b) in zip(byName, byName.dropFirst()) where a.name == b.name {
            found.append(MemberConflict(claim: .name(a.name), first: a.node, second: b.node))
        }
        for (a, b) in zip(byAddress, byAddress.dropFirst()) where a.address == b.address {
            found.append(MemberConflict(claim: .address(a.address), first: a.node, second: b.node))
        }
        return found
    }

    /// The index of `node` in `peers`.
    func index(of node: NodeID) -> Int? {
        let place = self.place(of: node)
        return place < self.nodes.count && self.nodes[place] == node ? place : nil
    }

    /// The index of `node` in `peers`, or the index at which to insert it.
    func place(of node: NodeID) -> Int {
        var low = 0
        var high = self.nodes.count
        while low < high {
            let middle = low + (high - low) / 2
            if self.nodes[middle] < node { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

/// Two members, not removed, that claim one name or one address.
public struct MemberConflict: Hashable, Sendable {
    /// The value that both members claim.
    public enum Claim: Hashable, Sendable {
        case name(String)
        case address(PeerAddress)
    }

    /// The name or address in question.
    public let claim: Claim
    /// The member with the lower NodeID.
    public let first: NodeID
    /// The member with the higher NodeID.
    public let second: NodeID

    public init(claim: Claim, first: NodeID, second: NodeID) {
        self.claim = claim
        self.first = first
        self.second = second
    }
}
