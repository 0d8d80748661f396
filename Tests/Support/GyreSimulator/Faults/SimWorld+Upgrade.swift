import GyreBase
import GyreMessages
import GyreWire

/// Rolling upgrades and rollbacks. A node at an older format runs the current code, announces the older format, and has its
/// messages translated.
extension SimWorld {
    /// Restarts one node: usually an old one with the newest format, and sometimes an upgraded one with the old format.
    func continueUpgrade() throws(Violation) {
        let running = self.members.filter { $0.incarnation != nil }
        let rollsBack = self.upgradeRandom.chance(1, in: 4)
        let format = rollsBack ? self.plan.format : .newest
        let candidates = running.filter { $0.format != format && $0.diskFormat <= format }
        guard let machine = candidates.randomElement(using: &self.upgradeRandom) else { return }
        self.mark(rollsBack ? .rolledBack : .upgraded)
        // Keep the downtime short, so that this node is usually back before the next one stops.
        let downtimeMax = min(3_000, max(1, self.plan.upgradeInterval.wholeMilliseconds / 3))
        try self.restart(machine, at: format, after: .milliseconds(self.upgradeRandom.within(1...downtimeMax)))
    }

    /// Upgrades the remaining nodes in half of the runs. In the other half, a mixed cluster has to converge, unless the
    /// workload needs strict keys.
    func endUpgrade() throws(Violation) {
        let old = self.members.filter { $0.format < .newest }
        guard self.upgradeRandom.chance(1, in: 2) || self.plan.strict != nil else {
            if !old.isEmpty, old.count < self.members.count { self.mark(.endedMixed) }
            return
        }
        for machine in old { try self.restart(machine, at: .newest, after: .zero) }
    }

    private func restart(_ machine: SimNode, at format: FormatVersion, after downtime: TimeSpan) throws(Violation) {
        try self.stop(machine.index, losingPower: false)
        machine.format = format
        self.queue.schedule(.start(node: machine.index), after: downtime)
    }

    /// Upgrades a machine whose old format a running node would refuse, as an operator would after seeing the error.
    func upgradeIfRefused(_ machine: SimNode) {
        guard self.plan.faults.contains(.upgrade),
            self.nodes.contains(where: { $0.incarnation != nil && $0.diskFormat > machine.format })
        else { return }
        self.mark(.formatRefused)
        machine.format = .newest
    }

    /// Upgrades the nodes that were rolled back after another region had adopted `format`, as the link's error advises.
    func upgradeNodes(below format: FormatVersion) throws(Violation) {
        for machine in self.members where machine.format < format {
            self.mark(.formatRefused)
            try self.restart(machine, at: .newest, after: .zero)
        }
    }

    /// Whether two nodes accept each other's formats in a handshake. If not, an operator upgrades the refused node.
    func acceptFormats(_ a: SimNode, _ b: SimNode) throws(Violation) -> Bool {
        let (older, newer) = a.format < b.format ? (a, b) : (b, a)
        guard older.format < newer.format, older.format < newer.diskFormat else { return true }
        self.mark(.formatRefused)
        try self.restart(older, at: .newest, after: .milliseconds(self.upgradeRandom.within(1...1_000)))
        return false
    }

    /// Translates a message to the older of the two nodes' formats. Returns nil if that format has no such message.
    func downgraded(_ message: PeerMessage, from sender: SimNode, to receiver: SimNode) -> PeerMessage? {
        let format = min(sender.format, receiver.format)
        guard format < .newest else { return message }
        let downgraded = message.downgraded(to: format)
        if downgraded != message { self.mark(.messageDowngraded) }
        return downgraded
    }

    /// The format that a node puts into its member record.
    func announcedFormat(of machine: SimNode) -> FormatVersion {
        self.options.plantedBug == .overstateFormat ? .newest : machine.format
    }

    /// Records the new format of a node's disk. INV 31: it must not be newer than the format that the node supports.
    func keepFormat(_ format: FormatVersion, at index: Int) throws(Violation) {
        let machine = self.nodes[index]
        guard format <= machine.format else {
            throw Violation(
                "INV 31",
                "node \(index) supports only format \(machine.format), but upgraded its disk to format \(format)")
        }
        machine.diskFormat = format
    }
}

extension SimulationOptions {
    /// Draws whether this run includes an upgrade: always if the `upgrade` family was selected by name, and in a
    /// quarter of the runs with all families.
    func drawsUpgrade(_ random: inout SeededRandom) -> Bool {
        guard self.faults.contains(.upgrade), self.format != .newest else { return false }
        guard self.plantedBug == nil || self.plantedBug == .overstateFormat else { return false }
        return !self.hasAllFaults || random.chance(1, in: 4)
    }
}
