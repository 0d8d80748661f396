import GyreBase

/// Paused processes, slow disks and faults that aim at a request. Only runs of the strict workload have them.
extension SimWorld {
    /// Stops the process of a node as `SIGSTOP` does. Its clocks keep running and its connections stay open.
    func pause(_ index: Int) {
        let machine = self.nodes[index]
        guard machine.life != nil, machine.deferredEvents == nil else { return }
        let span = self.drawStall()
        machine.deferredEvents = []
        self.queue.schedule(.resume(node: index, life: machine.lives), after: span)
        self.trace?.note("node \(index) is paused for \(span.wholeMilliseconds) ms")
        self.mark(.paused)
    }

    /// Lets a paused node handle what has arrived meanwhile. It may notice the time before or after its messages.
    func resume(_ index: Int) throws(Violation) {
        guard var events = self.nodes[index].deferredEvents.take() else { return }
        self.trace?.note("node \(index) resumes")
        let tick = events.firstIndex { if case .tick = $0 { true } else { false } }
        if let tick, self.faultRandom.chance(1, in: 2) { events.append(events.remove(at: tick)) }
        for event in events { try self.take(event) }
    }

    /// Holds back the writes and syncs of a disk for a while. Reads continue.
    func stallDisk(of index: Int) {
        let span = self.drawStall()
        self.nodes[index].diskResumesAt = self.queue.now.advanced(by: span)
        self.trace?.note("the disk of node \(index) stalls for \(span.wholeMilliseconds) ms")
        self.mark(.diskStalled)
    }

    /// Shorter than a request, than a lease, or longer than a lease and the failure detector's timeout.
    private func drawStall() -> TimeSpan {
        let longest: Int64 = [30, 1_000, 8_000][Int(self.faultRandom.below(3))]
        return .milliseconds(self.faultRandom.within(1...longest))
    }

    /// Keeps an event for later if its process is paused or its disk is stalled.
    func postpones(_ event: WorldEvent) -> Bool {
        switch event {
        case .diskWrite(let index, _) where self.queue.now < self.nodes[index].diskResumesAt,
            .diskSync(let index, _) where self.queue.now < self.nodes[index].diskResumesAt:
            self.queue.schedule(event, at: self.nodes[index].diskResumesAt)
            return true
        case .connect(let from, let to, _):
            return self.keep(event, ifPaused: from) || self.keep(event, ifPaused: to)
        case .tick(let index, _), .frame(_, let index, _, _), .disconnect(let index, _, _), .closed(let index, _, _),
            .diskRead(let index, _, _, _), .diskAnswer(let index, _, _), .diskWrite(let index, _),
            .diskSync(let index, _), .request(_, _, let index), .redis(let index, _, _):
            return self.keep(event, ifPaused: index)
        case .response, .clientWakes, .clientTimeout, .fault, .strike, .mend, .start, .resume, .race, .redisClient,
            .strictClient, .operatorSpeaks, .modeSwitch, .heal:
            return false
        }
    }

    private func keep(_ event: WorldEvent, ifPaused index: Int) -> Bool {
        self.nodes[index].deferredEvents?.append(event)
        return self.nodes[index].deferredEvents != nil
    }

    /// A request takes milliseconds, which faults at random times seldom meet. Some requests therefore bring their own.
    func strikeDuringRequest(at index: Int) {
        let faults = self.plan.faults.filter { [.crash, .power, .pause, .disk, .network].contains($0) }
        guard self.injectsFaults, let strict = self.plan.strict, self.faultRandom.chance(1, in: strict.strikeOdds),
            let fault = faults.randomElement(using: &self.faultRandom)
        else { return }
        let other = self.members.randomElement(using: &self.faultRandom)?.index ?? index
        let victim = self.faultRandom.chance(1, in: 2) ? index : other
        let longest = 2 * self.plan.syncMost.nanoseconds + 6 * self.links.drawLatency().nanoseconds
        self.queue.schedule(
            .strike(fault, node: victim), after: TimeSpan(nanoseconds: self.faultRandom.within(0...longest)))
    }

    /// Applies a fault of this family to one node.
    func strike(_ fault: FaultClass, at index: Int) throws(Violation) {
        guard self.injectsFaults, self.nodes[index].life != nil else { return }
        switch fault {
        case .crash, .power:
            try self.stop(index, losingPower: fault == .power)
            self.queue.schedule(.start(node: index), after: .milliseconds(self.faultRandom.within(1...2_000)))
        case .pause:
            self.pause(index)
        case .disk:
            self.stallDisk(of: index)
        case .network:
            for other in self.nodes.indices where other != index && self.faultRandom.chance(2, in: 3) {
                let span = self.drawStall()
                self.links.clog(from: index, to: other, until: self.queue.now.advanced(by: span))
                self.trace?.note("the link from node \(index) to node \(other) stalls for \(span.wholeMilliseconds) ms")
            }
        case .clock, .membership, .replicas, .upgrade, .addresses:
            preconditionFailure("the family \(fault) is not aimed at requests")
        }
    }
}
