import GyreBase
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Answers a backup's questions from a view.
extension Node {
    mutating func onViewQuestion(_ question: ViewQuestion, view number: UInt64, _ target: ReplyTarget) {
        guard let index = self.cuts.views.firstIndex(where: { $0.number == number && $0.isConfirmed }) else {
            return self.answer(target, .cut(.closed))
        }
        self.cuts.views[index].closesAt = self.now.instant.advanced(by: CutView.idleMax)
        self.clientJobs.noteBackup(at: self.now.instant)
        let shape = self.trees.forest.shape
        let request: ViewRequest
        switch question {
        case .keepOpen: return self.answer(target, .cut(.open))
        case .close:
            self.closeViews { $0.number == number }
            return self.answer(target, .cut(.closed))
        case .compare(let partition, _) where partition >= shape.partitionCount,
            .hints(let partition, _, _) where partition >= shape.partitionCount:
            return self.answer(target, .failed(.badRequest("partition \(partition) does not exist")))
        case .compare(let partition, let comparison):
            return self.compare(comparison, partition: partition, in: self.cuts.views[index], target)
        case .transactions(let after):
            request = .transactions(
                after: after, countMax: ExchangeQuestion.objectsMax, bytesMax: self.options.exchange.batchBytesMax)
        case .heldPartitions: request = .heldPartitions(partitionCount: shape.partitionCount)
        case .hintedPartitions(let after):
            request = .hintedPartitions(after: after, partitionCount: shape.partitionCount)
        case .hints(let partition, let node, let after):
            let tokens = shape.tokens(of: Int(partition))
            var range = self.viewRange(tokens.lowerBound, tokens.upperBound, after: after, wantsRecords: true)
            range.target = node
            request = .list(range)
        }
        self.readView(number, request, for: question, target)
    }

    private mutating func compare(
        _ comparison: ExchangeQuestion, partition: UInt32, in view: CutView, _ target: ReplyTarget
    ) {
        let request: ViewRequest
        switch comparison {
        case .root(let root), .gatedRoot(let root):
            let answer: ExchangeAnswer =
                switch view.forest.answer(root: root, of: Int(partition)) {
                case .same: .same
                case .inners(let words): .inners(words)
                case .notReady: .notReady
                }
            return self.answer(target, .cut(.compared(answer, isDamaged: false)))
        case .leaves(let mask):
            let groups = view.forest.leaves(of: Int(partition), mask: mask)
            let answer = groups.map { ExchangeAnswer.leaves($0.flatMap(\.leaves)) } ?? .notReady
            return self.answer(target, .cut(.compared(answer, isDamaged: false)))
        case .keys(let first, let last, let after):
            request = .list(self.viewRange(first, last, after: after, wantsRecords: false))
        case .objects(let first, let last, let after):
            request = .list(self.viewRange(first, last, after: after, wantsRecords: true))
        case .records(let names): request = .read(names, bytesMax: self.options.exchange.batchBytesMax)
        case .merge, .suspect: return self.answer(target, .failed(.badRequest("a view cannot be modified")))
        }
        self.readView(view.number, request, for: .compare(partition: partition, comparison), target)
    }

    private func viewRange(_ first: Token, _ last: Token, after: ObjectName?, wantsRecords: Bool) -> ViewRange {
        var range = ViewRange(first: first, last: last, after: after)
        range.wantsRecords = wantsRecords
        range.countMax = ExchangeMachine.pageMaxDefault
        range.bytesMax = self.options.exchange.batchBytesMax
        return range
    }

    private mutating func readView(
        _ number: UInt64, _ request: ViewRequest, for question: ViewQuestion, _ target: ReplyTarget
    ) {
        guard self.cuts.readsInFlight < CutState.readsMax else {
            self.counters.overloaded += 1
            return self.answer(target, .failed(.overloaded))
        }
        self.cuts.readsInFlight += 1
        let tag = self.diskTag(.cut(.read(view: number, question, target)))
        self.store(.view(tag, number, request))
    }

    mutating func onViewRead(
        _ question: ViewQuestion, view number: UInt64, _ target: ReplyTarget, _ outcome: ViewOutcome
    ) {
        self.cuts.readsInFlight -= 1
        // LevelDB may return a deleted value in place of an unreadable block, so such a view is not used. With fewer than
        // three owners, no backup would be possible without it, and the backup warns instead.
        let isUsable = !outcome.hasLostBlocks || self.ring.ownersPerPartition < 3
        if case .page(let page) = outcome, case .compare = question {
            for name in page.corruptNames { self.beginHeal(name) }
        }
        let response: CutResponse
        switch isUsable ? outcome : .closed {
        case .open, .closed:
            self.closeViews { $0.number == number }
            response = .closed
        case .page(let page): response = .compared(Self.exchangeAnswer(to: question, page), isDamaged: page.isDamaged)
        case .partitions(let found):
            response = .partitions(found.indexes, target: found.target, isDamaged: found.hasLostBlocks)
        case .transactions(let records, let isComplete):
            let stored = records.map { StoredTransaction(key: $0.key, value: $0.value) }
            response = .transactions(stored, isComplete: isComplete)
        }
        self.answer(target, .cut(response))
    }

    private static func exchangeAnswer(to question: ViewQuestion, _ page: ViewPage) -> ExchangeAnswer {
        if case .compare(_, .keys) = question {
            let digests = page.entries.map { NamedDigest(name: $0.name, digest: $0.digest?.rawValue ?? 0) }
            return .keys(digests, isComplete: page.isComplete)
        }
        let records = page.entries.map { NamedRecord(name: $0.name, record: $0.record) }
        if case .compare(_, .records) = question { return .records(records) }
        return .objects(records, isComplete: page.isComplete)
    }
}
