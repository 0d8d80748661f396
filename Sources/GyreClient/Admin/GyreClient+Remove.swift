import GyreBase
import GyreMembership
package import GyreMessages
import GyreRing
import NIOCore

/// A node to be removed, with the name or node ID that the operator gave for it.
private struct Removal {
    let argument: String
    let record: MemberRecord
}

extension [Removal] {
    /// The command that removes these nodes.
    fileprivate var command: String { "gyre remove " + self.map(\.argument).joined(separator: " ") }
}

/// The permanent removal of nodes.
extension GyreClient {
    /// Returns the names that identify only removed nodes.
    package func removedAlready(among names: [String]) async throws(GyreError) -> [String] {
        let records = try await self.freshReport(until: .now() + self.amount(nil)).members.map(\.record)
        return names.filter { name in
            let named = records.filter { $0.name == name }
            return !named.isEmpty && named.allSatisfy { $0.state == .removed }
        }
    }

    /// Asks the remover to remove one node.
    @discardableResult
    func askToRemove(_ node: NodeID, isForced: Bool) async throws(GyreError) -> RingReport {
        let report = try await self.freshReport(until: .now() + self.amount(nil))
        return try await self.asked(.remove(node, isForced: isForced), of: report.remover(of: [node]))
    }

    /// Removes nodes, after checking all of them.
    ///
    /// - Returns: the partitions that have lost their last copy, if any, and the risk that `isForced` has accepted.
    /// - Throws: `badRequest` if a node is not dead, a partition would lose its last copy, `RemovalRisk` refuses, or
    ///   fewer than N nodes would remain, unless `isForced`. An error after the first removal names the nodes that have
    ///   been removed.
    package func remove(_ names: [String], isForced: Bool) async throws(GyreError) -> (
        lost: LastCopies?, risk: RemovalRisk
    ) {
        var removals: [Removal] = []
        for name in names {
            let record = try await self.member(name)
            guard !removals.contains(where: { $0.record.node == record.node }) else {
                throw GyreError(.badRequest, "\(record.name) is listed more than once", try: "list each node once")
            }
            removals.append(Removal(argument: name, record: record))
        }
        let pending = removals.filter { $0.record.state != .removed }
        let lost = try await self.lastCopies(of: removals.map(\.record.node))
        // Check for last copies in the client, because a node checks only one removal at a time.
        if let lost, !isForced, !pending.isEmpty, pending.allSatisfy({ $0.record.liveness == .dead }) {
            throw GyreError(.badRequest, lost.refusal(of: removals.command))
        }
        let report = try await self.freshReport(until: .now() + self.amount(nil))
        let risk = try await self.rings().risk(ofRemoving: pending.map(\.record.node), seenBy: report)
        if removals.count > 1, !isForced { try await self.check(together: pending, risk, report) }
        if removals.count == 1, !isForced {
            try await self.askToRemove(removals[0].record.node, isForced: false)
            return (lost, risk)
        }
        guard let remover = report.remover(of: removals.map(\.record.node)) else {
            throw GyreError(
                .badRequest, "no running node would remain, so no node was removed", try: "start another node first")
        }
        try await self.remove(removals, through: remover, isForced: isForced)
        return (lost, risk)
    }

    private func remove(_ removals: [Removal], through node: NodeID, isForced: Bool) async throws(GyreError) {
        for (index, removal) in removals.enumerated() {
            do throws(GyreError) {
                try await self.asked(.remove(removal.record.node, isForced: isForced), of: node)
            } catch {
                guard index > 0 else { throw error }
                let done = removals[..<index].map(\.argument).joined(separator: ", ")
                throw GyreError(
                    error.code,
                    "\(done) \(index == 1 ? "was" : "were") removed, but the request to remove \(removal.argument) "
                        + "failed: \(error.causeText)",
                    try: error.hint, command: error.commandHint, mayHaveHappened: true)
            }
        }
    }

    /// Checks all removals in advance, and throws if a node would refuse one of them after applying the others.
    private func check(
        together removals: [Removal], _ risk: RemovalRisk, _ report: NodeStatus
    ) async throws(GyreError) {
        if let running = removals.first(where: { $0.record.liveness != .dead }) {
            let isAlive = running.record.liveness == .alive
            throw GyreError(
                .badRequest,
                "\(running.argument) \(isAlive ? "is still running" : "is not yet known to be down"), "
                    + "so no node was removed",
                try: "list only nodes that 'gyre status' shows as down")
        }
        if !removals.isEmpty, let refusal = risk.refusal(of: removals.command) { throw GyreError(.badRequest, refusal) }
        let nodes = Set(removals.map(\.record.node))
        let removesOwner = report.members.contains { nodes.contains($0.record.node) && $0.ownedSlots > 0 }
        guard removesOwner else { return }
        let replicas = try await self.ringReport().state.nextReplicas ?? Int(report.replicas)
        let remaining = report.futureOwners.count { !nodes.contains($0.node) }
        guard remaining < replicas else { return }
        throw GyreError(
            .badRequest,
            "only \(remaining == 1 ? "1 node" : "\(remaining) nodes") would remain, but N=\(replicas) requires at "
                + "least \(replicas), so no node was removed. Start another node first. To proceed anyway, run: "
                + "\(removals.command) --force")
    }
}

extension NodeStatus {
    /// The running owner with the lowest ID that is not among `nodes`, or else any other running member.
    ///
    /// All clients choose the same node, so its checks see concurrent removals in order. A node cannot remove itself,
    /// and its peers ignore it once it has been removed.
    fileprivate func remover(of nodes: [NodeID]) -> NodeID? {
        let remaining = self.members.filter {
            $0.record.state != .removed && $0.record.liveness == .alive && !nodes.contains($0.record.node)
        }
        let owners = remaining.filter { $0.ownedSlots > 0 && $0.record.healthFault != .stalledDisk }
        return (owners.isEmpty ? remaining : owners).map(\.record.node).min()
    }

    /// The owners that are not leaving, and the running nodes that will join without an operator's command.
    fileprivate var futureOwners: [MemberRecord] {
        let records = self.members.map(\.record)
        let owners = records.filter { $0.state == .normal }
        // A node with the name of an owner is waiting to replace it, and does not join.
        return owners
            + records.filter { record in
                record.state == .joining && record.liveness == .alive && !record.isHeld
                    && !owners.contains { $0.name == record.name }
            }
    }
}
