import GyreBase
import GyreMerkle
import GyreMessages
import GyreStorage
import NIOCore

/// Anti-entropy, the side that is asked.
extension Node {
    /// Another owner of a partition asks a question of its exchange.
    mutating func onExchange(
        from node: NodeID, _ tag: UInt64, _ step: UInt32, _ partition: Int, _ question: ExchangeQuestion
    ) {
        if self.otherRing != nil, let step = question.ringStep { self.visit(step) }
        let asker = ExchangeAsker.node(node, tag: tag, step: step)
        // The peer has not heard of the removal yet, and would rely on a copy that may never have been complete.
        if self.isBanned { return self.answer(asker, .notReady) }
        if case .objects = question, self.healing.throttle.delays(.serving, at: self.now.instant) {
            return self.delayPage(question, of: partition, asker)
        }
        self.admit(question, of: partition, asker)
    }

    /// A client wants to know what this node holds.
    mutating func onCompare(_ partition: Int, _ question: ExchangeQuestion, _ target: ReplyTarget) {
        let shape = self.trees.shape
        guard partition < shape.partitionCount else {
            return self.answer(
                target,
                .failed(
                    .badRequest(
                        "partition \(partition) does not exist; the cluster has \(shape.partitionCount) partitions")))
        }
        // What a node without its old disk lacks is no sign that it is not there.
        guard !self.isNoMember, !self.isRebuilding(shape.tokens(of: partition).lowerBound) else {
            return self.answer(target, .failed(.notMember))
        }
        self.clientJobs.noteBackup(at: self.now.instant)
        switch question {
        case .root, .gatedRoot, .leaves, .keys, .records, .objects: self.admit(question, of: partition, .client(target))
        case .merge, .suspect:
            self.answer(target, .failed(.badRequest("only nodes can send anti-entropy requests that modify data")))
        }
    }

    /// The first question about a partition waits for the transactions in it.
    mutating func admit(_ question: ExchangeQuestion, of partition: Int, _ asker: ExchangeAsker) {
        let shape = self.trees.shape
        switch question {
        case .root where partition < shape.partitionCount, .gatedRoot where partition < shape.partitionCount,
            .objects(_, _, nil) where partition < shape.partitionCount:
            self.answerAfterTransactions(
                .exchange(question, partition: partition, asker), about: shape.tokens(of: partition))
        default: self.answer(question, of: partition, asker)
        }
    }

    mutating func answer(_ asker: ExchangeAsker, _ answer: ExchangeAnswer) {
        switch asker {
        case .node(let node, let tag, let step): self.say(node, .exchanged(tag: tag, step: step, answer))
        case .client(let target): self.answer(target, .compared(answer))
        }
    }

    mutating func answer(_ question: ExchangeQuestion, of partition: Int, _ asker: ExchangeAsker) {
        let forest = self.trees.forest
        switch question {
        case .root(let root), .gatedRoot(let root):
            switch forest.answer(root: root, of: partition) {
            case .same: self.answer(asker, .same)
            case .inners(let words): self.answer(asker, .inners(words))
            case .notReady:
                // A peer would keep waiting for a tree that cannot be built.
                if case .node = asker, self.trees.isDamaged(partition) { return self.answer(asker, .overloaded) }
                self.answer(asker, .notReady)
            }
        case .leaves(let mask):
            guard let groups = forest.leaves(of: partition, mask: mask) else {
                return self.answer(asker, .notReady)
            }
            self.answer(asker, .leaves(groups.flatMap(\.leaves)))
        case .suspect(let leaf):
            guard partition < forest.shape.partitionCount, leaf < MerkleShape.leavesPerPartition else { return }
            self.trees.suspect(LeafID(partition: partition, leaf: Int(leaf)))
        case .keys, .records, .merge, .objects:
            guard self.inFlight < self.options.inFlightMax, self.healing.served.count < self.options.exchange.servedMax,
                self.healing.mergesServed < self.options.exchange.servedWorkMax
            else {
                self.counters.overloaded += 1
                return self.answer(asker, .overloaded)
            }
            self.serve(question, asker)
        }
    }

    private mutating func serve(_ question: ExchangeQuestion, _ asker: ExchangeAsker) {
        switch question {
        case .keys(let first, let last, let after), .objects(let first, let last, let after):
            guard first <= last else {
                self.counters.malformedMessages += 1
                return self.answer(asker, .notReady)
            }
            var range = ObjectRange(first: first, last: last)
            range.after = after
            range.countMax = ExchangeMachine.pageMaxDefault
            if case .objects = question {
                range.shape = .records
                range.bytesMax = self.options.exchange.batchBytesMax
            }
            let work = self.diskTag(.served(.list(asker, isWhole: range.shape == .records)))
            self.store(.list(work, range))
        case .records(let names):
            guard !names.isEmpty else { return self.answer(asker, .records([])) }
            let index = self.healing.served.place(
                ServedExchange(
                    asker: asker, pending: 0, rest: names[...], records: [], isMerge: false))
            self.readOn(index)
        case .merge(let records):
            guard !records.isEmpty else { return }
            let index = self.healing.served.place(
                ServedExchange(asker: asker, pending: records.count, rest: [], records: [], isMerge: true))
            guard self.mergeRecords(records, from: .servedExchange(self.healing.served.tag(index))) == .accepted else {
                _ = self.healing.served.remove(index)
                self.counters.diskFull += 1
                return self.answer(asker, .overloaded)
            }
            self.healing.mergesServed += records.count
        case .root, .gatedRoot, .leaves, .suspect: break
        }
    }

    /// The disk has answered.
    mutating func onServedWork(_ work: ServedWork, _ outcome: StorageOutcome) {
        switch work {
        case .list(let asker, let isWhole): self.onServedList(asker, isWhole: isWhole, outcome)
        case .read(let served, let place): self.onServedRead(served, place: place, outcome)
        case .merge(let served, let name): self.onServedMerge(served, name, outcome)
        }
    }

    private mutating func onServedList(_ asker: ExchangeAsker, isWhole: Bool, _ outcome: StorageOutcome) {
        guard case .listed(let page) = outcome else {
            if case .client(let target) = asker { return self.answer(target, .failed(.corrupt)) }
            return self.answer(asker, .notReady)
        }
        let entries = self.soundEntries(of: page)
        let answer: ExchangeAnswer
        if entries.isEmpty, !page.isComplete {
            // Nothing of it can be read, and it leads no further: the exchange is tried again when it was healed.
            answer = .overloaded
        } else if isWhole {
            let sound = page.entries.filter { $0.digest != nil }
            let records = sound.map { NamedRecord(name: $0.name, record: $0.record) }
            if case .node = asker { self.notePage(records, .serving) }
            answer = .objects(records, isComplete: page.isComplete)
        } else {
            answer = .keys(entries, isComplete: page.isComplete)
        }
        self.answer(asker, answer)
    }

    /// Reads as many of the records that another node asked for as seem to fit into an answer; few at first, for they may be long.
    private mutating func readOn(_ index: Int) {
        let tag = self.healing.served.tag(index)
        let known = self.healing.served[index].records.count
        let room = self.options.exchange.batchBytesMax - self.healing.served[index].bytes
        let fitting = ExchangeOptions.fitting(room, count: known, bytes: self.healing.served[index].bytes)
        let names = self.healing.served[index].rest.prefix(fitting)
        self.healing.served[index].rest = self.healing.served[index].rest.dropFirst(names.count)
        self.healing.served[index].pending = names.count
        for (offset, name) in names.enumerated() {
            self.healing.served[index].records.append(NamedRecord(name: name, record: ByteBuffer()))
            let work = self.diskTag(.served(.read(tag, place: known + offset)))
            self.store(.read(work, name, .record))
        }
    }

    /// The disk has read one of the records that another node asked for.
    private mutating func onServedRead(_ served: UInt64, place: Int, _ outcome: StorageOutcome) {
        guard let index = self.healing.served.index(of: served) else { return }
        let name = self.healing.served[index].records[place].name
        switch outcome {
        case .record(let record, _):
            self.healing.served[index].records[place] = NamedRecord(name: name, record: record)
            self.healing.served[index].bytes += self.healing.served[index].records[place].bytes
        case .refused: self.beginHeal(name)
        default: break
        }
        self.endServed(index)
    }

    /// The disk has merged one of the records that another node sent.
    private mutating func onServedMerge(_ served: UInt64, _ name: ObjectName, _ outcome: StorageOutcome) {
        var hasChanged = false
        var hasFailed = false
        switch outcome {
        case .merged(_, let clash, let change):
            hasChanged = change != nil
            self.noteChange(change, of: name)
            if clash { self.event(.dotClash(name.token)) }
        case .refused(.prepared): hasFailed = true
        case .refused(.corrupt):
            hasFailed = true
            self.beginHeal(name)
        default:
            hasFailed = true
            self.counters.malformedMessages += 1
        }
        self.healing.mergesServed -= 1
        guard let index = self.healing.served.index(of: served) else { return }
        if hasFailed { self.healing.served[index].hasLeftOut = true }
        if hasChanged { self.healing.served[index].merged += 1 }
        self.endServed(index)
    }

    /// Answers when the disk has nothing more to say.
    private mutating func endServed(_ index: Int) {
        self.healing.served[index].pending -= 1
        guard self.healing.served[index].pending == 0 else { return }
        if !self.healing.served[index].rest.isEmpty,
            self.healing.served[index].bytes < self.options.exchange.batchBytesMax
        {
            return self.readOn(index)
        }
        let served = self.healing.served.remove(index)
        let answer: ExchangeAnswer
        if served.isMerge {
            answer = served.hasLeftOut ? .mergedInPart(count: served.merged) : .merged(count: served.merged)
        } else {
            var bytes = 0
            let fitting = served.records.prefix { entry in
                defer { bytes += entry.bytes }
                return bytes < self.options.exchange.batchBytesMax
            }
            answer = .records(Array(fitting))
        }
        self.answer(served.asker, answer)
    }
}

extension ExchangeQuestion {
    /// The point of a change of the ring that the question may be.
    fileprivate var ringStep: RingStep? {
        switch self {
        case .root: .rootAsked
        case .keys: .keysAsked
        case .records: .recordsAsked
        case .objects: .objectsAsked
        case .gatedRoot, .leaves, .merge, .suspect: nil
        }
    }
}
