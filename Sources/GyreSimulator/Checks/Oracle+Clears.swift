import BitCollections
import GyreBase
import GyreCausality

/// What clearing a bucket must remove, and what not (INV 17).
extension Oracle {
    /// A clear removes nothing that was sent after the last moment which anybody was told. What was replaced, deleted or lost before it may cover.
    func checkClear(of removed: BitSet, _ key: Int, at node: Int) throws(Violation) {
        guard self.judgesClears else { return }
        for index in removed {
            let entry = self.keys[key].entries[index]
            guard self.momentsBefore[entry.write] == self.momentsTold, entry.removers.isEmpty, !entry.deleted,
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

    /// A client is told that the bucket is cleared: these writes, acknowledged before it asked for that, are gone for good. `durable` is
    /// what is safe on disks; where one was lost since, it may have taken the end of a write along.
    ///
    /// Only the first `count` puts of the key are checked. A client that missed its acknowledgment can send the write again
    /// during the clear, and a restarted coordinator then applies it as a new write.
    mutating func onCleared(
        _ writes: [UInt64], of name: ObjectName, among count: Int, durable: [Siblings], hasLostDisk: Bool
    ) throws(Violation) {
        guard let key = self.index(of: name) else { return }
        for index in writes.flatMap({ self.keys[key].indices(of: $0) })
        where index < count && !self.keys[key].entries[index].lost {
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
