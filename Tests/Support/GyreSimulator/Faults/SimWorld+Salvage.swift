import GyreBase
import GyreCausality
import GyreMerkle
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore

/// The losses that salvages have caused in a run.
struct SimSalvages {
    /// Whether several nodes may be damaged. No disk is lost as a whole then.
    var isWidespread = false
    /// For each object, the nodes that have lost its record.
    var losers: [ObjectName: Set<Int>] = [:]
    /// For each node, a record that each object had at an earlier time. LevelDB may still have it in a lower level.
    var earlier: [Int: [ObjectName: ByteBuffer]] = [:]
    /// The nodes that have not started since their salvage.
    var awaitingStart: Set<Int> = []
    /// By key, the acknowledged writes of which no copy is left.
    var lostWrites: [Int: [Acknowledged]] = [:]

    /// Whether two owners have lost the same record, so that the cluster may need an operator.
    var hasOverlap: Bool { self.losers.values.contains { $0.count > 1 } }
}

/// Damaged tables, as a node finds them after `StoreRepair`: some records are gone, and a range around each is a gap.
extension SimWorld {
    /// How long the nodes may take to recover what they have lost, once the faults have ended.
    private static let recoveryMost = TimeSpan.seconds(60)

    /// Whether this run may salvage stores. Other injected bugs were tuned to runs without salvages.
    var salvagesStores: Bool {
        self.options.plantedBug?.isOfSalvage ?? true
            && (self.backups == nil || self.plan.everyReplicas.allSatisfy { $0 >= 3 })
    }

    /// Damages one node's store or, in some runs, the stores of several nodes at once.
    func damageTables(at index: Int) throws(Violation) {
        if self.victim == nil, self.backups == nil, self.faultRandom.chance(1, in: 2) {
            self.salvages.isWidespread = true
            // No node is the victim of faults that must strike only one.
            self.victim = -1
        }
        guard self.salvages.isWidespread else {
            self.victim = index
            return try self.salvage(index, losing: self.drawLosses(at: index))
        }
        let order = self.members.map(\.index).shuffled(using: &self.faultRandom)
        let count = self.plan.keepsOrder ? 1 : 1 + Int(self.faultRandom.below(UInt64(order.count)))
        for node in order.prefix(count) {
            try self.salvage(node, losing: self.drawLosses(at: node).filter { self.mayLose($0, at: node) })
        }
    }

    /// Corrupts a record on any member, in a run in which several nodes are damaged.
    func rotBesideOtherDamage() throws(Violation) {
        guard self.strictClients == nil, self.options.plantedBug == nil,
            let machine = self.members.randomElement(using: &self.faultRandom)
        else { return }
        let key = Int(self.faultRandom.below(UInt64(self.workload.names.count)))
        let name = self.workload.names[key]
        guard machine.disk.storedBody(name) != nil, self.owners(of: name, at: machine.index).count > 1,
            self.mayLose(name, at: machine.index)
        else { return }
        self.salvages.losers[name, default: []].insert(machine.index)
        try self.rot(key, at: machine.index, bit: self.faultRandom.next())
        self.victim = -1
    }

    private func mayLose(_ name: ObjectName, at index: Int) -> Bool {
        // Only the oracle can tell which writes the loss of several copies excuses.
        let mayOverlap = self.options.seed % 4 == 0 && self.options.plantedBug == nil && !self.plan.clears
        return self.salvages.losers[name, default: []].isSubset(of: [index])
            || mayOverlap && self.oracle.index(of: name) != nil
    }

    /// INV 5: until an operator accepts the loss, a read that would have to see a lost write does not report its key as
    /// absent. A lost disk leaves no trace of its keys, so this holds only for damage.
    func checkAbsence(of key: Int, to get: GetRequest) throws(Violation) {
        guard !self.hasLostDisk, self.marks[.lossAccepted] == nil, !self.keysDeleted.contains(key), !self.plan.clears,
            let lost = self.salvages.lostWrites[key]?.first(where: { self.meets($0, get.reads) })
        else { return }
        throw Violation(
            "INV 5", "a get reported \(get.name) as absent, although write \(lost.write) was lost to damage")
    }

    private func drawLosses(at index: Int) -> [ObjectName] {
        let stored = self.nodes[index].disk.engine.allPlaces.map(\.name)
        let names = Set(stored + (self.salvages.earlier[index] ?? [:]).keys).sorted()
        return Array(names.shuffled(using: &self.faultRandom).prefix(1 + Int(self.faultRandom.below(3))))
    }

    /// Restarts a node without the records and hints of `names`.
    private func salvage(_ index: Int, losing names: [ObjectName]) throws(Violation) {
        let machine = self.nodes[index]
        if self.plan.keepsOrder, self.nodes.contains(where: { $0.incarnation == nil }) { return }
        try self.stop(index, losingPower: false)
        var gaps = machine.disk.engine.recovered.gaps
        var suspects: [SuspectRecord] = []
        let earlier = self.salvages.earlier[index] ?? [:]
        for (name, stored) in machine.disk.engine.records where earlier[name] == nil {
            if case .present(let record) = stored { self.salvages.earlier[index, default: [:]][name] = record.body }
        }
        for name in names {
            self.trace?.note("node \(index) loses its record of \(name)")
            let suspect = self.drawSuspect(of: name, at: index, earlier: earlier[name])
            self.salvages.losers[name, default: []].insert(index)
            if let key = self.oracle.index(of: name) { try self.loseRecord(of: key, at: index, withHints: true) }
            if machine.disk.loseRecordAndHints(of: name) { gaps.mustCompareAll = true }
            if let suspect { suspects.append(SuspectRecord(name: name, record: suspect)) }
            let width = UInt64.max >> self.faultRandom.within(2...40)
            let token = name.token.rawValue
            gaps.ranges.append(Token(rawValue: token - min(token, width))...Token(rawValue: token + min(~token, width)))
        }
        gaps.salvages = [1]
        if self.options.plantedBug == .forgetGap { gaps.ranges = [] }
        if self.options.plantedBug == .keepSuspects { machine.disk.restore(suspects) }
        if self.plan.queries { machine.disk.loseIndexEntries() }
        let losesTrees = !self.salvages.isWidespread && self.faultRandom.chance(1, in: 4)
        machine.disk.finishSalvage(
            gaps, suspects: self.options.plantedBug == nil ? suspects : [], losingTrees: losesTrees)
        if self.options.plantedBug != .keepAuthor { self.renewAuthor(of: machine) }
        let disk = machine.disk
        _ = try self.oracle.onCrash(node: index, kept: 0, places: disk.engine.allPlaces) { disk.storedBody($0) }
        self.salvages.awaitingStart.insert(index)
        self.mark(.storeSalvaged)
        self.queue.schedule(.start(node: index), after: .milliseconds(self.faultRandom.within(1...1_000)))
    }

    /// The record that a salvage finds in place of the lost one: none, an outdated one, or the same one.
    private func drawSuspect(of name: ObjectName, at index: Int, earlier: ByteBuffer?) -> ByteBuffer? {
        if self.options.plantedBug == .keepSuspects { return earlier }
        // After `--accept-loss` a suspect may return, which the oracle would report.
        guard self.options.seed % 4 != 0, let record = self.nodes[index].disk.storedBody(name) else {
            return self.options.seed % 4 != 0 ? earlier : nil
        }
        switch self.faultRandom.below(3) {
        case 0: return nil
        case 1: return earlier == record ? nil : earlier
        default:
            // The oracle counts a write as lost for good if no other node has it.
            return self.members.contains { $0.index != index && $0.disk.storedBody(name) == record } ? record : nil
        }
    }

    /// Checks the trees of a node that has just started against its records.
    func checkRecoveredTrees(of machine: SimNode) throws(Violation) {
        guard let forest = machine.incarnation?.node.reliableForest else { return }
        var roots = [UInt64?](repeating: 0, count: forest.shape.partitionCount)
        for (name, stored) in machine.disk.engine.records {
            let partition = forest.shape.partition(of: name.token)
            guard case .present(let record) = stored else {
                roots[partition] = nil
                continue
            }
            roots[partition] = roots[partition].map {
                $0 &+ forest.salt.element(name.token, digest: record.digest.rawValue)
            }
        }
        for (partition, root) in roots.enumerated() {
            guard let root, let recovered = forest.root(of: partition), recovered != root else { continue }
            throw Violation(
                "INV 16", "node \(machine.index) has recovered a wrong Merkle tree of partition \(partition)")
        }
    }

    /// Whether damage has taken a record that no other node has any version of.
    private var hasLostAnOnlyCopy: Bool {
        let isSalvagedAway = self.salvages.losers.keys.contains { name in
            self.members.allSatisfy { $0.disk.storedBody(name) == nil }
                && self.members.contains { $0.incarnation?.node.damage.suspectKeys.contains(name) ?? false }
        }
        if isSalvagedAway { return true }
        return self.rotted.contains { key in
            let name = self.workload.names[key]
            return self.members.allSatisfy { $0.index == self.victim || $0.disk.storedBody(name) == nil }
        }
    }

    /// Waits until no node has a gap or a corrupt record. Only the loss of several copies, or of the only one, may
    /// need an operator.
    func awaitRecovery() throws(Violation) {
        var damaged: [SimNode] { self.members.filter { $0.incarnation?.node.damage.isEmpty == false } }
        let began = self.queue.now
        var mayAccept = self.salvages.hasOverlap || self.hasLostAnOnlyCopy
        while let machine = damaged.first {
            guard self.queue.now.since(began) < Self.recoveryMost else {
                let damage = machine.incarnation.map { "\($0.node.damage)" } ?? ""
                throw Violation("INV 8", "node \(machine.index) has not recovered what its store lost: \(damage)")
            }
            if mayAccept, self.queue.now.since(began) >= Self.recoveryMost / 2 {
                mayAccept = false
                self.mark(.lossAccepted)
                for machine in damaged { try self.feed(machine.index, .acceptLoss) }
            }
            try self.run(until: self.queue.now.advanced(by: .milliseconds(200)))
        }
    }
}
