import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreRing

/// Steps of a scenario that change the members.
extension ScenarioStage {
    /// Starts a spare machine for the first time.
    func join(_ node: Int, isHeld: Bool) throws(Violation) -> String? {
        let machine = self.world.nodes[node]
        guard machine.role == .spare else { return "it was started before" }
        machine.role = .member
        machine.isHeld = isHeld
        try self.world.start(node)
        return nil
    }

    /// Removes a dead node. This destroys its disk, which a scenario may do only once.
    func remove(_ node: Int, at asked: Int) throws(Violation) -> String? {
        let machine = self.world.nodes[node]
        guard machine.incarnation == nil else {
            return try self.operate(.remove(machine.id, isForced: false), at: asked)
        }
        guard !self.world.hasLostDisk else { return ScenarioText.oneDisk }
        let id = machine.id
        try self.world.loseDisk(of: node)
        machine.role = .gone
        return try self.operate(.remove(id, isForced: false), at: asked)
    }

    /// Replaces a node with a new one. A dead node is removed, and a running node hands over its data and leaves.
    func replace(_ old: Int, with new: Int) throws(Violation) -> String? {
        let machine = self.world.nodes[old]
        let id = machine.id
        let isDead = machine.incarnation == nil
        if isDead {
            guard !self.world.hasLostDisk else { return ScenarioText.oneDisk }
            try self.world.loseDisk(of: old)
            machine.role = .gone
        }
        let taken = try self.operate(.takePlace(self.world.nodes[new].id, of: id), at: new)
        let gone: RingRequest = isDead ? .remove(id, isForced: true) : .leave(id, isForced: true)
        let second = try self.operate(gone, at: new)
        return taken == second ? taken : "\(taken ?? "no answer"); \(second ?? "no answer")"
    }

    /// Sends an operator's ring request to a node.
    func operate(_ request: RingRequest, at node: Int) throws(Violation) -> String? {
        ScenarioText.answer(try self.answer(.admin(.ring(request)), kind: .get, key: 0, node: node), isWrite: false)
    }

    /// Describes the ring's owners, and the nodes that a pending change is waiting for.
    func ring(at node: Int) -> String {
        guard let incarnation = self.world.nodes[node].incarnation else { return "down" }
        let state = incarnation.node.ringState
        func names(_ members: [RingMember]) -> String {
            members.map { member in
                self.world.nodes.first { $0.id == member.node }.map { self.scenario.nodes[$0.index] }
                    ?? "a node that is gone"
            }.sorted().joined(separator: " ")
        }
        let base = "version \(state.version): \(names(state.base))"
        guard let next = state.next else { return base }
        let late = incarnation.node.ringWaitsFor.map { late in
            self.world.nodes.first { $0.id == late }.map { self.scenario.nodes[$0.index] } ?? "a node that is gone"
        }
        return "\(base); becomes \(names(next)), waits for \(late.sorted().joined(separator: " "))"
    }
}
