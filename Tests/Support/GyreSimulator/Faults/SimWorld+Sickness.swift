import GyreBase
import GyreNode

/// Slow, hung and full disks, slow links, repeated pauses and long absences.
extension SimWorld {
    /// Gives a random member a `Sickness` for a while, unless too many members already have one.
    func strikeWithSickness(_ family: FaultClass) throws(Violation) {
        let sickness = Sickness(family, random: &self.faultRandom)
        // Absences have their own limit. They last so long that they would otherwise leave no room for other
        // sicknesses.
        let isAbsence = sickness == .absence
        let limit = isAbsence ? max(1, self.plan.nodeCount / 25) : max(2, self.plan.nodeCount / 5)
        let sickCount = self.members.count { $0.sickness != nil && ($0.sickness == .absence) == isAbsence }
        let healthy = self.members.filter { $0.sickness == nil }
        guard sickCount < limit, let victim = healthy.randomElement(using: &self.faultRandom) else { return }
        try self.sicken(victim.index, with: sickness)
        self.queue.schedule(
            .cure(node: victim.index, episode: victim.sicknessEpisode),
            after: .milliseconds(self.faultRandom.within(sickness.millisecondsRange)))
    }

    /// Begins a sickness, which lasts until `cure`, also across restarts of the node.
    func sicken(_ index: Int, with sickness: Sickness) throws(Violation) {
        let machine = self.nodes[index]
        precondition(machine.sickness == nil, "node \(index) is sick already")
        machine.sickness = sickness
        self.trace?.note("node \(index) falls sick: \(sickness)")
        switch sickness {
        case .slowDisk:
            self.mark(.diskSlowed)
        case .hungDisk:
            self.mark(.diskHung)
        case .slowLink(let delay):
            self.links.setDelay(delay, of: index)
            self.mark(.linkSlowed)
        case .pauses:
            self.pauseAgain(index)
            self.mark(.pausedRepeatedly)
        case .isolation:
            self.links.setIsolated(true, node: index)
        case .absence:
            try self.stop(index, losingPower: true)
            self.mark(.absent)
        case .fullDisk:
            try self.reportRoom(to: index)
            self.mark(.diskFilled)
        }
    }

    /// Tells a node whether its disk is full, as the server does after measuring it.
    func reportRoom(to index: Int) throws(Violation) {
        let isFull = self.nodes[index].sickness == .fullDisk
        try self.feed(index, .room(DiskRoom(freeBytes: isFull ? 0 : 50 << 30, sizeBytes: 100 << 30)))
    }

    /// Ends the sickness of a machine, if it has one.
    func cure(_ index: Int) throws(Violation) {
        let machine = self.nodes[index]
        guard let sickness = machine.sickness.take() else { return }
        machine.sicknessEpisode += 1
        self.trace?.note("node \(index) is cured")
        switch sickness {
        case .slowDisk:
            break
        case .hungDisk:
            for event in machine.hungDiskEvents { self.queue.schedule(event, after: .zero) }
            machine.hungDiskEvents = []
        case .slowLink:
            self.links.setDelay(.zero, of: index)
        case .pauses:
            try self.resume(index)
        case .isolation:
            self.links.setIsolated(false, node: index)
        case .absence:
            try self.start(index)
        case .fullDisk:
            try self.reportRoom(to: index)
        }
    }

    /// Begins one of a machine's repeated pauses, and schedules the next.
    func pauseAgain(_ index: Int) {
        let machine = self.nodes[index]
        guard case .pauses(let length, let period) = machine.sickness else { return }
        self.pause(index, for: length)
        self.queue.schedule(.pauseAgain(node: index, episode: machine.sicknessEpisode), after: period)
    }

    /// Defers an event of a hung disk until that disk is cured. Returns true if the event was deferred.
    func hangs(_ event: WorldEvent) -> Bool {
        let machine: SimNode
        switch event {
        case .diskSync(let index, _):
            machine = self.nodes[index]
            guard case .hungDisk = machine.sickness else { return false }
        case .diskRead(let index, _, _, _):
            machine = self.nodes[index]
            guard machine.sickness == .hungDisk(blocksReads: true) else { return false }
        default:
            return false
        }
        machine.hungDiskEvents.append(event)
        return true
    }
}
