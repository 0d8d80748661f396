import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore

/// Injected bugs in the messages of strict keys. Those in disk requests are in `SimDisk+BallotBugs.swift`.
extension SimWorld {
    /// What is sent in place of a message; nil if a forged answer comes back instead.
    func withBallotBug(_ message: PeerMessage, from: Int, to: Int) -> PeerMessage? {
        guard let bug = self.options.plantedBug, bug.isOfBallots, let cluster = self.nodes[from].clusterID else {
            return message
        }
        func stored(_ name: ObjectName, at index: Int) -> WriteBallot {
            self.nodes[index].disk.siblings(name).ballots[cluster]
        }
        switch (bug, message) {
        case (.withdrawAfterProposal, .lock(.release(let tag, let name))):
            return .lock(.withdraw(tag: tag, name: name))
        case (.readUnconfirmed, .fetch(let tag, let name, false)) where stored(name, at: from) > stored(name, at: to):
            guard let record = self.nodes[from].disk.held(name) else { return message }
            self.forge(.fetched(tag: tag, .digest(RecordDigest(of: record, name: name).rawValue)), from: to, to: from)
            return nil
        case (.skipConfirmation, .replicate(let tag, _, _, _, .confirmation)):
            self.forge(.replicated(tag: tag, .durable), from: to, to: from)
            return nil
        case (.supersedeUnconfirmed, .replicate(let tag, let name, let record, _, .confirmation))
        where Siblings.ballot(of: cluster, in: record) == stored(name, at: to):
            self.forge(.replicated(tag: tag, .durable), from: to, to: from)
            return nil
        case (.repeatAfterOneRefusal, .replicated(let tag, .superseded)),
            (.repeatAfterOneRefusal, .replicated(let tag, .overwritten)):
            for other in self.members where other.index != from && other.index != to {
                self.forge(.replicated(tag: tag, .superseded), from: other.index, to: to)
            }
            return .replicated(tag: tag, .superseded)
        default:
            return message
        }
    }

    /// What a node receives in place of a message that has arrived.
    func withBallotBug(onArrival message: PeerMessage, from: Int, to: Int) -> PeerMessage {
        switch (self.options.plantedBug, message) {
        case (.ballotOnArrival, .forward(let tag, let timeout, .write(.put(var put)))):
            guard let old = put.proposal, old.isPlainSet else { return message }
            let stored = self.nodes[to].disk.siblings(put.name).ballots[old.cluster].number
            let now = self.nodes[to].clocks(at: self.queue.now).wall.milliseconds * 1_000_000
            let ballot = WriteBallot(number: max(old.ballot.number, now, stored + 1), proposer: old.ballot.proposer)
            put.proposal = WriteProposal(cluster: old.cluster, ballot: ballot, isPlainSet: true)
            return .forward(tag: tag, timeoutMilliseconds: timeout, .put(put))
        case (.acceptWhilePrepared, .replicate(let tag, _, _, _, .proposal)):
            let isPrepared = self.nodes[to].disk.recovered.transactions.contains {
                $0.key.readableBytesView.last == TransactionRecord.Kind.entry.rawValue
            }
            if isPrepared { self.forge(.replicated(tag: tag, .durable), from: to, to: from) }
            return message
        default:
            return message
        }
    }

    private func forge(_ message: PeerMessage, from: Int, to: Int) {
        self.nodes[to].life?.redis?.later { () throws(Violation) in
            try self.feed(to, .peer(self.nodes[from].id, message))
        }
    }
}

extension SimulationPlan {
    /// A bug in the ballots shows only if several writes to one key are left unfinished within a short time.
    mutating func sharpenBallots(for bug: PlantedBug, faults: Set<FaultClass>, _ random: inout SeededRandom) {
        self.faults = (FaultClass.ofMachines + [.pause]).filter(faults.contains)
        self.faultInterval = .seconds(10)
        self.links = LinkRates()
        self.syncMost = .milliseconds(2)
        self.spareCount = 0
        self.thinkTime = .milliseconds(20)
        self.isStrictRedis = true
        self.sendsEarly = false
        let key =
            switch bug {
            case .supersedeUnconfirmed, .setOverUnmarked: "weak0"
            case .acceptWhilePrepared: "a"
            case .countRefusedSet, .repeatAfterOneRefusal, .keepLowerBallots: "string"
            case .repeatIfSeen, .ballotOnArrival: "plain"
            default: random.chance(1, in: 2) ? "string" : "journal"
            }
        // A `SET` runs again only if its coordinator is still waiting when the owners answer a repeated proposal.
        let awaitsResend = bug == .repeatAfterOneRefusal || bug == .repeatIfSeen
        let needsUnfinishedLock: [PlantedBug] = [
            .keepLowerBallots, .ignorePromise, .withdrawAfterProposal, .supersedeUnconfirmed,
        ]
        self.strict = StrictPlan(
            groups: StrictKey.groups.filter { $0[0].text == key }, clientCount: Int(random.within(2...5)),
            strikeOdds: 40, interruptionOdds: [2, 4, 8][Int(random.below(3))],
            outlastsLeases: needsUnfinishedLock.contains(bug), requestTimeout: .milliseconds(awaitsResend ? 700 : 60),
            startsSloppy: false)
    }
}
