import GyreBase
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore

/// Occasional changes to bucket properties, and the checks of their final state.
extension SimWorld {
    /// The time allowed for the nodes to agree on all buckets after the faults end. It covers a few rounds of gossip.
    static let bucketAgreementMost = TimeSpan.seconds(90)

    /// In runs that set buckets, makes one operation in twelve a bucket change. These buckets contain no objects, which
    /// keeps the checkers' quorum rules simple.
    func drawBucketChange(_ client: Int) -> ClientOperation? {
        guard self.plan.setsBuckets, self.bucketRandom.chance(1, in: 12) else { return nil }
        let number = self.bucketRandom.below(4)
        guard let name = try? BucketName(ByteBuffer(string: "p\(number)")) else { return nil }
        let change: BucketChange
        switch self.bucketRandom.below(4) {
        case 0: change = .reads(.count(UInt8(1 + self.bucketRandom.below(UInt64(self.plan.replicas)))))
        case 1: change = .timeToLive(self.bucketRandom.chance(1, in: 3) ? nil : 1 + self.bucketRandom.below(100_000))
        case 2: change = .siblings(self.bucketRandom.chance(1, in: 2) ? .lastWriteWins : .showAll)
        default: change = .sloppy(self.bucketRandom.chance(1, in: 2))
        }
        let node = Int(self.bucketRandom.below(UInt64(self.plan.machineCount)))
        return ClientOperation(
            client: client, kind: .bucketSet, key: 0, request: .admin(.bucketSet(name, [change])), node: node)
    }

    /// Checks an acknowledged bucket change: the acknowledging node must have it, or a later change, on disk.
    func acknowledge(_ report: BucketReport, from index: Int) throws(Violation) {
        let durable = try self.durableBuckets(index)
        for record in report.buckets where record.version.counter > 0 {
            guard let kept = durable[record.name], kept.version >= record.version else {
                throw Violation("INV 12", "node \(index) acknowledged a bucket change that is not on its disk")
            }
            // Remember the record from the disk, which has a version for each property. The report has only one for the
            // whole record.
            let known = self.acknowledgedBuckets[record.name] ?? kept
            self.acknowledgedBuckets[record.name] = known.merged(with: kept)
        }
    }

    private func durableBuckets(_ index: Int) throws(Violation) -> BucketTable {
        do { return try BucketTable(document: self.nodes[index].disk.recovered.buckets) } catch {
            throw Violation("INV 12", "disk of node \(index): \(error)")
        }
    }

    /// INV 12: all nodes have the same bucket properties in memory and on disk, and no older change has overwritten an
    /// acknowledged one.
    func convergeBuckets() throws(Violation) {
        try self.poll(until: self.queue.now.advanced(by: Self.bucketAgreementMost), isDone: { self.bucketsAreEqual })
        try self.run(until: self.queue.now.advanced(by: .seconds(1)))
        guard self.bucketsAreEqual, let table = self.witness?.incarnation?.node.bucketTable else {
            throw Violation("INV 12", "the nodes do not agree on the bucket properties")
        }
        for index in self.members.map(\.index) where try self.durableBuckets(index).hash != table.hash {
            throw Violation(
                "INV 12", "the bucket properties on the disk of node \(index) differ from those in its memory")
        }
        for (name, acknowledged) in self.acknowledgedBuckets.sorted(by: { $0.key < $1.key }) {
            guard table.includes(acknowledged) else {
                throw Violation("INV 12", "an acknowledged change to bucket \(String(buffer: name.bytes)) is lost")
            }
        }
        self.hash.record(table.hash)
    }

    /// Handles the permanent loss of a node's disk. Bucket changes that no other disk has are no longer required to
    /// survive. A node that leaves gracefully must have passed them on.
    func loseBuckets(of index: Int, hasLeft: Bool) throws(Violation) {
        for (name, acknowledged) in self.acknowledgedBuckets.sorted(by: { $0.key < $1.key }) {
            var remaining = BucketTable()
            for other in self.members where other.index != index {
                remaining.merge(sorted: try self.durableBuckets(other.index).records)
            }
            if remaining.includes(acknowledged) { continue }
            if hasLeft {
                throw Violation(
                    "INV 12",
                    "node \(index) left with the only copy of a change to bucket \(String(buffer: name.bytes))")
            }
            self.acknowledgedBuckets[name] = nil
        }
    }

    private var bucketsAreEqual: Bool {
        self.members.allSatisfy { machine in
            machine.incarnation != nil
                && machine.incarnation?.node.bucketTable.hash == self.witness?.incarnation?.node.bucketTable.hash
        }
    }
}

extension BucketTable {
    /// Whether each property has at least the version that it has in `record`.
    fileprivate func includes(_ record: BucketRecord) -> Bool {
        guard let local = self[record.name] else { return false }
        return local.merged(with: record) == local
    }
}
