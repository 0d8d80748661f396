import GyreBase
import GyreMessages
import GyreNode

/// A write that a client was told is stored.
struct Acknowledged: Sendable {
    let write: UInt64
    /// How many owners had it at least; 0 where fallbacks counted.
    let writes: Int
    /// What the client had asked for.
    let size: QuorumSize
}

/// What clients were promised, and what may go with a disk.
extension SimWorld {
    /// The writes of a key that were acknowledged so far.
    func acknowledgedWrites(_ key: Int) -> [Acknowledged] { self.acknowledged[key] }

    /// A write was acknowledged, and so many disks had it.
    func acknowledge(_ one: Acknowledged, key: Int, copies: Int) {
        self.acknowledged[key].append(one)
        self.acknowledgedCopies[one.write] = max(copies, self.acknowledgedCopies[one.write] ?? 0)
    }

    /// Whether a read of so many owners must meet the write: R + W > N, for each N of the run.
    func meets(_ one: Acknowledged, _ reads: QuorumSize = .standard) -> Bool {
        one.writes > 0
            && self.plan.everyReplicas.allSatisfy { replicas in
                reads.count(of: replicas, standard: self.plan.reads(at: replicas))
                    + one.size.count(of: replicas, standard: self.plan.writes(at: replicas)) > replicas
            }
    }

    /// How many copies of a key may have gone with a disk.
    func lostCopies(_ key: Int) -> Int { self.hasLostDisk || self.rotted.contains(key) ? 1 : 0 }

    /// How many of the copies that were counted must be there when the client is told. A disk that is lost meanwhile takes one along, and
    /// an answer that is late or repeated may find N lowered.
    func copiesOwed(of acks: Int, for operation: ClientOperation) -> Int {
        let hasMoved = self.handedOver[operation.key, default: 0] != operation.handedOverBefore
        let least = hasMoved ? self.plan.replicaChoices.min() ?? acks : acks
        return min(acks, least) - self.lostCopies(operation.key)
    }

    /// What node `index` knew of `key` is gone for good. INV 1: whatever was on another disk when it was acknowledged is there;
    /// the rest was promised for one disk and may go with it.
    func loseRecord(of key: Int, at index: Int, withHints: Bool) throws(Violation) {
        let name = self.workload.names[key]
        let known = self.nodes[index].disk.knowledge(name)
        let lost = withHints ? known : Array(known.prefix(1))
        var others = self.nodes.filter { $0.index != index }.flatMap { $0.disk.knowledge(name) }
        if !withHints { others += known.dropFirst() }
        for write in try self.oracle.onRecordLost(key: key, at: index, lost: lost, others: others) {
            if let copies = self.acknowledgedCopies[write], copies > 1 {
                throw Violation(
                    "INV 1",
                    "write \(write) was acknowledged as stored on \(copies) disks, but was lost with a single disk")
            }
            self.acknowledged[key].removeAll { $0.write == write }
        }
    }
}
