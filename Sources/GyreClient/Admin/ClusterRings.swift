package import GyreBase
package import GyreMembership
import GyreMessages
package import GyreRing

/// The status of a cluster together with its rings, in which each replaced node is mapped to its replacement.
package struct ClusterRings: Sendable {
    package let status: ClusterStatus
    package let state: RingState
    let members: [MemberRecord]
    /// The current owners. It is empty while the cluster forms.
    let base: Ring
    /// The owners after the change in progress.
    let next: Ring?

    package init(_ status: ClusterStatus, _ state: RingState) throws(GyreError) {
        let members = status.members
        let roster = RingRoster(
            substitutes: members.compactMap { new in new.replaces.map { RingRoster.Substitute(old: $0, new: new.node) }
            })
        let report = status.reports[0]
        self.status = status
        self.state = state
        self.members = members
        do throws(RingError) {
            let options = try state.options(partitionCount: Int(report.partitionCount), setting: Int(report.replicas))
            self.base = try Ring(members: roster.acting(state.base), options: options.base)
            self.next = try state.next.map { owners throws(RingError) in
                try Ring(members: roster.acting(owners), options: options.next)
            }
        } catch { throw GyreError(error) }
    }

    var holders: ReplicaHolders {
        ReplicaHolders(base: self.base, next: self.next, state: self.state, members: self.members)
    }

    func isOwner(_ node: NodeID) -> Bool { self.base.members.contains { $0.node == node } }

    /// The R and the W that the settings of each node give with the N of `ring`.
    func quorums(in ring: Ring) -> [Int] {
        self.status.reports.flatMap { [$0.quorums.readsSetting, $0.quorums.writesSetting] }
            .map { RingOptions.quorumSize(setting: $0, replicas: ring.options.replicas) }
    }

    /// The risk of giving up the data of `gone`. A client may reach both sides of a network partition, so the majority
    /// is judged by the single node that sent `report`.
    func risk(ofRemoving gone: [NodeID], seenBy report: NodeStatus) -> RemovalRisk {
        let writes = report.quorums.smallestWrites
        return RemovalRisk(of: gone, self.holders, writes: writes) { node in
            report.members.map(\.record).contains { $0.node == node && $0.liveness != .dead && $0.state != .removed }
                && !report.peers.unreachable.contains(node)
        }
    }

    /// The running nodes that will join without an operator's command. A node with the name of an owner is waiting to
    /// replace that owner instead.
    package var joiners: [MemberRecord] {
        let names = self.members.filter { self.isOwner($0.node) && $0.state != .removed }.map(\.name)
        return self.members.filter { record in
            record.state == .joining && !record.isHeld && record.liveness != .dead && !self.isOwner(record.node)
                && !names.contains(record.name)
        }
    }

    /// Estimates the disk space after all requested changes, and after these further ones.
    package func space(adding added: [MemberRecord] = [], removing gone: [NodeID] = []) throws(GyreError)
        -> SpaceEstimate
    {
        let departing = self.members.filter { $0.state == .leaving || $0.state == .removed }.map(\.node) + gone
        var owners = self.base.members.filter { !departing.contains($0.node) }
        // A replacement takes the position of a departing node.
        var vacant = self.base.members.filter { gone.contains($0.node) }.map(\.place)
        for record in added + self.joiners
        where !departing.contains(record.node) && !owners.contains(where: { $0.node == record.node }) {
            let wanted = record.placeTaken ?? (added.contains(record) ? vacant.popLast() : nil)
            let place = wanted.flatMap { place in owners.contains { $0.place == place } ? nil : place } ?? record.node
            owners.append(RingMember(node: record.node, place: place, weight: record.weight, zone: record.zone))
        }
        do {
            let after = try Ring(members: owners, options: (self.next ?? self.base).options)
            return SpaceEstimate(self.status, before: self.base, after: after)
        } catch { throw GyreError(error) }
    }
}

extension GyreError {
    init(_ error: RingError) { self.init(.badRequest, "the ring cannot be computed: \(ErrorText.text(of: error))") }
}

extension GyreClient {
    /// Fetches the status of all members, and the ring state from any node.
    package func rings(timeout: Duration = .milliseconds(500)) async throws(GyreError) -> ClusterRings {
        let status = try await self.gatherStatus(timeout: timeout, acceptsMissingFigures: true)
        return try ClusterRings(status, try await self.ringReport().state)
    }
}
