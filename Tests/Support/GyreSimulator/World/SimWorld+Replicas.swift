import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRing
import GyreStorage
import NIOCore

/// Operators raise and lower N while clients keep working.
extension SimWorld {
    /// The cluster's current N. It is reliable only once all nodes agree on the ring.
    var replicas: Int {
        guard self.plan.faults.contains(.replicas) else { return self.plan.replicas }
        return self.witness?.incarnation?.node.ringState.replicas ?? self.plan.replicas
    }

    private func drawReplicas() -> Int {
        self.plan.replicaChoices[Int(self.faultRandom.below(UInt64(self.plan.replicaChoices.count)))]
    }

    /// Requests a new N, replacing any pending request. Sometimes two operators do so at the same moment.
    func changeReplicas() {
        self.operatorRequests.removeAll { if case .replicas = $0 { true } else { false } }
        for _ in 0..<(self.faultRandom.chance(1, in: 3) ? 2 : 1) {
            self.submit(.replicas(self.drawReplicas()), after: .milliseconds(1))
        }
    }

    /// Requests a new N just as a node proposes a ring change, so that the two proposals conflict.
    func rivalProposal(_ step: RingStep, at index: Int) {
        guard self.plan.faults.contains(.replicas), self.injectsFaults else { return }
        if step == .proposalsUnited, self.nodes[index].incarnation?.node.ringState.nextReplicas != nil {
            self.mark(.replicasUnited)
        }
        if step == .changeProposed, self.faultRandom.chance(1, in: 4) {
            self.submit(.replicas(self.drawReplicas()), after: .zero)
        }
    }

    /// Handles a node's switch to a new ring: counts changes of N, and checks that the quorums still overlap.
    func noteReplicas(at index: Int) throws(Violation) {
        guard let incarnation = self.nodes[index].incarnation, incarnation.node.ringState.replicas != nil else {
            return
        }
        let (before, replicas) = (self.nodes[index].replicas ?? self.plan.replicas, incarnation.node.quorum.replicas)
        if replicas != before { self.mark(replicas > before ? .replicasRaised : .replicasLowered) }
        self.nodes[index].replicas = replicas
        let state = incarnation.node.ringState
        guard state.nextReplicas == replicas, state.stage(of: self.nodes[index].id) == .synced else { return }
        try self.checkOverlap(at: index)
    }

    /// Checks that the reads of a node, in the ring that it now uses, see the acknowledged writes of every key.
    func checkOverlap(at index: Int) throws(Violation) {
        guard let replicas = self.nodes[index].incarnation?.node.quorum.replicas else { return }
        for key in self.workload.names.indices where self.lostCopies(key) == 0 {
            try self.checkOverlap(of: key, at: index, replicas: replicas)
        }
    }

    /// Checks INV 5 when reads switch to another ring. Each write that reads must see has to be on at
    /// least one node of every set of R new owners. Clients would seldom detect a violation, because the handover
    /// completes a moment later.
    private func checkOverlap(of key: Int, at index: Int, replicas: Int) throws(Violation) {
        let name = self.workload.names[key]
        var records: [NaiveRecord] = []
        for owner in self.owners(of: name, at: index) {
            let stored = self.nodes[owner].disk.madeSafe(name)
            records.append(try self.oracle.verify(stored, of: name, where: "disk of node \(owner)"))
        }
        for one in self.acknowledgedWrites(key) where self.meets(one) {
            let lacking = records.count { self.oracle.missing(from: $0, of: name, acknowledged: [one.write]) != nil }
            guard lacking >= self.plan.reads(at: replicas) else { continue }
            throw Violation(
                "INV 5",
                "node \(index) now reads \(String(buffer: name.key)) from \(replicas) owners, but acknowledged "
                    + "write \(one.write) is missing on \(lacking) of them"
            )
        }
    }

    /// The quorum settings with which a machine starts. Once the ring records N, the machine's own setting may have any
    /// value.
    func settings(of machine: SimNode) throws(QuorumError) -> Quorum {
        var replicas = self.plan.replicas
        // If `plan.isGentle` is set, a new node may found its own cluster, which needs the same N in order to merge.
        if self.plan.faults.contains(.replicas),
            Self.keepsReplicas(machine)
                || machine.disk.recovered.ring == nil && !self.plan.isGentle
                    && self.members.count(where: Self.keepsReplicas) > 1
        {
            replicas = self.plan.hasDefaultQuorum ? self.drawReplicas() : max(self.drawReplicas(), replicas)
            if replicas != self.replicas { self.mark(.staleReplicas) }
        }
        return try Quorum(
            replicas: replicas, reads: min(self.plan.reads, replicas), writes: min(self.plan.writes, replicas),
            given: self.plan.hasDefaultQuorum ? .replicas : .all)
    }

    private static func keepsReplicas(_ machine: SimNode) -> Bool {
        guard let document = machine.disk.recovered.ring else { return false }
        var reader = ByteReader(document)
        return (try? RingState(decoding: &reader))?.replicas != nil
    }

    /// Whether two nodes' values of N allow them to complete a handshake.
    func isWelcome(_ from: Int, at to: Int) -> Bool {
        guard let mine = self.nodes[to].incarnation?.node.handshakeReplicas,
            let yours = self.nodes[from].incarnation?.node.handshakeReplicas
        else { return false }
        return SettingsRefusal(address: self.nodes[to].address, mine: ("", 0, mine), yours: ("", 0, yours)) == nil
    }

    // MARK: - Injected bugs

    /// The injected bug `stayUncompared`: tells a remaining owner that its peer has the same data, without asking that
    /// peer. Returns false for any other message.
    func answersUncompared(_ message: PeerMessage, from: Int, to: Int) -> Bool {
        guard self.options.plantedBug == .stayUncompared, case .exchange(let tag, let step, let index, .root) = message,
            let incarnation = self.nodes[from].incarnation, incarnation.node.ringState.nextReplicas != nil,
            incarnation.node.ring.owners(of: PartitionID(index: Int(index))).contains(self.nodes[from].id)
        else { return false }
        self.inject(.exchanged(tag: tag, step: step, .same), from: to, to: from)
        return true
    }

    /// The injected bug `keepOldWrites`: makes a put use the W of the smaller N in both rings.
    func weakened(_ request: ClientRequest, at index: Int) -> ClientRequest {
        guard self.options.plantedBug == .keepOldWrites, case .write(.put(var put)) = request, put.writes == .standard,
            let state = self.nodes[index].incarnation?.node.ringState, let old = state.replicas,
            state.nextReplicas ?? 0 > old
        else { return request }
        put.writes = .count(UInt8(self.plan.writes(at: old)))
        return .put(put)
    }
}

extension Failure {
    /// Whether the failure is caused by the request or its user, rather than by the state of the cluster.
    var isOfRequest: Bool {
        switch self {
        case .badRequest, .denied, .tooLarge, .exists, .readOnly, .longList, .lockBusy, .conflict: true
        case .unavailable, .lockTimeout, .unknown, .overloaded, .timeout, .notMember, .corrupt, .diskFull,
            .clocksDisagree, .absentNodes, .missingSegment, .notAtomic, .unexpectedResponse:
            false
        }
    }
}
