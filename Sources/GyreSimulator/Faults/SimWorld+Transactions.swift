import GyreBase
import GyreMessages
import GyreNode

/// Faults in the middle of transactions, and mistakes made on purpose between their nodes.
extension SimWorld {
    /// A commit takes milliseconds, which faults at random times seldom meet. So some transfers bring their own.
    func strikeSoon(at host: SimRedisHost) {
        let faults = self.plan.faults.filter { [.crash, .power, .network].contains($0) }
        guard !faults.isEmpty, self.redis.random.chance(1, in: self.options.plantedBug == nil ? 40 : 8) else { return }
        let fault = faults[Int(self.redis.random.below(UInt64(faults.count)))]
        let span =
            self.redis.random.within(0...2 * self.plan.syncMost.nanoseconds) + 7 * self.links.drawLatency().nanoseconds
        host.later(TimeSpan(nanoseconds: span)) { () throws(Violation) in
            if self.isServing { try self.strike(fault) }
        }
    }

    /// What is sent in the place of a message; nil where a forged answer comes back instead.
    func forged(_ message: PeerMessage, from: Int, to: Int) -> PeerMessage? {
        guard let bug = self.options.plantedBug, case .transaction(let id, let said) = message else { return message }
        func answer(_ answer: TransactionMessage) {
            self.nodes[from].incarnation?.redis?.later { () throws(Violation) in
                try self.feed(from, .peer(self.nodes[to].id, .transaction(id, answer)))
            }
        }
        switch (bug, said) {
        case (.voteWithoutEntry, .prepare): answer(.yes)
        case (.voteWithoutEntry, .vote(let request)) where request.preparation != nil: answer(.yes)
        case (.voteWithoutComparison, .vote(let request)):
            return .transaction(
                id, .vote(VoteRequest(grant: request.grant, reads: [], preparation: request.preparation)))
        case (.commitWithoutDecision, .vote(let request)) where request.preparation?.completesQuorum == true:
            answer(.accepted(.zero))
            return nil
        case (.forgetBeforeDone, .outcome): answer(.done)
        case (.commitWithoutDecision, .accept(_, .first)):
            answer(.accepted(.zero))
            return nil
        case (.recoverToAbort, .recover(_, let ballot)):
            answer(.promised(ballot, accepted: nil))
            answer(.accepted(ballot))
            return nil
        default: break
        }
        return message
    }
}
