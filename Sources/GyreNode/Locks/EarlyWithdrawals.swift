import GyreBase
import GyreMessages

/// On the parallel path, one owner's refusal withdraws the requests to the others at once. A withdrawal can overtake its
/// request, and that owner would then keep the key locked for seconds. It is therefore repeated if a grant arrives.
extension Node {
    /// Further withdrawals are not repeated. Their grants still expire.
    private static let earlyWithdrawalsMax = 256

    mutating func noteEarlyWithdrawal(_ tag: UInt64, of name: ObjectName, at node: NodeID) {
        guard self.locks.earlyWithdrawals.count < Self.earlyWithdrawalsMax else { return }
        let until = self.now.instant.advanced(by: self.options.lockFarewell)
        self.locks.earlyWithdrawals.append(ReleaseOwed(node: node, tag: tag, name: name, until: until))
    }

    /// Handles an owner's answer to a request that may have been withdrawn.
    mutating func settleEarlyWithdrawal(_ tag: UInt64, at node: NodeID, isGranted: Bool) {
        guard let index = self.locks.earlyWithdrawals.firstIndex(where: { $0.tag == tag && $0.node == node }) else {
            return
        }
        let name = self.locks.earlyWithdrawals.remove(at: index).name
        if isGranted { self.send(node, .lock(.withdraw(tag: tag, name: name))) }
    }
}
