import GyreBase
import GyreCausality
import GyreMessages

/// Paused processes, stalled disks, and the faults that the strict workload injects during a request.
extension SimWorld {
    /// Stops the process of a node as `SIGSTOP` does. Its clocks keep running and its connections stay open.
    func pause(_ index: Int, for span: TimeSpan? = nil) {
        let machine = self.nodes[index]
        guard machine.incarnation != nil, machine.deferredEvents == nil else { return }
        let span = span ?? self.drawStall()
        machine.deferredEvents = []
        self.queue.schedule(.resume(node: index, incarnation: machine.incarnationNumber), after: span)
        self.trace?.note("node \(index) is paused for \(span.wholeMilliseconds) ms")
        self.mark(.paused)
    }

    /// Resumes a paused node and delivers its deferred events. The tick may be handled before or after the messages.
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

    /// Advances a node's monotonic clock. The lock leases that the node has granted then expire earlier than their
    /// holders expect.
    func skipTime(at index: Int, by span: TimeSpan? = nil) {
        let span = span ?? .milliseconds(self.faultRandom.within(1...6_000))
        self.nodes[index].startedAt = Instant(nanoseconds: self.nodes[index].startedAt.nanoseconds - span.nanoseconds)
        self.trace?.note("the monotonic clock of node \(index) jumps by \(span.wholeMilliseconds) ms")
        self.mark(.leasesCutShort)
    }

    /// Delays or drops a message that carries or acknowledges a write, if `withheldWrites` has an entry for its link.
    /// Locks and reads still pass, so the other nodes continue without the write.
    func withhold(_ message: PeerMessage, from: Int, to: Int) {
        self.maybeInterrupt(message, from: from)
        guard let fault = self.nodes[from].withheldWrites[to], self.queue.now < fault.until else { return }
        switch message {
        case .replicate, .replicated, .hint, .forward(_, _, .write), .transaction(_, .outcome):
            self.arrivals = fault.areLost ? [] : self.arrivals.map { max($0, fault.until) }
        default:
            break
        }
    }

    /// Sometimes interrupts a write, starting with this message. For a while, each other node either misses the write
    /// or has its acknowledgment dropped. It may also end the writer's lock early.
    private func maybeInterrupt(_ message: PeerMessage, from index: Int) {
        var isLocked = false
        switch message {
        case .replicate(1..., _, let record, _, .proposal):
            let ballot = self.nodes[index].clusterID.map { Siblings.ballot(of: $0, in: record) }
            isLocked = ballot == ballot?.second
        case .replicate(1..., _, _, _, .copy), .forward(_, _, .write): break
        default: return
        }
        guard self.injectsFaults, let strict = self.plan.strict, self.plan.faults.contains(.network),
            self.nodes[index].interruptedUntil <= self.queue.now,
            self.faultRandom.chance(1, in: strict.interruptionOdds)
        else { return }
        let timeout = strict.requestTimeout.wholeMilliseconds
        // A locked write waits about two seconds regardless of its request's timeout, so withhold it for at least about
        // that long.
        let milliseconds = isLocked && strict.outlastsLeases ? 1_900...4_200 : timeout / 4...timeout + 250
        let losesAnswers = self.faultRandom.chance(1, in: 4)
        for other in self.members where other.index != index {
            let span = self.faultRandom.within(milliseconds)
            let until = self.queue.now.advanced(by: .milliseconds(span))
            if losesAnswers {
                other.withheldWrites[index] = (until, areLost: true)
            } else {
                self.nodes[index].withheldWrites[other.index] = (until, areLost: self.faultRandom.chance(1, in: 4))
            }
            self.nodes[index].interruptedUntil = max(self.nodes[index].interruptedUntil, until)
            let what = losesAnswers ? "acknowledgments" : "writes"
            self.trace?.note("\(what) between node \(index) and node \(other.index) stall for \(span) ms")
            if self.plan.faults.contains(.clock), self.faultRandom.chance(1, in: 4) { self.skipTime(at: other.index) }
        }
    }

    private func disturbLinks(from index: Int) {
        let stallsAll = self.faultRandom.chance(1, in: 4)
        for other in self.nodes.indices where other != index && self.faultRandom.chance(3, in: 4) {
            let span = self.drawStall()
            let until = self.queue.now.advanced(by: span)
            if stallsAll {
                self.links.clog(from: index, to: other, until: until)
            } else {
                self.nodes[index].withheldWrites[other] = (until, areLost: self.faultRandom.chance(1, in: 3))
            }
            let what = stallsAll ? "messages" : "writes"
            self.trace?.note("\(what) from node \(index) to node \(other) stall for \(span.wholeMilliseconds) ms")
        }
    }

    /// Draws the duration of a stall: up to 30 ms, up to the request timeout, or up to three times that timeout.
    private func drawStall() -> TimeSpan {
        let timeout = self.plan.strict?.requestTimeout.wholeMilliseconds ?? Self.requestTimeout.wholeMilliseconds
        let longest = [30, timeout, 3 * timeout][Int(self.faultRandom.below(3))]
        return .milliseconds(self.faultRandom.within(1...longest))
    }

    /// Defers an event if its process is paused or its disk is stalled. Returns true if the event was deferred.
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
            .diskSync(let index, _), .request(_, _, let index), .redis(let index, _, _), .rest(let index, _),
            .exit(let index, _), .turnEnds(let index, _):
            return self.keep(event, ifPaused: index)
        case .response, .clientWakes, .clientTimeout, .fault, .strike, .mend, .start, .resume, .race, .redisClient,
            .strictClient, .backup, .operatorSpeaks, .modeSwitch, .heal, .cure, .pauseAgain:
            return false
        }
    }

    private func keep(_ event: WorldEvent, ifPaused index: Int) -> Bool {
        self.nodes[index].deferredEvents?.append(event)
        return self.nodes[index].deferredEvents != nil
    }

    /// Sometimes schedules a fault during a request. A request takes only milliseconds, so faults at random times would
    /// seldom hit one.
    func strikeDuringRequest(at index: Int) {
        // A restarted node grants no locks for seconds, so crashes must be rare.
        let families: [FaultClass] = [.network, .network, .network, .network, .pause, .disk, .clock, .crash, .power]
        guard self.injectsFaults, let strict = self.plan.strict, self.faultRandom.chance(1, in: strict.strikeOdds),
            let fault = families.randomElement(using: &self.faultRandom), self.plan.faults.contains(fault)
        else { return }
        let other = self.members.randomElement(using: &self.faultRandom)?.index ?? index
        let victim = self.faultRandom.chance(1, in: 2) ? index : other
        let rounds = fault == .network ? self.faultRandom.within(0...1) : 2
        let longest = rounds * (self.plan.syncMost.nanoseconds + 3 * self.links.drawLatency().nanoseconds)
        self.queue.schedule(
            .strike(fault, node: victim), after: TimeSpan(nanoseconds: self.faultRandom.within(0...longest)))
    }

    /// Applies a fault of this family to one node.
    func strike(_ fault: FaultClass, at index: Int) throws(Violation) {
        guard self.injectsFaults, self.nodes[index].incarnation != nil else { return }
        switch fault {
        case .crash, .power:
            guard self.members.allSatisfy({ $0.incarnation != nil }) else { return }
            try self.stop(index, losingPower: fault == .power)
            self.queue.schedule(.start(node: index), after: .milliseconds(self.faultRandom.within(1...2_000)))
        case .pause:
            self.pause(index)
        case .disk:
            self.stallDisk(of: index)
        case .network:
            self.disturbLinks(from: index)
        case .clock:
            self.skipTime(at: index)
        case .membership, .replicas, .upgrade, .addresses, .marks, .slowDisk, .hungDisk, .slowLink, .repeatedPause,
            .absence, .fullDisk, .shutdown:
            preconditionFailure("the family \(fault) is not aimed at requests")
        }
    }
}
