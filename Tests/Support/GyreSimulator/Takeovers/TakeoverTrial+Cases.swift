import GyreBase
import GyreHistory
import GyreMembership

/// For each `TakeoverRule`, the faults that lose a write without it.
extension TakeoverTrial {
    /// Runs the case of `rule`. With `isBroken`, an injected bug breaks that rule. Returns the violated invariant.
    package func run(_ rule: TakeoverRule, isBroken: Bool) -> Violation? {
        let bug = isBroken ? rule : nil
        do throws(Violation) {
            try self.ask([self.set("1")], at: self.roles.first)
            // Only a read may pass a write on, so that a write to the wrong owners stays visible.
            self.drop([.copy])
            for index in [self.roles.first, self.roles.second, self.roles.old, self.roles.other] {
                self.drop([.exchange], from: index, to: self.roles.second)
                self.drop([.exchange], from: index, to: self.roles.old)
            }
            switch rule {
            case .countOnlyWhenFinal: try self.writeDuringRebuild(bug)
            case .countNotAfterWithdrawal: try self.writeAfterWithdrawal(bug)
            case .ignoreOldNode: try self.writeThroughOldNode(bug)
            case .awaitAllMembers: try self.readThroughUninformedNode(bug)
            case .compareAgain: try self.writeThroughUninformedNode(bug)
            case .keepOutcomes: try self.returnWithPreparedTransaction(bug)
            }
            try self.finish()
            return nil
        } catch { return error }
    }

    private func writeDuringRebuild(_ bug: TakeoverRule?) throws(Violation) {
        try self.beginEndlessTakeover()
        self.world.ballotBugs.takeover?.brokenRule = bug
        try self.write(at: self.roles.first, missing: self.roles.second)
        self.drop([.exchange])
        try self.returnOldNode()
        try self.read(at: self.roles.old, without: self.roles.first)
    }

    private func writeAfterWithdrawal(_ bug: TakeoverRule?) throws(Violation) {
        try self.beginEndlessTakeover()
        self.drop([.exchange])
        self.hide([self.roles.new], from: [self.roles.first])
        try self.returnOldNode()
        self.world.ballotBugs.takeover?.brokenRule = bug
        try self.write(at: self.roles.first, missing: self.roles.second)
        try self.read(at: self.roles.old, without: self.roles.first)
    }

    private func writeThroughOldNode(_ bug: TakeoverRule?) throws(Violation) {
        self.hide([self.roles.old], from: [self.roles.first, self.roles.second, self.roles.other])
        self.world.ballotBugs.takeover?.brokenRule = bug
        try self.takeOverUnnoticed(by: [])
        try self.awaitEnd()
        self.drop([.exchange])
        try self.write(at: self.roles.old, missing: self.roles.second)
        self.world.ballotBugs.takeover?.brokenRule = nil
        try self.read(at: self.roles.new, without: self.roles.first)
    }

    private func readThroughUninformedNode(_ bug: TakeoverRule?) throws(Violation) {
        self.world.ballotBugs.takeover?.brokenRule = bug
        try self.takeOverUnnoticed(by: [self.roles.other])
        self.drop([.exchange])
        try self.write(at: self.roles.second, missing: self.roles.first)
        try self.kill(self.roles.second)
        try self.ask([self.keys[0].read, self.set("3", of: 1)], at: self.roles.other)
    }

    private func writeThroughUninformedNode(_ bug: TakeoverRule?) throws(Violation) {
        try self.takeOverUnnoticed(by: [self.roles.other])
        try self.kill(self.roles.second)
        try self.ask([self.set("2"), self.set("2", of: 1)], at: self.roles.other)
        try self.world.start(self.roles.second)
        self.world.ballotBugs.takeover?.brokenRule = bug
        self.world.ballotBugs.takeover?.outdatedMembers[self.roles.other] = nil
        try self.awaitEnd()
        self.drop([.exchange])
        try self.pass(SimWorld.lockDelay)
        try self.read(at: self.roles.new, without: self.roles.first)
    }

    private func returnWithPreparedTransaction(_ bug: TakeoverRule?) throws(Violation) {
        self.drop([.exchange])
        try self.kill(self.roles.second)
        self.world.ballotBugs.takeover?.brokenRule = bug
        self.world.ballotBugs.takeover?.losesOutcomes = true
        try self.ask([self.set("2"), self.set("2", of: 1)], at: self.roles.first)
        try self.world.start(self.roles.second)
        try self.beginEndlessTakeover()
        self.world.ballotBugs.takeover?.losesOutcomes = false
        try self.world.start(self.roles.old)
        try self.pass(.milliseconds(100))
        // The other deciders then answer the old node's recovery before its own disk does.
        self.world.nodes[self.roles.old].diskResumesAt = self.world.queue.now.advanced(by: .seconds(2))
        try self.returnOldNode()
        try self.read(at: self.roles.old, without: self.roles.first)
    }

    // MARK: - Steps

    /// Begins a takeover that rebuilds the partition of the key, but not all others.
    private func beginEndlessTakeover() throws(Violation) {
        self.drop([.exchange], from: self.roles.new, to: self.roles.other)
        try self.killOldNode()
        try self.beginTakeover()
        try self.pass(.seconds(8))
    }

    /// Begins a takeover, and restarts the old node. It cannot reach the new node, and neither it nor `others` learn of
    /// the takeover.
    private func takeOverUnnoticed(by others: [Int]) throws(Violation) {
        self.hide([self.roles.old, self.roles.new], from: others + [self.roles.old])
        try self.killOldNode()
        self.world.links.setCut(true, from: self.roles.old, to: self.roles.new)
        self.world.links.setCut(true, from: self.roles.new, to: self.roles.old)
        try self.beginTakeover()
        try self.world.start(self.roles.old)
        try self.pass(SimWorld.lockDelay + .seconds(2))
    }

    private func awaitEnd() throws(Violation) {
        let new = self.roles.new
        try self.wait(until: "the takeover has ended") { self.record(of: new, at: new)?.isTakingOver == false }
        guard self.world.nodes[new].replaces != nil else { throw Violation("takeover", "the takeover was withdrawn") }
    }

    private func returnOldNode() throws(Violation) {
        try self.world.start(self.roles.old)
        try self.wait(until: "the position is given back") { self.world.nodes[self.roles.new].replaces == nil }
        try self.pass(SimWorld.lockDelay + .seconds(1))
    }

    private func write(at index: Int, missing owner: Int) throws(Violation) {
        self.drop([.proposal, .confirmation], from: index, to: owner)
        try self.ask([self.set("2")], at: index)
    }

    private func read(at index: Int, without owner: Int) throws(Violation) {
        try self.kill(owner)
        try self.ask([self.keys[0].read], at: index)
    }

    /// Kills a node, and waits until its locks have expired.
    private func kill(_ index: Int) throws(Violation) {
        try self.world.stop(index, losingPower: false)
        try self.pass(SimWorld.lockDelay)
    }

    private func hide(_ members: [Int], from observers: [Int]) {
        for index in observers { self.world.ballotBugs.takeover?.outdatedMembers[index] = members.map(self.id) }
    }

    private func drop(_ kinds: Set<MessageKind>, from: Int? = nil, to: Int? = nil) {
        let link = MessageRule.Link(from: from, to: to)
        self.world.messageFilter?.rules.append(MessageRule(action: .drop, kinds: kinds, links: [link]))
    }

    private func set(_ value: String, of key: Int = 0) -> StrictCommand {
        let text = self.keys[key].text
        return StrictCommand(meaning: HistoryCommand(text, .set(value)), line: "SET \(text) \(value)")
    }

    /// Sends one command, or several in a transaction, and waits for the reply.
    private func ask(_ commands: [StrictCommand], at index: Int) throws(Violation) {
        guard let host = self.world.nodes[index].incarnation?.redis else {
            throw Violation("takeover", "a command is sent to node \(index), which is down")
        }
        var isAnswered = false
        let client = "client at node \(index)"
        if commands.count == 1 {
            self.clients.pipeline(commands, as: client, at: host) { isAnswered = true }
        } else {
            self.clients.transact(commands, requiring: nil, as: client, on: host.connect(), at: host) {
                isAnswered = true
            }
        }
        try self.wait(until: "node \(index) has answered") { isAnswered }
    }
}
