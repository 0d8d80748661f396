public import GyreBase
public import GyreMembership
public import GyreRing

/// Validates a request to change N. The planner and the proposing node share it, so that they refuse with the same
/// messages.
public struct ReplicasChange: Sendable {
    /// The valid values of N.
    public static let counts = RingOptions.replicasRange

    /// The refusal while another ring change is in progress.
    public static let busy = "a ring change is already in progress; 'gyre status' shows its progress"

    private let count: Int
    /// The N that applies when the change in progress is complete.
    private let coming: Int
    private let state: RingState
    private let members: [MemberRecord]

    /// - Parameter setting: the N to use if `state` does not record one.
    public init(to count: Int, from setting: Int, state: RingState, members: [MemberRecord]) {
        self.count = count
        self.coming = state.nextReplicas ?? state.replicas ?? setting
        self.state = state
        self.members = members.filter { $0.state != .removed }
    }

    /// Whether N already has the requested value, or is being changed to it.
    public var isGranted: Bool { self.state.version > 0 && self.count == self.coming }

    /// Returns a human-readable reason why the change cannot start now, or nil if it can start or already has.
    ///
    /// - Parameters:
    ///   - nodes: the number of owners in the next ring.
    ///   - silent: the owners that cannot be reached.
    public func objection(nodes: Int, silent: [NodeID]) -> String? {
        guard self.state.version > 0 else { return "the cluster is still forming; try again in a moment" }
        if self.isGranted { return nil }
        guard self.state.next == nil else { return Self.busy }
        // Refuse while an owner is unreachable, because the change would wait for it.
        if let away = self.members.first(where: { silent.contains($0.node) }) {
            return
                "\(away.name) cannot be reached, and changing the number of replicas requires all nodes; "
                + "run 'gyre status' for advice"
        }
        guard self.count > max(nodes, self.coming) else { return nil }
        let seed = self.members.first?.address.description ?? "HOST:PORT"
        return
            "\(self.count) replicas need \(self.count) nodes, but only \(nodes) \(nodes == 1 ? "has" : "have") joined; "
            + "start another node first: gyre serve --name NAME --data DIR --listen HOST:PORT --seed \(seed)"
    }
}
