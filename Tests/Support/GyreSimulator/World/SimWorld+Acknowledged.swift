import GyreBase
import GyreMessages
import GyreNode

/// A write that was acknowledged to a client.
struct Acknowledged: Sendable {
    let write: UInt64
    /// The acknowledged attempts, as indices into the key's history. A client that retries can apply a write again,
    /// and an attempt that has failed can take effect at any later time.
    let entries: [Int]
    /// The minimum number of owners that had the write, or 0 if fallback nodes could count.
    let writes: Int
    /// The W that the client requested.
    let size: QuorumSize
}

/// Tracks the acknowledged writes, and which of them may be lost with a disk.
extension SimWorld {
    /// The writes of a key that were acknowledged so far.
    func acknowledgedWrites(_ key: Int) -> [Acknowledged] { self.acknowledged[key] }

    /// Records an acknowledged write that was on `copies` disks.
    func acknowledge(_ one: Acknowledged, key: Int, copies: Int) {
        self.acknowledged[key].append(one)
        self.acknowledgedCopies[one.write] = max(copies, self.acknowledgedCopies[one.write] ?? 0)
    }

    /// Whether a read with this quorum must see the write, that is, R + W > N for every N of the run.
    func meets(_ one: Acknowledged, _ reads: QuorumSize = .standard) -> Bool {
        one.writes > 0
            && self.plan.everyReplicas.allSatisfy { replicas in
                reads.count(of: replicas, standard: self.plan.reads(at: replicas))
                    + one.size.count(of: replicas, standard: self.plan.writes(at: replicas)) > replicas
            }
    }

    /// The number of copies of a key that may have been lost or corrupted.
    func lostCopies(_ key: Int) -> Int {
        max(
            self.hasLostDisk || self.rotted.contains(key) ? 1 : 0,
            self.salvages.losers[self.workload.names[key]]?.count ?? 0)
    }

    /// The number of copies that must exist when a write with `acks` acknowledgments is reported. It can be lower than
    /// `acks`, because a disk may have been lost, or N lowered, before a late or repeated response.
    func copiesOwed(of acks: Int, for operation: ClientOperation) -> Int {
        let hasMoved = self.handedOver[operation.key, default: 0] != operation.handedOverBefore
        let least = hasMoved ? self.plan.replicaChoices.min() ?? acks : acks
        return min(acks, least) - self.lostCopies(operation.key)
    }

    /// Handles the permanent loss of a node's record of `key`. INV 1: a write that was on another disk when it was
    /// acknowledged must survive. A write that was on only one disk may be lost.
    func loseRecord(of key: Int, at index: Int, withHints: Bool) throws(Violation) {
        let name = self.workload.names[key]
        let known = self.nodes[index].disk.knowledge(name)
        let lost = withHints ? known : Array(known.prefix(1))
        var others = self.nodes.filter { $0.index != index }.flatMap { $0.disk.knowledge(name) }
        if !withHints { others += known.dropFirst() }
        for write in try self.oracle.onRecordLost(key: key, at: index, lost: lost, others: others) {
            if let copies = self.acknowledgedCopies[write], copies > max(1, self.lostCopies(key)) {
                throw Violation(
                    "INV 1",
                    "write \(write) was acknowledged as stored on \(copies) disks, but was lost with a single disk")
            }
            self.salvages.lostWrites[key, default: []] += self.acknowledged[key].filter { $0.write == write }
            self.acknowledged[key].removeAll { $0.write == write }
        }
    }
}
