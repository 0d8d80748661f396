import GyreBase
import GyreCausality
import GyreMessages

/// Validates the reads of strict keys that are locked with a lease but not written (docs/internals/strict-keys.md).
extension Execution {
    /// Above this number of fields, repeating the read in a transaction is cheaper than searching a hash for its next
    /// expiry.
    private static let searchedFieldsMax = 4_096

    /// Restarts the work if an earlier write could still contradict its result. Returns true if it was restarted.
    func repeatUnlessReadsAreFinal(isWriting: Bool) -> Bool {
        guard self.way == .leases else { return false }
        let store = self.executor.store
        for place in self.transaction.keys.indices where !isWriting || !self.transaction.keys[place].needsWrite {
            let key = self.transaction.keys[place]
            guard let lock = key.lock, store.usesBallots(in: key.name.bucket) else { continue }
            if self.defersValidation, store.leavesPromiseOpen(lock) {
                self.defersValidation = false
                self.beginAgain()
                return true
            }
            guard self.mayHaveFieldExpiredDuringRead(of: key) else { continue }
            // The lease may have ended before the field expired. Repeat the work as a transaction, which checks its
            // locks afterward. With a `RequestSender`, only retry, because a transaction would ignore its quorums.
            if self.sender == nil {
                self.mode.formUnion([.exclusive, .atomic])
                self.beginAgain()
            } else {
                self.retry()
            }
            return true
        }
        return false
    }

    private func mayHaveFieldExpiredDuringRead(of key: KeyState) -> Bool {
        let began = self.leaseRequestedAt.milliseconds
        guard began < key.now, let fields = key.members, fields.hasExpiringMembers else { return false }
        if self.sender == nil, fields.count(at: 0) > Self.searchedFieldsMax { return true }
        return fields.nextExpiry(after: began).map { $0 <= key.now } ?? false
    }
}
