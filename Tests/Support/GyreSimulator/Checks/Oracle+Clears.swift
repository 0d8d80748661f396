import BitCollections
import GyreBase
import GyreCausality

/// Checks which writes a bucket clear must remove and which it must keep (INV 17).
extension Oracle {
    /// Checks that a clear removes no write that was sent after the latest `Moment` returned to a client. Writes that
    /// were already superseded, deleted or lost are exempt.
    func checkClear(of removed: BitSet, _ key: Int, at node: Int) throws(Violation) {
        guard self.judgesClears else { return }
        for index in removed {
            let entry = self.keys[key].entries[index]
            guard self.cutoffs.mustKeep(entry.write, by: entry.dot.node), entry.removers.isEmpty, !entry.deleted,
                !entry.lost
            else {
                continue
            }
            throw Violation(
                "INV 17",
                "node \(node) cleared write \(entry.write) of \(self.keys[key].text), although the "
                    + "write began after the clear did"
            )
        }
    }

    /// Checks an acknowledged clear: `entries`, which were acknowledged before it began, must be permanently deleted.
    /// `durable` has the records on all disks. The check is relaxed if a disk was lost, because a delete may have been
    /// lost with it.
    mutating func onCleared(
        _ entries: [Int], of name: ObjectName, durable: [Siblings], hasLostDisk: Bool
    ) throws(Violation) {
        guard let key = self.index(of: name) else { return }
        for index in entries where !self.keys[key].entries[index].lost {
            let dot = self.keys[key].entries[index].dot
            let isGone =
                self.keys[key].entries[index].isBuried
                || durable.contains { record in
                    record.context.covers(dot) && !record.versions.contains { $0.dot == dot }
                }
            if isGone {
                self.keys[key].deletedForGood.insert(index)
            } else if self.judgesClears, !hasLostDisk {
                throw Violation(
                    "INV 17", "\(dot) of \(self.keys[key].text) still exists after the bucket was cleared")
            }
        }
    }
}
