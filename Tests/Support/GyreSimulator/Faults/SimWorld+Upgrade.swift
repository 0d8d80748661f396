import GyreBase
import GyreMessages
import GyreWire

/// Rolling upgrades and rollbacks. A node of the previous release runs the current code, and announces the previous
/// format.
extension SimWorld {
    /// Restarts one node: usually an old one with the current format, and sometimes an upgraded one with the previous.
    func continueUpgrade() throws(Violation) {
        let running = self.members.filter { $0.incarnation != nil }
        let rollsBack = self.upgradeRandom.chance(1, in: 4)
        let format = rollsBack ? FormatVersion.previous : .current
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
        let old = self.members.filter { $0.format < .current }
        guard self.upgradeRandom.chance(1, in: 2) || self.plan.strict != nil else {
            if !old.isEmpty, old.count < self.members.count { self.mark(.endedMixed) }
            return
        }
        for machine in old { try self.restart(machine, at: .current, after: .zero) }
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
        machine.format = .current
    }

    /// Upgrades the nodes that were rolled back after another region had adopted `format`, as the link's error advises.
    func upgradeNodes(below format: FormatVersion) throws(Violation) {
        for machine in self.members where machine.format < format {
            self.mark(.formatRefused)
            try self.restart(machine, at: .current, after: .zero)
        }
    }

    /// Whether two nodes accept each other's formats in a handshake. If not, an operator upgrades the refused node.
    func acceptFormats(_ a: SimNode, _ b: SimNode) throws(Violation) -> Bool {
        let (older, newer) = a.format < b.format ? (a, b) : (b, a)
        guard older.format < newer.format, older.format < newer.diskFormat else { return true }
        self.mark(.formatRefused)
        try self.restart(older, at: .current, after: .milliseconds(self.upgradeRandom.within(1...1_000)))
        return false
    }

    /// The format that a node puts into its member record.
    func announcedFormat(of machine: SimNode) -> FormatVersion {
        self.options.plantedBug == .overstateFormat ? .current : machine.format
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
        guard self.faults.contains(.upgrade) else { return false }
        guard self.plantedBug == nil || self.plantedBug == .overstateFormat else { return false }
        return !self.hasAllFaults || random.chance(1, in: 4)
    }
}
