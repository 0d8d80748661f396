import GyreBase
import GyreMessages
import GyreRing
import GyreStorage

/// A scan of the local index for the coordinator of a query, which may be this node.
struct IndexScan {
    let question: IndexQuestion
    let node: NodeID
    let tag: UInt64
    /// Whether the copies in the entries can stand for reads that began with the scan.
    var mayUseCopies = false
}

/// The owner's side of a query.
extension Node {
    mutating func serve(_ scan: IndexScan) {
        guard self.inFlight < self.options.inFlightMax, !self.isStalled else { return self.answer(scan, .refused) }
        self.answerAfterTransactions(.index(scan), about: scan.question.tokens)
    }

    /// Scans the index. `isLate` means that a transaction in the range is still open, and may have been acknowledged.
    mutating func begin(_ scan: IndexScan, isLate: Bool) {
        let complete = self.completePartitions(for: scan.question)
        guard !isLate, !complete.isEmpty else { return self.answer(scan, .refused) }
        var scan = scan
        scan.mayUseCopies = !self.gaps.hasCorruptKeys && !self.mayDeferReads(in: scan.question.range.bucket)
        let tag = self.diskTag(.index(scan, completeBefore: complete))
        self.store(.index(tag, scan.question.range, countMax: scan.question.countMax))
    }

    mutating func onScanned(_ scan: IndexScan, completeBefore: PartitionSet, _ outcome: StorageOutcome) {
        guard case .indexed(var page) = outcome else { return self.answer(scan, .refused) }
        if !scan.mayUseCopies || !scan.question.wantsRecords { page.dropRecords(keepsDigests: scan.mayUseCopies) }
        let complete = completeBefore.intersection(self.completePartitions(for: scan.question))
        self.answer(scan, IndexAnswer(page: page, complete: complete))
    }

    /// The partitions of the question in which this node has the entries of every write that it has acknowledged.
    private func completePartitions(for question: IndexQuestion) -> PartitionSet {
        guard self.trees.hasAllIndexEntries, !self.ring.members.isEmpty else { return PartitionSet() }
        // The scrub cannot restore the entries for the terms of a corrupt record. Healing the record writes them.
        if question.range.termIndex != nil, self.trees.hasRestoredIndexEntries, self.gaps.hasCorruptKeys {
            return PartitionSet()
        }
        let partitions = self.ring.partitions(of: question.tokens)
        var owned = self.ring.partitions(of: self.me, among: partitions)
        if let other = self.otherRing, !other.members.isEmpty {
            owned.formUnion(other.partitions(of: self.me, among: partitions))
        }
        guard self.mayBeRebuilding else { return owned }
        return PartitionSet(count: partitions.count) { place in
            let partition = partitions.lowerBound + place
            return owned.contains(place) && !self.isIncomplete(partition)
                && !self.isRebuilding(self.lastToken(of: partition))
        }
    }

    private mutating func answer(_ scan: IndexScan, _ answer: IndexAnswer) {
        guard scan.node == self.me else { return self.send(scan.node, .indexScanned(tag: scan.tag, answer)) }
        self.queries.onAnswer(answer, from: self.me, scan.tag, &self)
    }
}
