import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore

/// The state of the injected ballot bugs.
struct BallotBugState {
    struct Exchange: Hashable {
        let server: Int
        let asker: Int
        let tag: UInt64
    }

    /// The nodes that ignore all their promises, for the injected bug `withdrawEarlierPromises`.
    var nodesWithoutPromises: Set<Int> = []
    /// Maps each disguised exchange request, as its recipient sees it, to the node that really sent it.
    var disguisedExchanges: [Exchange: Int] = [:]
    /// The faults and the injected bug of a `TakeoverTrial`.
    var takeover: TakeoverFaults?
}

/// Injected bugs in the messages of strict keys. Those in disk requests are in `SimDisk+BallotBugs.swift`.
extension SimWorld {
    /// Returns the message to send in place of `message`, or nil if a forged reply is returned instead.
    func withBallotBug(_ message: PeerMessage, from: Int, to: Int) -> PeerMessage? {
        guard let bug = self.options.plantedBug, bug.needsStrictWorkload, let cluster = self.nodes[from].clusterID
        else {
            return message
        }
        func stored(_ name: ObjectName, at index: Int) -> WriteBallot {
            self.nodes[index].disk.siblings(name).ballots[cluster]
        }
        switch (bug, message) {
        case (.withdrawAfterProposal, .lock(.release(let tag, let name))):
            return .lock(.withdraw(tag: tag, name: name))
        case (.readUnconfirmed, .fetch(let tag, let name, false)) where stored(name, at: from) > stored(name, at: to):
            guard let record = self.nodes[from].disk.storedBody(name) else { return message }
            self.forge(.fetched(tag: tag, .digest(RecordDigest(of: record, name: name).rawValue)), from: to, to: from)
            return nil
        case (.confirmRoundUnseen, .fetchDigests(let tag, let names)):
            let digests = names.map { name in
                self.nodes[from].disk.storedBody(name).map { RecordDigest(of: $0, name: name).rawValue } ?? 0
            }
            self.forge(.digests(tag: tag, digests), from: to, to: from)
            return nil
        case (.skipConfirmation, .replicate(let tag, _, _, _, .confirmation)):
            self.forge(.replicated(tag: tag, .durable), from: to, to: from)
            return nil
        case (.supersedeUnconfirmed, .replicate(let tag, let name, let record, _, .confirmation))
        where Siblings.ballot(of: cluster, in: record) == stored(name, at: to):
            self.forge(.replicated(tag: tag, .durable), from: to, to: from)
            return nil
        case (.repeatAfterOneRefusal, .replicated(let tag, .superseded)):
            for other in self.members where other.index != from && other.index != to {
                self.forge(.replicated(tag: tag, .superseded), from: other.index, to: to)
            }
            return .replicated(tag: tag, .superseded)
        case (.repeatIfPromised, .replicated(let tag, .outbid)):
            return .replicated(tag: tag, .superseded)
        case (.countWhileFilling, .replicated(let tag, .uncounted)):
            return .replicated(tag: tag, .durable)
        case (.setWithoutOwnLock, .replicate(let tag, let name, _, _, .proposal)):
            // Only a plain `SET` holds a lock under the tag of its put.
            self.forge(.lock(.release(tag: tag, name: name)), from: from, to: from)
            return message
        default:
            return message
        }
    }

    /// Delivers a message from machine `from`, whose node ID was `sender`, and applies any injected ballot bug.
    func receive(_ message: PeerMessage, from: Int, as sender: NodeID, at to: Int) throws(Violation) {
        var message = message
        var sender = sender
        if let faults = self.ballotBugs.takeover {
            guard let altered = try faults.alter(message, from: from, to: to, in: self) else { return }
            message = altered
        }
        switch (self.options.plantedBug, message) {
        case (.ballotOnArrival, .forward(let tag, let timeout, .write(.put(var put)))):
            guard let old = put.proposal, old.isPlainSet else { break }
            let stored = self.nodes[to].disk.siblings(put.name).ballots[old.cluster].number
            let now = self.nodes[to].clocks(at: self.queue.now).wall.milliseconds * 1_000_000
            let ballot = WriteBallot(number: max(old.ballot.number, now, stored + 1), proposer: old.ballot.proposer)
            put.proposal = WriteProposal(cluster: old.cluster, ballot: ballot, isPlainSet: true)
            message = .forward(tag: tag, timeoutMilliseconds: timeout, .put(put))
        case (.storeWithoutLock, .forward(let tag, let timeout, .write(.put(var put)))):
            guard let old = put.proposal, !old.isPlainSet else { break }
            // Make the owner grant the lock again. It never promises a ballot twice, so use the next ballot.
            let ballot = WriteBallot(number: old.ballot.number + 1, proposer: old.ballot.first.proposer)
            let request = PromiseRequest(
                tag: tag, name: put.name, ballot: ballot, grant: .wanted(milliseconds: 1), depth: .digest, isFirm: true)
            try self.feed(to, .peer(sender, .lock(.promise(request))))
            put.proposal = WriteProposal(cluster: old.cluster, ballot: ballot.second, isPlainSet: false)
            message = .forward(tag: tag, timeoutMilliseconds: timeout, .put(put))
        case (.acceptWhilePrepared, .replicate(let tag, _, _, _, .proposal)):
            let isPrepared = self.nodes[to].disk.recovered.transactions.contains {
                $0.key.readableBytesView.last == TransactionRecord.Kind.entry.rawValue
            }
            if isPrepared { self.forge(.replicated(tag: tag, .durable), from: to, to: from) }
        case (.withdrawEarlierPromises, .lock(.withdraw)):
            self.ballotBugs.nodesWithoutPromises.insert(to)
        case (.withdrawEarlierPromises, .lock(.promise)):
            self.ballotBugs.nodesWithoutPromises.remove(to)
        case (.hearLostDisk, .replicate):
            sender = self.nodes[from].id
        case (.fillAtOnce, .exchange(let tag, _, _, _)) where self.nodes[from].replaces != nil:
            // Disguise the request as coming from a third node, which is not refilling its disk.
            guard let other = self.members.first(where: { $0.index != from && $0.index != to }) else { break }
            self.ballotBugs.disguisedExchanges[BallotBugState.Exchange(server: to, asker: other.index, tag: tag)] = from
            sender = other.id
        default:
            break
        }
        try self.feed(to, .peer(sender, message))
    }

    /// If `message` answers a request that `fillAtOnce` has disguised, delivers it to the real requester and returns
    /// true.
    func redirectsToFillingNode(_ message: PeerMessage, from: Int, to: Int) -> Bool {
        guard case .exchanged(let tag, _, _) = message,
            let asker = self.ballotBugs.disguisedExchanges.removeValue(
                forKey: BallotBugState.Exchange(server: from, asker: to, tag: tag))
        else { return false }
        self.forge(message, from: from, to: asker)
        return true
    }

    /// Returns the request that the node's disk receives in place of `request`.
    func withBallotBug(_ request: StorageRequest, at index: Int) -> StorageRequest {
        let ignoresPromises =
            self.options.plantedBug == .ignorePromise || self.ballotBugs.nodesWithoutPromises.contains(index)
        guard ignoresPromises,
            case .merge(let tag, let name, let record, let kind, let receivedAt, let check?) = request
        else { return request }
        let lax = BallotCheck(cluster: check.cluster, isProposal: check.isProposal, isBelowPromise: false)
        return .merge(tag, name, record: record, kind: kind, receivedAt: receivedAt, check: lax)
    }

    private func forge(_ message: PeerMessage, from: Int, to: Int) {
        self.nodes[to].incarnation?.redis?.later { () throws(Violation) in
            try self.feed(to, .peer(self.nodes[from].id, message))
        }
    }
}
