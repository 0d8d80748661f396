import GyreMembership

/// The details that `gyre status` shows for a node that has no cluster yet, in addition to `awaitedSeeds`.
extension Node {
    /// Whether the node would found a cluster with its seeds. A node that has `formsCluster` off or has lost its store
    /// can only join one.
    public var isFounder: Bool {
        !self.isFormed && self.identity.mayFound && self.options.membership.formsCluster
            && self.membership.me.replaces == nil
    }

    /// The minimum number of founders, which `hasSharedSeedName` raises. Nil once that many nodes have met.
    public var awaitedFounderCount: Int? {
        guard !self.isFormed, case .majority(let foundersMin) = self.options.membershipWithSeedRule.seedRule else {
            return nil
        }
        return self.membership.livingNodes.count < foundersMin ? foundersMin : nil
    }
}
