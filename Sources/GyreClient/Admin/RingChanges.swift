import GyreAdmin
package import GyreBase
package import GyreMembership
package import GyreMessages
import GyreRing
import NIOCore

/// A change of membership that an operator requests.
package enum RingAction: Hashable, Sendable {
    /// Lets a node join that was started in the waiting state.
    case join(String)
    /// Makes a node hand over its data and stop.
    case leave(String)
    /// Removes a dead node permanently.
    case remove(String)

    /// The verb and the node name, such as `join.n4`, as they appear at the start of `RingPlan.hash`.
    package var text: String {
        switch self {
        case .join(let name): "join.\(name)"
        case .leave(let name): "leave.\(name)"
        case .remove(let name): "remove.\(name)"
        }
    }

    /// Parses the `text` of an action. Returns nil if it is invalid.
    package init?(text: Substring) {
        let parts = text.split(separator: ".", maxSplits: 1).map(String.init)
        guard parts.count == 2, MemberRecord.isName(parts[1]) else { return nil }
        switch parts[0] {
        case "join": self = .join(parts[1])
        case "leave": self = .leave(parts[1])
        case "remove": self = .remove(parts[1])
        default: return nil
        }
    }

    /// The name of the affected node.
    package var name: String {
        switch self {
        case .join(let name), .leave(let name), .remove(let name): name
        }
    }
}

/// A preview of the data movement and the risks of a ring change.
package struct RingPlan: Sendable {
    /// A transfer of data from one node to another.
    package struct Link: Sendable {
        /// The name of the sending node.
        package let from: String
        /// The name of the receiving node.
        package let to: String
        /// The number of partition replicas to transfer.
        package var partitions: Int
        /// The estimated size of those replicas.
        package var bytes: UInt64
    }

    /// The fraction of all stored replicas that one node owns before and after the change.
    package struct Share: Sendable {
        /// The node's name.
        package let name: String
        /// From 0 to 1.
        package let before: Double
        /// From 0 to 1.
        package let after: Double
        /// The free disk space after the node has fetched its partitions; nil if it is unknown or the node departs.
        package let freeBytesAfter: UInt64?
    }

    package let actions: [RingAction]
    /// The version of the ring that the plan starts from.
    package let version: UInt64
    /// The transfers, sorted by sender and then by receiver.
    package let links: [Link]
    /// Sorted by name.
    package let shares: [Share]
    /// The estimated duration of the change without client load.
    package let seconds: Double
    /// The number of partitions with fewer than N live owners during the change.
    package let belowDuring: Int
    /// The number of partitions with fewer than N owners after the change.
    package let belowAfter: Int
    /// The number of partitions whose owners share a zone after the change, although there are enough zones.
    package let zonesShared: Int
    /// The number of owners after the change.
    package let owners: Int
    /// N, the number of replicas of each key.
    package let replicas: Int
    /// The names of the nodes that are down and are not removed by the plan. The change waits for them.
    package let awaited: [String]
    package let space: SpaceEstimate
    package let risk: RemovalRisk
    package let unevenShares: UnevenShares
    /// The argument for `gyre commit`. It encodes the planned actions and identifies the ring that they apply to.
    package let hash: String

    /// Whether the plan only removes dead nodes, which is never refused for lack of space.
    package var onlyRemoves: Bool { self.actions.allSatisfy { $0 == .remove($0.name) } }
    /// The total number of bytes to transfer.
    package var bytes: UInt64 { self.links.reduce(0) { $0 &+ $1.bytes } }
    /// The total number of partition replicas to transfer.
    package var partitions: Int { self.links.reduce(0) { $0 + $1.partitions } }
}

/// Operator commands that change the ring.
extension GyreClient {
    /// Fetches the state of the ring from any node.
    package func ringReport() async throws(GyreError) -> RingReport {
        return try await self.ask(RingRequest.report)
    }

    /// Finds the member with the given name or node ID. A removed member is found only by its ID.
    ///
    /// - Throws: `badRequest` unless exactly one member matches.
    package func member(_ wanted: String) async throws(GyreError) -> MemberRecord {
        let report = try await self.ask(StatusQuestion())
        let records = report.members.map(\.record)
        let found = records.filter { $0.node.description == wanted || ($0.name == wanted && $0.state != .removed) }
        if found.isEmpty, records.contains(where: { $0.name == wanted }) {
            throw GyreError(
                .badRequest, "\(wanted) was already removed from the cluster",
                try: "run 'gyre status' to see the current members")
        }
        guard found.count == 1, let member = found.first else {
            throw GyreError(
                .badRequest, found.isEmpty ? "no node is named \(wanted)" : "several nodes are named \(wanted)",
                try: found.isEmpty
                    ? "use a name from 'gyre status' or a node ID from 'gyre ring'"
                    : "use one of these node IDs: "
                        + found.map { "\($0.node)\($0.liveness == .dead ? " (down)" : "") at \($0.address)" }
                        .joined(separator: ", "))
        }
        return member
    }

    /// Applies one membership change, and returns the ring as known to the node that applied it.
    @discardableResult
    package func change(_ action: RingAction, isForced: Bool = false) async throws(GyreError) -> RingReport {
        let node = try await self.member(action.name).node
        switch action {
        case .join: return try await self.asked(.join(node))
        case .leave: return try await self.asked(.leave(node, isForced: isForced))
        case .remove: return try await self.askToRemove(node, isForced: isForced)
        }
    }

    /// Returns the partitions whose only known copies are on the nodes in `gone`, or nil if there are none.
    func lastCopies(of gone: [NodeID]) async throws(GyreError) -> LastCopies? {
        let state = try await self.ringReport().state
        let report = try await self.ask(StatusQuestion())
        let members = report.members.map(\.record)
        // A forming cluster may already hold data: its founders accept writes once all of them have reported a
        // `RingStage`.
        let founders = state.participants.allSatisfy { state.stage(of: $0) != nil } ? state.next : nil
        do {
            let (base, next) = try state.options(
                partitionCount: Int(report.partitionCount), setting: Int(report.replicas))
            return LastCopies(
                of: gone, base: try Ring(members: state.version > 0 ? state.base : founders ?? [], options: base),
                next: try state.next.map { try Ring(members: $0, options: next) }, state: state, members: members,
                isUp: { node in members.contains { $0.node == node && $0.liveness == .alive } })
        } catch { throw GyreError(.badRequest, "the ring cannot be computed: \(ErrorText.text(of: error))") }
    }

    @discardableResult
    func asked(_ request: RingRequest) async throws(GyreError) -> RingReport {
        return try await self.ask(request)
    }

    /// Sends `request` to `node`, or to any node if that is nil or this client cannot connect to it.
    @discardableResult
    func asked(_ request: RingRequest, of node: NodeID?) async throws(GyreError) -> RingReport {
        guard let node else { return try await self.asked(request) }
        do {
            return try await self.ask(request, of: node, until: .now() + self.amount(nil))
        } catch {
            guard error.code == .noNodeReachable else { throw error }
            return try await self.asked(request)
        }
    }

    /// Plans the combined effect of `actions`.
    ///
    /// - Throws: `badRequest` if a ring change is in progress, an action is invalid for its node, a last copy would be
    ///   lost, or fewer than N owners would remain.
    package func plan(_ actions: [RingAction]) async throws(GyreError) -> RingPlan {
        let status = try await self.gatherStatus()
        let ring = try await self.ringReport()
        let report = try await self.freshReport(until: .now() + self.amount(nil))
        guard ring.state.version > 0 else {
            throw GyreError(.badRequest, "the cluster is still forming", try: "retry in a moment")
        }
        guard ring.state.next == nil else {
            throw GyreError(
                .badRequest, "another ring change is in progress",
                try: "follow it with 'gyre status', and plan again when it is complete")
        }
        var changed: [(action: RingAction, record: MemberRecord)] = []
        for action in actions { changed.append((action, try await self.member(action.name))) }
        let removed = changed.filter { $0.action == .remove($0.action.name) }
        if let lost = try await self.lastCopies(of: removed.map(\.record.node)) {
            let names = removed.map(\.action.name).joined(separator: " ")
            throw GyreError(.badRequest, lost.refusal(of: "gyre remove \(names)"))
        }
        do {
            return try RingPlanner(rings: ClusterRings(status, ring.state), report: report, changed: changed).plan
        } catch let error as GyreError {
            throw error
        } catch { throw GyreError(.badRequest, "the ring cannot be computed: \(ErrorText.text(of: error))") }
    }

    /// Computes the plan with that hash again.
    /// - Throws: `badRequest` when the hash is invalid, or belongs to another ring.
    package func plan(hash: String) async throws(GyreError) -> RingPlan {
        let parts = hash.split(separator: "+")
        let actions = parts.dropLast().compactMap { RingAction(text: $0) }
        guard !actions.isEmpty, actions.count == parts.count - 1 else {
            throw GyreError(
                .badRequest, "'\(hash)' is not a plan hash", try: "use the hash from the last line of 'gyre plan'")
        }
        let plan = try await self.plan(actions)
        guard plan.hash == hash else {
            throw GyreError(
                .badRequest, "the ring has changed since the plan was created",
                try: "run 'gyre plan' again and review the new plan")
        }
        return plan
    }

    /// Carries out a plan.
    /// - Returns: the nodes that the plan's `remove` steps have removed.
    /// - Throws: `badRequest` if `RemovalRisk` refuses, unless `isForced`.
    package func commit(_ plan: RingPlan, isForced: Bool) async throws(GyreError) -> Set<NodeID> {
        if !isForced, let refusal = plan.risk.refusal(of: "gyre commit \(plan.hash)") {
            throw GyreError(.badRequest, refusal)
        }
        let actions = plan.actions
        var removed: Set<NodeID> = []
        for (index, action) in actions.enumerated() {
            do throws(GyreError) {
                var isStepForced = isForced
                if case .remove(let name) = action {
                    let record = try await self.member(name)
                    removed.insert(record.node)
                    // A plan never discards the data of a running node.
                    isStepForced = isForced && record.liveness == .dead
                }
                try await self.change(action, isForced: isStepForced)
            } catch {
                guard index > 0 else { throw error }
                let done = actions[..<index].map(\.text).joined(separator: ", ")
                throw error.after(
                    "the plan stopped at \(action.text), after these steps were applied: \(done)",
                    remedy: "check 'gyre status', then run 'gyre plan' for the remaining steps")
            }
        }
        return removed
    }
}

/// Computes a plan from the status reports of the nodes.
private struct RingPlanner {
    let rings: ClusterRings
    let report: NodeStatus
    let changed: [(action: RingAction, record: MemberRecord)]

    private var status: ClusterStatus { self.rings.status }
    private var state: RingState { self.rings.state }

    private func name(_ node: NodeID) -> String { nodeName(node, among: self.report.members.map(\.record)) }

    /// The owners after the change.
    private var after: [RingMember] {
        var owners = self.rings.base.members
        for (action, record) in self.changed {
            switch action {
            case .join:
                owners.removeAll { $0.node == record.node }
                owners.append(RingMember(node: record.node, weight: record.weight, zone: record.zone))
            case .leave, .remove: owners.removeAll { $0.node == record.node }
            }
        }
        return owners
    }

    var plan: RingPlan {
        get throws {
            let replicas = Int(self.report.replicas)
            let options = try RingOptions(partitionCount: Int(self.report.partitionCount), replicas: replicas)
            let owners = self.after
            // A cluster with fewer than N nodes may grow one node at a time.
            let onlyJoins = self.changed.allSatisfy { $0.action == .join($0.action.name) }
            guard owners.count >= replicas || onlyJoins else {
                let nodes = owners.count == 1 ? "1 node" : "\(owners.count) nodes"
                throw GyreError(
                    .badRequest, "only \(nodes) would remain, but N=\(replicas) requires at least \(replicas)",
                    try: "start another node first")
            }
            let before = self.rings.base
            let next = try Ring(members: owners, options: options)
            let gone = self.changed.filter { if case .remove = $0.action { true } else { false } }.map(\.record.node)
            var links: [RingPlan.Link] = []
            var gained: [NodeID: Int] = [:]
            var (during, below, shared) = (0, 0, 0)
            let zones = Set(owners.map(\.zone)).count
            for index in 0..<options.partitionCount {
                let old = before.owners(of: PartitionID(index: index))
                let new = next.owners(of: PartitionID(index: index))
                if old.count(where: { !gone.contains($0) }) < replicas { during += 1 }
                if new.count < replicas { below += 1 }
                let used = Set(new.compactMap { node in owners.first { $0.node == node }?.zone })
                if used.count < min(zones, new.count) { shared += 1 }
                let sources = old.filter { !new.contains($0) && !gone.contains($0) } + old.filter { !gone.contains($0) }
                for (place, node) in new.filter({ !old.contains($0) }).enumerated() where !sources.isEmpty {
                    self.add(from: sources[min(place, sources.count - 1)], to: node, &links)
                    gained[node, default: 0] += 1
                }
            }
            links.sort { ($0.from, $0.to) < ($1.from, $1.to) }
            let leaving = self.changed.filter { $0.action == .leave($0.action.name) }.map(\.record.node)
            let estimate = ChangeEstimate(self.status, gained: gained, leaving: leaving)
            for index in links.indices {
                links[index].bytes = UInt64(links[index].partitions) &* estimate.bytesOfPartition
            }
            let actions = self.changed.map(\.action)
            let seed = StableHash.xxh3(before.hash, seed: next.hash &+ self.state.version)
            let hash = actions.map(\.text).joined(separator: "+") + "+" + hexadecimal(seed)
            let awaited = self.blockers(removing: gone)
            let space = SpaceEstimate(self.status, before: before, after: next)
            return RingPlan(
                actions: actions, version: self.state.version, links: links, shares: self.shares(before, next, space),
                seconds: estimate.seconds, belowDuring: during, belowAfter: below, zonesShared: shared,
                owners: owners.count, replicas: replicas, awaited: awaited.map(\.name).sorted(), space: space,
                risk: self.rings.risk(ofRemoving: gone, seenBy: self.report), unevenShares: self.unevenShares(next),
                hash: hash)
        }
    }

    /// The nodes that are down and that the change waits for. After a removal, these include leaving nodes that no
    /// longer own partitions.
    private func blockers(removing gone: [NodeID]) -> [MemberRecord] {
        let rebuilds = self.status.owners.contains { $0.state == .removed || gone.contains($0.node) }
        let down = rebuilds ? MissingReplicas.blockers(self.status, self.state) : self.status.ownersDown
        return down.filter { !gone.contains($0.node) }
    }

    private func unevenShares(_ ring: Ring) -> UnevenShares {
        let owners = ring.members.map { member in
            UnevenShares.Owner(
                name: self.name(member.node), zone: member.zone, weight: member.weight,
                owned: ring.share(of: member.node).owned)
        }
        return UnevenShares(owners, verb: "would store")
    }

    private func shares(_ before: Ring, _ after: Ring, _ space: SpaceEstimate) -> [RingPlan.Share] {
        func fraction(_ share: RingShare) -> Double { Double(share.owned) / Double(max(1, share.total)) }
        let nodes = Set((before.members + after.members).map(\.node)).sorted {
            (self.name($0), $0) < (self.name($1), $1)
        }
        return nodes.map { node in
            RingPlan.Share(
                name: self.name(node), before: fraction(before.share(of: node)), after: fraction(after.share(of: node)),
                freeBytesAfter: space.disk(of: node)?.freeBytesAfter)
        }
    }

    private func add(from: NodeID, to: NodeID, _ links: inout [RingPlan.Link]) {
        let (source, target) = (self.name(from), self.name(to))
        if let index = links.firstIndex(where: { $0.from == source && $0.to == target }) {
            links[index].partitions += 1
        } else {
            links.append(RingPlan.Link(from: source, to: target, partitions: 1, bytes: 0))
        }
    }
}
