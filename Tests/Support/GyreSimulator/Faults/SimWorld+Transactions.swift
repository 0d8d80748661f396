import GyreBase
import GyreMessages
import GyreNode

/// Faults during transactions, and injected bugs in their messages.
extension SimWorld {
    /// Sometimes schedules a fault during a `Bank` transfer. A commit takes only milliseconds, so faults at random
    /// times would seldom hit one.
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

    /// Returns the message to send in place of `message`, or nil if a forged reply is returned instead.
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
