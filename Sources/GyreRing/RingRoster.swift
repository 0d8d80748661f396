public import GyreBase

/// The identities that were removed or replaced, according to one node's member records.
public struct RingRoster: Hashable, Sendable {
    /// Maps the ID of a replaced node to the ID of its replacement.
    public struct Substitute: Hashable, Sendable {
        public let old: NodeID
        public let new: NodeID

        public init(old: NodeID, new: NodeID) {
            self.old = old
            self.new = new
        }
    }

    /// The longest chain of replacements that is followed. Forged member records may form a cycle.
    private static let chainMax = 64

    /// The removed members, sorted.
    public let banned: [NodeID]
    /// Sorted by the old ID.
    private let substitutes: [Substitute]

    public init(banned: [NodeID] = [], substitutes: [Substitute] = []) {
        self.banned = banned.sorted()
        self.substitutes = substitutes.sorted { ($0.old, $0.new) < ($1.old, $1.new) }
    }

    /// Whether `node` has been removed from the cluster. This is cheap while no member is removed.
    public func isBanned(_ node: NodeID) -> Bool { !self.banned.isEmpty && self.banned.contains(node) }

    /// Whether `node` has been removed or replaced.
    public func isGone(_ node: NodeID) -> Bool { self.isBanned(node) || self.whoActs(for: node) != node }

    /// The node that currently acts for `node`: the last one in its chain of replacements, or `node` itself.
    public func whoActs(for node: NodeID) -> NodeID {
        self.substitutes.contains { $0.old == node } ? self.chain(from: node).last ?? node : node
    }

    /// `node`, followed by its replacements.
    public func chain(from node: NodeID) -> [NodeID] {
        var chain = [node]
        while chain.count <= Self.chainMax, let substitute = self.substitutes.first(where: { $0.old == chain.last }) {
            chain.append(substitute.new)
        }
        return chain
    }

    /// `members`, with each replaced node mapped to its current replacement.
    public func acting(_ members: [RingMember]) -> [RingMember] {
        if self.substitutes.isEmpty { return members }
        return members.map { member in
            RingMember(
                node: self.whoActs(for: member.node), place: member.place, weight: member.weight, zone: member.zone)
        }
    }
}
