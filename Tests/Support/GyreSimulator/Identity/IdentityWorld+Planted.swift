import GyreBase
import GyreMembership
import GyreMessages
import GyreNode
import GyreRing
import GyreStorage

/// Injected cluster identity bugs. `Node` contains no code for them, so the world alters the node's inputs instead.
extension IdentityWorld {
    /// Lets a node found a cluster too early: restarts a node that has no ring yet, with its unresponsive seeds
    /// removed.
    func dropSilentSeeds(of machine: IdentityMachine, _ process: IdentityMachine.Process) {
        guard let bug = self.options.plantedBug, self.isFaulty, !process.node.isFormed else { return }
        let others = machine.setup.seeds.filter { $0 != machine.setup.address }
        var silent = others.filter { seed in !process.outbound.contains { $0.address == seed && $0.peer != nil } }
        switch bug {
        case .foundAfterTimeout: break
        case .foundWithHalfOfSeeds:
            // If the number of seeds, including this node, is even, then removing one makes half of the original seeds
            // a majority.
            silent = self.plan.replicas > 1 && others.count % 2 == 1 ? Array(silent.prefix(1)) : []
        case .countSeedsOfProposerOnly:
            let hasProposer = self.machines.contains { other in
                guard let peer = other.process, process.link(to: other.id) != nil else { return false }
                return !peer.node.isFormed && peer.node.membership.includesRequiredSeeds([machine.id, other.id])
            }
            if !hasProposer { return }
        default: return
        }
        guard !silent.isEmpty else { return }
        machine.setup.seeds.removeAll(where: silent.contains)
        self.restart(machine, losingPower: false)
    }

    /// Injects `storeIDWithFirstMark` or `serveBeforeCommit`, which make a founder skip steps. Called after a disk
    /// sync.
    func hurryFounding(at machine: IdentityMachine) throws(Violation) {
        guard let bug = self.options.plantedBug, let process = machine.process, machine.clusterID == nil else { return }
        let ring = process.node.ringState
        guard ring.version == 0, let founders = ring.next, ring.stage(of: machine.id) != nil,
            let other = founders.first(where: { $0.node != machine.id })?.node
        else { return }
        if bug == .storeIDWithFirstMark {
            // Forge a welcome with the proposed cluster ID. The node adopts that ID from any peer that claims to have
            // it.
            let welcome = Welcome(
                protocolVersion: FormatVersion.current.rawValue, cluster: "simulated", node: other,
                clusterID: ring.nextClusterID)
            try self.feed(machine, .welcomed(IdentityPlan.spareAddress, welcome))
        } else if bug == .serveBeforeCommit, self.isFaulty, ring.marks.count == founders.count {
            // The node serves clients once it has a committed ring, so send it that ring before it has the ID.
            let early = RingState(version: 1, base: founders, next: nil)
            try self.feed(machine, .peer(other, .ring(.state(early, wantsRest: false))))
        }
    }

    /// Gives a node a locally generated cluster ID when its disk is migrated.
    func inventID(at machine: IdentityMachine) {
        var id: ClusterID?
        if self.options.plantedBug == .drawIDAtUpgrade {
            id = ClusterID(drawing: &self.faultRandom)
        } else if self.options.plantedBug == .deriveIDFromRing, let document = machine.disk.recovered.ring {
            var reader = ByteReader(document)
            let owners = (try? RingState(decoding: &reader))?.base ?? []
            id = ClusterID(rawValue: owners.reduce(0) { $0 &+ $1.node.rawValue })
        }
        if let id { machine.clusterID = id }
    }

    /// Returns the input that delivers a welcome to a node, or nil to withhold it. Without an injected bug, the welcome
    /// is unchanged.
    func presented(
        _ welcome: Welcome, from address: PeerAddress, to machine: IdentityMachine, _ process: IdentityMachine.Process
    ) -> NodeInput? {
        guard let bug = self.options.plantedBug, let id = welcome.clusterID else { return .welcomed(address, welcome) }
        let ring = process.node.ringState
        let isProposed = ring.nextClusterID == id
        let isOwner = ring.base.contains { $0.node == welcome.node }
        let isSeed = machine.setup.seeds.contains(address)
        // A node with a ring adopts a cluster ID from the owners in that ring, so some bugs pretend that such an owner
        // sent the welcome.
        let owner = ring.base.first { $0.node != machine.id }?.node ?? welcome.node
        var welcome = welcome
        var address = address
        switch bug {
        case .ignoreIDOfOwnProposal: if isProposed, !isOwner, !isSeed { return nil }
        case .ignoreIDOfOwner: if isOwner, !isProposed { return nil }
        case .takeIDOfProposedOwner: if ring.participants.contains(welcome.node) { welcome.node = owner }
        case .takeIDOfSeedDespiteRing: if isSeed { welcome.node = owner }
        case .takeIDOfAnyDialler: address = machine.setup.seeds.first { $0 != machine.setup.address } ?? address
        case .keepIDOfUnusedNode: welcome.missingOwner = nil
        case .rejoinUnderAnyName: welcome.missingOwner = machine.setup.name
        case .compareMembersInsteadOfIDs: return nil
        default: break
        }
        return .welcomed(address, welcome)
    }

    /// Whether an injected bug makes the dialler open the link although it has detected `mismatch`.
    func overlooks(
        _ mismatch: ClusterMismatch, on link: DialledLink, _ welcome: Welcome, _ process: IdentityMachine.Process
    ) -> Bool {
        if self.options.plantedBug == .acceptListenerWithoutID, case .peerHasNone = mismatch { return true }
        guard self.options.plantedBug == .compareMembersInsteadOfIDs else { return false }
        let listener = link.listener.flatMap { self.machines[$0].process }
        return process.node.membership.record(of: welcome.node) != nil
            || listener?.node.membership.record(of: link.origin.node) != nil
            || !process.node.isFormed && process.node.membership.isSeed(link.address)
    }
}
