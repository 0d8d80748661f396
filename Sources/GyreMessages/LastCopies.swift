package import GyreBase
package import GyreMembership
package import GyreRing

/// The partitions that no node is known to have once some are gone for good. An owner that is down, or is still filling a lost disk, is no
/// proof of a copy. Pure value.
package struct LastCopies: Hashable, Sendable {
    /// How many; never 0.
    package let partitions: Int
    private let partitionCount: Int
    /// The names of those that go and own some of them.
    private let going: [String]
    /// The names of their other owners that are down, and may bring some back.
    private let down: [String]

    /// What goes with `gone`; nil where every partition of theirs has another owner that is up and whole.
    ///
    /// - Parameters:
    ///   - base: the owners of today.
    ///   - next: the owners after the change of `state`; one of them counts once it has said that it holds what it gains.
    package init?(
        of gone: [NodeID], base: Ring, next: Ring?, state: RingState, members: [MemberRecord], isUp: (NodeID) -> Bool
    ) {
        let banned = Set(members.filter { $0.state == .removed }.map(\.node))
        let substitutes = Dictionary(members.compactMap { new in new.replaces.map { ($0, new.node) } }) { min($0, $1) }
        func acting(_ node: NodeID) -> NodeID {
            var acting = node
            // Forged records may make a circle.
            for _ in 0..<substitutes.count {
                guard let new = substitutes[acting] else { break }
                acting = new
            }
            return acting
        }
        // A substitute is whole when the identity before it is banned. Until then, that one's disk is what it lacks.
        let filling = members.filter { $0.state != .removed }.compactMap { substitutes[$0.node] }
        func isWhole(_ node: NodeID) -> Bool { !filling.contains(node) }
        let places = gone.flatMap { isWhole(acting($0)) ? [$0] : [$0, acting($0)] }
        var (partitions, owning) = (0, Set<NodeID>())
        for index in 0..<base.options.partitionCount {
            let partition = PartitionID(index: index)
            let owners = base.owners(of: partition).map(acting)
            guard owners.contains(where: places.contains) else { continue }
            let gaining = (next?.owners(of: partition) ?? []).map(acting)
            let others = owners + gaining.filter { state.stage(of: $0) ?? .knows >= .synced }
            if others.contains(where: { !places.contains($0) && !banned.contains($0) && isUp($0) && isWhole($0) }) {
                continue
            }
            partitions += 1
            owning.formUnion(others)
        }
        guard partitions > 0 else { return nil }
        self.partitions = partitions
        self.partitionCount = base.options.partitionCount
        self.going = members.filter { gone.contains($0.node) && owning.contains(acting($0.node)) }.map(\.name).sorted()
        self.down = members.filter {
            owning.contains($0.node) && !places.contains($0.node) && !banned.contains($0.node) && !isUp($0.node)
        }.map(\.name).sorted()
    }

    /// Keys are spread evenly, so the share of partitions is that of keys.
    private var amount: String {
        let percent = max(1, (self.partitions * 100 + self.partitionCount / 2) / self.partitionCount)
        return "\(self.partitions) of \(self.partitionCount) partitions (about \(percent)% of all keys)"
    }

    /// Why nothing was done, with the `command` that does it all the same once it has `--force`.
    package func refusal(of command: String) -> String {
        let names = self.going + self.down
        let (have, start) = names.count == 1 ? ("has the last copy", "it") : ("have the last copies", "them")
        return "\(names.joined(separator: ", ")) \(have) of \(self.amount). Start \(start) again to keep these keys. "
            + "To discard them, run: \(command) --force"
    }

    /// What it has cost to go on.
    package var outcome: String {
        "\(self.amount) \(self.partitions == 1 ? "is" : "are") lost"
            + (self.down.isEmpty
                ? "" : ", except for data that is recovered by starting \(self.down.joined(separator: ", "))")
    }
}
