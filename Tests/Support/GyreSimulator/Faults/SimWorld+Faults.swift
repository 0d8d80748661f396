import GyreBase
import GyreMembership
import GyreNode
import GyreStorage

/// Injects faults, and ends them.
extension SimWorld {
    /// Whether faults may strike at present.
    var injectsFaults: Bool { self.isServing && !self.isCalm }

    /// Schedules the first fault of every family that the plan has.
    func scheduleFaults() {
        for fault in self.plan.faults { self.queue.schedule(.fault(fault), after: self.drawInterval(of: fault)) }
    }

    private func drawInterval(of fault: FaultClass) -> TimeSpan {
        let mean = (fault == .upgrade ? self.plan.upgradeInterval : self.plan.faultInterval).nanoseconds
        return TimeSpan(nanoseconds: self.faultRandom.within(mean / 4...mean * 7 / 4))
    }

    /// Injects a fault, and schedules the next one of its family.
    func onFault(_ fault: FaultClass) throws(Violation) {
        guard self.injectsFaults, self.plan.faults.contains(fault) else { return }
        try self.strike(fault)
        self.queue.schedule(.fault(fault), after: self.drawInterval(of: fault))
    }

    func strike(_ fault: FaultClass) throws(Violation) {
        self.hash.record(StableHash.xxh3(fault.rawValue))
        self.trace?.note("fault: \(fault.rawValue)")
        switch fault {
        case .network: self.breakNetwork()
        case .crash: try self.stopSome(losingPower: false)
        case .power: try self.stopSome(losingPower: true)
        case .clock:
            let victim = Int(self.faultRandom.below(UInt64(self.nodes.count)))
            let most: Int64 = self.plan.keepsOrder ? 60_000 : 86_400_000
            let jump = self.faultRandom.within(-most...most)
            if jump < 0 { self.mark(.clockJumpedBack) }
            self.nodes[victim].wallOffset += jump
        case .disk:
            guard self.plan.strict != nil, self.faultRandom.chance(1, in: 2) else { return try self.damageDisk() }
            self.stallDisk(of: Int(self.faultRandom.below(UInt64(self.nodes.count))))
        case .pause: self.pause(Int(self.faultRandom.below(UInt64(self.nodes.count))))
        case .slowDisk, .hungDisk, .slowLink, .repeatedPause, .absence, .fullDisk: try self.strikeWithSickness(fault)
        case .shutdown: try self.shutDownSome()
        case .membership: try self.changeMembership()
        case .replicas: self.changeReplicas()
        case .upgrade: try self.continueUpgrade()
        case .addresses, .marks: preconditionFailure("the family \(fault) has its own world")
        }
    }

    /// Damages tables, corrupts a record or destroys a whole disk. The last two strike only one node of a run.
    private func damageDisk() throws(Violation) {
        guard self.nodes.count > 1, !self.plan.hasSingleCopies, !self.hasLostDisk else { return }
        if self.salvages.isWidespread {
            return try self.faultRandom.chance(1, in: 3) ? self.rotBesideOtherDamage() : self.damageTables(at: 0)
        }
        let index = self.victim ?? Int(self.faultRandom.below(UInt64(self.nodes.count)))
        guard self.nodes[index].role == .member else { return }
        if self.salvagesStores, self.options.plantedBug != nil || self.faultRandom.chance(1, in: 2) {
            return try self.damageTables(at: index)
        }
        guard self.faultRandom.chance(1, in: 3) else { return try self.rot(at: index) }
        try self.loseDisk(of: index)
        self.queue.schedule(.start(node: index), after: .milliseconds(self.faultRandom.within(1...5_000)))
    }

    /// Destroys a node's disk. The node stays down until it is started, and then has a new identity.
    func loseDisk(of index: Int) throws(Violation) {
        self.victim = index
        self.hasLostDisk = true
        self.trace?.note("node \(index) (\(self.nodes[index].id)) loses its disk")
        try self.stop(index, losingPower: true)
        for key in self.workload.names.indices { try self.loseRecord(of: key, at: index, withHints: true) }
        self.oracle.onDiskLost(node: index)
        try self.loseBuckets(of: index, hasLeft: false)
        try self.loseAccess(of: index, hasLeft: false)
        let number = UInt64(index)
        let disk = SimDisk(
            bug: self.options.plantedBug, syncMost: self.plan.syncMost, hintBytesMax: self.plan.hintBytesMax,
            random: self.faultRandom.split("disk", index: number))
        self.nodes[index].loseDisk(disk, newID: NodeID(rawValue: self.faultRandom.next() | 1))
        self.indexNodes()
        self.mark(.diskLost)
    }

    /// Saves a copy of the durable contents of a node's disk. The node may be running.
    func copyDisk(of index: Int) {
        var copy = self.nodes[index].disk
        _ = copy.stop(losingPower: true)
        self.nodes[index].copy = copy
    }

    /// Restores the saved copy of a disk before its node starts. Like the server, this first checks with the other
    /// nodes, and discards an outdated copy.
    func checkCopy(of machine: SimNode) throws(Violation) {
        guard machine.isPutBack, let copy = machine.copy else { return }
        machine.isPutBack = false
        let isBehind = self.nodes.contains { other in
            (other.incarnation?.node.membership.record(of: machine.id)?.leased ?? 0) > copy.recovered.counterFloor
        }
        guard !isBehind else { return try self.loseDisk(of: machine.index) }
        machine.restoreCopy()
    }

    /// Restarts a node whose disk a member has found to be a copy. Like the server, this rebuilds the disk, unless
    /// another one is a copy too.
    func onDiskIsBehind(at index: Int) throws(Violation) {
        guard self.nodes[index].isRolledBack else {
            throw Violation("membership", "node \(index) wrongly believes that its disk was restored from a copy")
        }
        if self.members.contains(where: { $0.index != index && $0.isRolledBack }) {
            try self.stop(index, losingPower: false)
            self.nodes[index].disk.keepOutdated(at: self.nodes[index].clocks(at: self.queue.now).wall)
            self.renewAuthor(of: self.nodes[index])
        } else {
            self.nodes[index].isRolledBack = false
            try self.loseDisk(of: index)
        }
        self.queue.schedule(.start(node: index), after: .milliseconds(100))
    }

    /// Gives a stopped node a new author ID, as the repair of its store does.
    func renewAuthor(of machine: SimNode) {
        let author = machine.id.rawValue & ~0xFFFF_FFFF | self.faultRandom.next() >> 32 | 1
        machine.disk.setAuthor(NodeID(rawValue: author))
    }

    private func rot(at index: Int) throws(Violation) {
        self.victim = index
        if let keys = self.strictClients?.keys { return self.rot(oneOf: keys, at: index) }
        if self.backups != nil { return self.rotReplicatedRecord(at: index) }
        let key = Int(self.faultRandom.below(UInt64(self.workload.names.count)))
        let bit = self.faultRandom.next()
        let name = self.workload.names[key]
        guard self.nodes[index].disk.storedBody(name) != nil, self.owners(of: name, at: index).count > 1 else { return }
        try self.rot(key, at: index, bit: bit)
    }

    /// Corrupts a node's record of a random strict key.
    private func rot(oneOf keys: [StrictKey], at index: Int) {
        guard let key = keys.randomElement(using: &self.faultRandom),
            self.nodes[index].disk.storedBody(key.name) != nil, self.allOwners(of: key.name, at: index).count > 1
        else { return }
        self.nodes[index].disk.rot(key.name, bit: self.faultRandom.next())
        self.trace?.note("the record of \(key.text) rots on node \(index)")
        self.mark(.recordRotted)
    }

    /// Flips one bit in a node's record of a key. That node becomes the `victim`, so no other disk is damaged in this
    /// run.
    func rot(_ key: Int, at index: Int, bit: UInt64) throws(Violation) {
        self.victim = index
        try self.loseRecord(of: key, at: index, withHints: false)
        self.rotted.insert(key)
        self.oracle.onRotted(node: index, key: key)
        self.nodes[index].disk.rot(self.workload.names[key], bit: bit)
        self.mark(.recordRotted)
    }

    private func breakNetwork() {
        guard self.nodes.count > 1 else { return }
        let order = Array(self.nodes.indices).shuffled(using: &self.faultRandom)
        switch self.faultRandom.below(8) {
        case 0:
            let until = self.queue.now.advanced(by: .milliseconds(self.faultRandom.within(10...2_000)))
            self.links.clog(from: order[0], to: order[1], until: until)
        case 1:
            self.breakConnection(order[0], order[1], after: .zero)
        default:
            let shapes = PartitionShape.allCases
            self.links.cut(shapes[Int(self.faultRandom.below(UInt64(shapes.count)))], random: &self.faultRandom)
            self.partitionNumber += 1
            self.queue.schedule(
                .mend(number: self.partitionNumber), after: .milliseconds(self.faultRandom.within(100...8_000)))
            for a in self.nodes.indices {
                for b in self.nodes.indices where a < b && !self.links.joins(a, b) {
                    self.breakConnection(a, b, after: .milliseconds(self.faultRandom.within(1_000...8_000)))
                }
            }
        }
    }

    /// Breaks a connection. Each end notices after `span` plus its own random delay.
    func breakConnection(_ a: Int, _ b: Int, after span: TimeSpan) {
        for (node, other) in [(a, b), (b, a)] {
            let number = self.connections.number(at: node, to: other)
            guard number != 0 else { continue }
            let extra = self.faultRandom.within(0...500_000_000)
            self.queue.schedule(
                .disconnect(at: node, from: other, connection: number),
                after: TimeSpan(nanoseconds: span.nanoseconds + extra))
        }
    }

    private func stopSome(losingPower: Bool) throws(Violation) {
        let order = Array(self.nodes.indices).shuffled(using: &self.faultRandom)
        if self.plan.keepsOrder, self.nodes.contains(where: { $0.incarnation == nil }) { return }
        let count: Int
        switch self.plan.keepsOrder ? 5 : self.faultRandom.below(6) {
        case 0: count = order.count
        case 1: count = 1 + Int(self.faultRandom.below(UInt64(order.count)))
        default: count = 1
        }
        for victim in order.prefix(count) {
            try self.stop(victim, losingPower: losingPower)
            // A fifth of all restarts are immediate, so that a node can crash again while it is starting.
            let most: Int64 = self.faultRandom.chance(1, in: 5) ? 50 : self.plan.absenceMost
            self.queue.schedule(.start(node: victim), after: .milliseconds(self.faultRandom.within(1...most)))
        }
    }

    /// Ends all faults and starts every node that is down.
    func heal() throws(Violation) {
        self.isServing = false
        self.partitionNumber += 1
        self.links.mendAll()
        self.links.rates = LinkRates()
        if self.plan.faults.contains(.upgrade) { try self.endUpgrade() }
        self.trace?.note("the faults end")
        for index in self.nodes.indices {
            self.nodes[index].diskResumesAt = .start
            self.nodes[index].withheldWrites = [:]
            // Correct the clocks for the strict workload. It ends with reads, and a key with a TTL cannot be read while
            // the clocks disagree.
            if self.plan.strict != nil, self.plan.faults.contains(.clock) { self.nodes[index].wallOffset = 0 }
            try self.cure(index)
            try self.resume(index)
            try self.start(index)
        }
    }
}
