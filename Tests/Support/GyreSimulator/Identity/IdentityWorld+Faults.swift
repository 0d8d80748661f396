import GyreBase
import GyreMembership
import GyreNode

/// Performs the actions of a scenario, injects the recurring faults, and ends them.
extension IdentityWorld {
    private static let downtime: ClosedRange<Int64> = 1...3_000

    func perform(_ action: IdentityPlan.Action) {
        switch action {
        case .start(let index):
            self.machines[index].servesFrom = self.queue.now.advanced(by: self.plan.clientDelay)
            self.start(self.machines[index], within: 0...0)
        case .evict(let index):
            self.stop(self.machines[index], losingPower: self.faultRandom.chance(1, in: 2))
            self.machines[index].isEvicted = true
        case .wipe(let index, let cluster):
            let machine = self.machines[index]
            machine.setup.cluster = cluster
            self.replaceStore(of: machine)
            machine.clusterID = nil
            machine.diskFormat = .previous
            machine.servesFrom = self.queue.now.advanced(by: self.plan.clientDelay)
            self.mark(.directoryWiped)
        case .loseStore(let index):
            let machine = self.machines[index]
            machine.replaces = machine.id
            self.replaceStore(of: machine)
            if self.options.plantedBug == .loseIDWithStore { machine.clusterID = nil }
            self.mark(.diskLost)
        case .cutPower(let index): self.restart(self.machines[index], losingPower: true)
        case .separate(let group, let others, let span):
            for a in group {
                for b in others {
                    self.links.setCut(true, from: a, to: b)
                    self.links.setCut(true, from: b, to: a)
                }
            }
            self.keepCuts(for: span)
        }
    }

    func scheduleFault(_ fault: FaultClass) {
        let mean = self.plan.faultInterval.nanoseconds
        self.queue.schedule(.fault(fault), after: TimeSpan(nanoseconds: self.faultRandom.within(0...mean * 2)))
    }

    func onFault(_ fault: FaultClass) {
        guard self.isFaulty else { return }
        self.scheduleFault(fault)
        switch fault {
        case .network:
            let shapes = PartitionShape.allCases
            self.links.cut(shapes[Int(self.faultRandom.below(UInt64(shapes.count)))], random: &self.faultRandom)
            self.keepCuts(for: .milliseconds(self.faultRandom.within(100...6_000)))
        case .crash, .power:
            let running = self.machines.filter { $0.process != nil }.shuffled(using: &self.faultRandom)
            for machine in running.prefix(self.faultRandom.chance(1, in: 6) ? running.count : 1) {
                self.restart(machine, losingPower: fault == .power)
            }
        case .addresses: self.swapAddresses()
        case .disk, .clock, .membership, .marks, .replicas, .upgrade, .pause, .slowDisk, .hungDisk, .slowLink,
            .repeatedPause,
            .absence, .fullDisk, .shutdown:
            preconditionFailure("\(fault) is not drawn in this world")
        }
    }

    /// Crashes a machine in half of the cases in which it reaches one of the plan's `armedSteps`, at most once per
    /// step.
    func mayCrash(_ machine: IdentityMachine, at step: RingStep) {
        guard self.isFaulty, self.plan.armedSteps.contains(step), !machine.stepsCrashed.contains(step),
            self.faultRandom.chance(1, in: 2)
        else { return }
        machine.stepsCrashed.append(step)
        self.mark(.crashedInChange)
        self.restart(machine, losingPower: self.faultRandom.chance(1, in: 2))
    }

    /// Crashes a machine that has just synced a cluster ID, in half of the cases. Its store still has the earlier ring and members.
    func mayCrashAfterID(_ machine: IdentityMachine) {
        guard self.isFaulty, self.plan.crashesAfterID, !machine.hasCrashedAfterID, self.faultRandom.chance(1, in: 2)
        else { return }
        machine.hasCrashedAfterID = true
        self.mark(.crashedAfterID)
        self.restart(machine, losingPower: self.faultRandom.chance(1, in: 2))
    }

    /// Ends all faults, corrects wrong addresses and seeds, and starts every machine.
    func heal() throws(Violation) {
        self.isFaulty = false
        self.isServing = false
        self.partitionNumber += 1
        self.links.mendAll()
        for (machine, planned) in zip(self.machines, self.plan.machines) {
            var setup = machine.setup
            if machine.isEvicted {
                setup.address = IdentityPlan.spareAddress
            } else if !self.plan.keepsFirstAddresses {
                // Restore the original address, because nodes that have all moved cannot find each other.
                setup.address = planned.address
            }
            if setup.seeds == [IdentityPlan.mistypedAddress] {
                try self.checkWaitsForSeeds(machine)
                setup.seeds = [self.machines[0].setup.address]
            }
            if setup.address != machine.setup.address || setup.seeds != machine.setup.seeds {
                self.stop(machine, losingPower: false)
            }
            machine.setup = setup
            machine.isEvicted = false
            self.start(machine, within: 0...300)
        }
    }

    /// Stops a machine, and starts it again after a random delay.
    func restart(_ machine: IdentityMachine, losingPower: Bool) {
        self.stop(machine, losingPower: losingPower)
        self.start(machine, within: self.faultRandom.chance(1, in: 5) ? 1...50 : Self.downtime)
    }

    private func stop(_ machine: IdentityMachine, losingPower: Bool) {
        guard let process = machine.process else { return }
        machine.process = nil
        _ = machine.disk.stop(losingPower: losingPower)
        let dropsFrames = losingPower && self.faultRandom.chance(1, in: 2)
        for link in process.outbound { link.dropsFrames = dropsFrames }
        // A killed process resets its connections. A machine without power leaves them half open.
        for link in process.outbound + process.inbound {
            self.breakLink(link, within: losingPower ? 2_000...6_000 : 1...2)
        }
    }

    /// Restarts a machine with an empty store under a new identity.
    private func replaceStore(of machine: IdentityMachine) {
        self.restart(machine, losingPower: self.faultRandom.chance(1, in: 2))
        machine.id = self.drawIdentity(for: machine.setup.cluster)
        machine.disk = self.drawDisk(for: machine.setup)
        machine.dataOrigins = []
    }

    /// Stops one node of each cluster, and starts each at the address of the other.
    private func swapAddresses() {
        let pair = IntendedCluster.allCases.compactMap { cluster in
            let members = self.machines.filter { $0.setup.cluster == cluster }
            return members.dropFirst(self.plan.keepsFirstAddresses ? 1 : 0).randomElement(using: &self.faultRandom)
        }
        precondition(pair.count == 2, "addresses are swapped between two clusters")
        for machine in pair { self.restart(machine, losingPower: self.faultRandom.chance(1, in: 3)) }
        swap(&pair[0].setup.address, &pair[1].setup.address)
        self.mark(.addressesSwapped)
    }

    /// Times out the connections across the links that are currently cut, and restores those links after `span`.
    private func keepCuts(for span: TimeSpan) {
        self.partitionNumber += 1
        self.queue.schedule(.mend(number: self.partitionNumber), after: span)
        for link in self.machines.flatMap({ $0.process?.outbound ?? [] }) {
            guard let listener = link.listener, !self.links.joins(link.dialler, listener) else { continue }
            self.breakLink(link, within: 1_000...8_000)
        }
    }
}
