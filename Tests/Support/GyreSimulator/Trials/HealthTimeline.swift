import GyreBase
import GyreMembership
import GyreNode

/// Records the changes in each node's health during a trial.
struct HealthTimeline {
    /// What one node reports.
    struct State: Equatable, CustomStringConvertible {
        var fault: HealthFault?
        var shedsClients = false
        /// The peers that the node considers slow, and therefore queries last.
        var slowPeers: [Int] = []
        /// The health fault of the cluster's last node, as `gyre status` on this node would show it.
        var faultOfLastNode: HealthFault?

        var description: String {
            (self.fault?.rawValue ?? "healthy") + (self.shedsClients ? ", sheds clients" : "")
                + ", slow peers \(self.slowPeers), last node \(self.faultOfLastNode?.rawValue ?? "healthy")"
        }
    }

    struct Change {
        let time: Instant
        let node: Int
        let state: State
    }

    /// The current state of each node.
    private(set) var states: [State]
    private(set) var changes: [Change] = []

    init(nodeCount: Int) { self.states = Array(repeating: State(), count: nodeCount) }

    /// Whether no node has or sees a fault.
    var isHealthy: Bool { self.states.allSatisfy { $0 == State() } }

    /// Records what has changed since the last call.
    mutating func observe(_ world: SimWorld) {
        let lastID = world.nodes[world.nodes.count - 1].id
        for machine in world.nodes {
            guard let incarnation = machine.incarnation else { continue }
            let health = incarnation.node.health
            let state = State(
                fault: health.fault, shedsClients: health.shedsClients,
                slowPeers: incarnation.node.slowPeers.compactMap { world.indexByID[$0] }.sorted(),
                faultOfLastNode: incarnation.node.membership.record(of: lastID)?.healthFault)
            guard state != self.states[machine.index] else { continue }
            self.states[machine.index] = state
            self.changes.append(Change(time: world.queue.now, node: machine.index, state: state))
        }
    }
}
