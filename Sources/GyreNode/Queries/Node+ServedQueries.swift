import GyreBase
import GyreMessages
import GyreRing
import GyreStorage

/// A scan of the local index for the coordinator of a query, which may be this node.
struct IndexScan {
    let question: IndexQuestion
    let node: NodeID
    let tag: UInt64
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
        guard !isLate, complete.contains(true) else { return self.answer(scan, .refused) }
        let tag = self.diskTag(.index(scan, completeBefore: complete))
        self.store(.index(tag, scan.question.range, countMax: scan.question.countMax))
    }

    mutating func onScanned(_ scan: IndexScan, completeBefore: [Bool], _ outcome: StorageOutcome) {
        guard case .indexed(let page) = outcome else { return self.answer(scan, .refused) }
        let complete = zip(completeBefore, self.completePartitions(for: scan.question)).map { $0 && $1 }
        self.answer(scan, IndexAnswer(page: page, complete: complete))
    }

    /// For each partition of the question, whether this node has an entry for every write that it has acknowledged.
    private func completePartitions(for question: IndexQuestion) -> [Bool] {
        guard self.trees.hasAllIndexEntries, !self.ring.members.isEmpty else { return [] }
        return self.ring.partitions(of: question.tokens).map { partition in
            let token = self.lastToken(of: partition)
            return !self.isForeign(token) && !self.isIncomplete(partition) && !self.isRebuilding(token)
        }
    }

    private mutating func answer(_ scan: IndexScan, _ answer: IndexAnswer) {
        guard scan.node == self.me else { return self.send(scan.node, .indexScanned(tag: scan.tag, answer)) }
        self.queries.onAnswer(answer, from: self.me, scan.tag, &self)
    }
}
