import GyreBase
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Anti-entropy, the side that leads: compares a partition with another owner and makes both equal (Dynamo §4.7).
extension Node {
    /// Begins an exchange; nil when the own tree is not built.
    mutating func beginExchange(_ partition: Int, with peer: NodeID, for purpose: ExchangePurpose) -> Bool {
        guard let root = self.trees.root(of: partition) else { return false }
        // What only counts, only sends or looks at one bucket compares; everything else is welcome to all that the peer has.
        var copyLeavesMax: Int?
        if !purpose.isHandover, !purpose.closesFloor, purpose.region == nil, !(purpose.repair?.isDry ?? false),
            purpose.repair?.bucket == nil
        {
            copyLeavesMax = self.isFirstFetch(partition, for: purpose) ? Self.firstFetchLeavesMax : 0
        }
        var machine = ExchangeMachine(
            shape: self.trees.shape, partition: partition, copyLeavesMax: copyLeavesMax)
        if purpose.region != nil { machine.gapMax = 8 }
        let index = self.healing.exchanges.place(
            ExchangeOperation(
                peer: peer, partition: partition, purpose: purpose, machine: machine, began: self.now.instant,
                deadline: self.now.instant.advanced(by: self.options.exchange.timeout)))
        self.healing.exchanges[index].isFetchOnly = purpose.closesFloor
        if purpose.isRingChange {
            let owners = self.ringChange.baseRing.owners(of: PartitionID(index: partition))
            self.healing.exchanges[index].isFetchOnly = !owners.contains(peer)
        }
        let step = self.healing.exchanges[index].machine.start(root: root)
        self.follow(index, step)
        return true
    }

    private mutating func follow(_ index: Int, _ step: ExchangeMachine.Step) {
        switch step {
        case .wait: break
        case .askRoot(let root):
            self.ask(index, self.healing.exchanges[index].purpose.closesFloor ? .gatedRoot(root) : .root(root))
        case .askLeaves(let mask):
            self.healing.exchanges[index].leavesAsked = mask
            self.ask(index, .leaves(mask: mask))
        case .list, .copy:
            if self.mustWait(index, step) {
                self.healing.exchanges[index].held = step
                self.healing.exchanges[index].deadline = .distantFuture
            } else {
                self.fetchPage(index, step)
            }
        case .merge: break
        case .settle(let pull, let push, let reconcile):
            let purpose = self.healing.exchanges[index].purpose
            func wanted(_ names: [ObjectName]) -> [ObjectName] {
                if purpose.closesFloor { return names.filter { self.usesBallots(in: $0.bucket) } }
                return purpose.repair?.bucket.map { bucket in names.filter { $0.bucket == bucket } } ?? names
            }
            let (pull, push, reconcile) = (wanted(pull), wanted(push), wanted(reconcile))
            self.healing.exchanges[index].keysDiffering += UInt64(pull.count + push.count + reconcile.count)
            if let region = purpose.region {
                self.sendDiffering(push + reconcile, to: region)
            } else if purpose.isHandover {
                self.healing.exchanges[index].push = push + reconcile
            } else if !(purpose.repair?.isDry ?? false) {
                self.healing.exchanges[index].pull = pull + reconcile
                self.healing.exchanges[index].push = push
                self.healing.exchanges[index].reconcile = Set(reconcile)
            }
            self.settle(index)
        case .done(let summary): self.onExchangeDone(index, summary)
        case .failed(let failure): self.onExchangeFailed(index, failure)
        }
    }

    private mutating func ask(_ index: Int, _ question: ExchangeQuestion) {
        self.healing.exchanges[index].step &+= 1
        self.healing.exchanges[index].isAsking = true
        var timeout = self.options.exchange.timeout
        switch question {
        case .root, .gatedRoot: timeout = self.options.exchange.rootTimeout
        case .records, .objects: timeout = timeout + self.options.exchange.recordsAllowance
        case .merge: timeout = timeout + .transfer(ofBytes: question.bytes)
        case .leaves, .keys, .suspect: break
        }
        // A link loses nothing, but may be slow.
        if self.healing.exchanges[index].purpose.region != nil { timeout = .seconds(120) }
        self.healing.exchanges[index].deadline = self.now.instant.advanced(by: timeout)
        self.count(index, question.bytes)
        self.say(
            self.healing.exchanges[index].peer,
            .exchange(
                tag: self.healing.exchanges.tag(index), step: self.healing.exchanges[index].step,
                partition: UInt32(self.healing.exchanges[index].partition), question))
    }

    /// A partition that was lost or gained, and was compared with nobody yet, holds what clients wrote since. Where that, or what
    /// came before a crash, fills a quarter of the leaves, comparing costs less than copying.
    private static let firstFetchLeavesMax = MerkleShape.leavesPerPartition / 4

    private func isFirstFetch(_ partition: Int, for purpose: ExchangePurpose) -> Bool {
        if purpose == .rebuild { return self.healing.rebuild?.compared[partition] == nil }
        guard let sync = self.ringChange.sync, sync.purpose == purpose else { return false }
        return !sync.begun.contains(partition)
    }

    /// Whether a page must wait: for the clients, or for its turn among what a change of the ring brings here.
    private func mustWait(_ index: Int, _ step: ExchangeMachine.Step) -> Bool {
        if self.mustYield { return true }
        if let region = self.healing.exchanges[index].purpose.region {
            return !self.takesListing(for: region)
        }
        guard case .copy = step else { return false }
        if self.healing.throttle.delays(.fetching, at: self.now.instant) { return true }
        guard self.healing.exchanges[index].purpose.isRingChange, let sync = self.ringChange.sync else { return false }
        return self.now.instant < sync.nextPage
    }

    private mutating func count(_ index: Int, _ bytes: Int) {
        self.healing.exchanges[index].bytes += UInt64(bytes)
        self.healing.budget -= Int64(bytes)
        self.counters.exchangeBytes += UInt64(bytes)
    }

    private mutating func fetchPage(_ index: Int, _ step: ExchangeMachine.Step) {
        self.healing.exchanges[index].held = nil
        self.healing.exchanges[index].hasBegunListing = true
        self.healing.exchanges[index].deadline = self.now.instant.advanced(by: self.options.exchange.timeout)
        if case .copy(let listing) = step {
            if self.healing.exchanges[index].purpose.isRingChange {
                let keys = self.options.paced(keys: self.healing.exchanges[index].machine.pageMax)
                self.ringChange.sync?.charge(keys: keys, at: self.now.instant)
            }
            let question = ExchangeQuestion.objects(
                first: listing.tokens.lowerBound, last: listing.tokens.upperBound, after: listing.after)
            return self.ask(index, question)
        }
        guard case .list(let own, let peer) = step else { return }
        if let own {
            let tag = self.diskTag(.exchange(.list(self.healing.exchanges.tag(index))))
            var range = ObjectRange(first: own.tokens.lowerBound, last: own.tokens.upperBound)
            range.after = own.after
            range.countMax = self.healing.exchanges[index].machine.pageMax
            self.store(.list(tag, range))
        }
        if let peer {
            let question = ExchangeQuestion.keys(
                first: peer.tokens.lowerBound, last: peer.tokens.upperBound, after: peer.after)
            self.ask(index, question)
        }
    }

    /// The peer has answered the question number `step` of an exchange.
    mutating func onExchanged(from node: NodeID, _ tag: UInt64, _ step: UInt32, _ answer: ExchangeAnswer) {
        guard let index = self.healing.exchanges.index(of: tag), self.healing.exchanges[index].peer == node,
            self.healing.exchanges[index].isAsking, self.healing.exchanges[index].step == step
        else { return }
        self.healing.exchanges[index].isAsking = false
        self.count(index, answer.bytes)
        let partition = self.healing.exchanges[index].partition
        switch answer {
        case .notReady where self.healing.exchanges[index].hasBegunListing: self.failListing(index)
        case .overloaded where !self.healing.exchanges[index].hasBegunListing: self.failListing(index)
        case .same, .inners, .notReady, .leaves:
            guard let tree = self.trees.forest.tree(of: partition) else {
                let step = self.healing.exchanges[index].machine.onFailure(.notReady)
                return self.follow(index, step)
            }
            let next: ExchangeMachine.Step =
                switch answer {
                case .same: self.healing.exchanges[index].machine.onRoot(.same, own: tree)
                // The peer stores nothing of the partition, so there is nothing to fetch.
                case .inners(Self.emptyInners) where self.healing.exchanges[index].isFetchOnly:
                    self.healing.exchanges[index].machine.onRoot(.same, own: tree)
                case .inners(let words): self.healing.exchanges[index].machine.onRoot(.inners(words), own: tree)
                case .leaves(let words):
                    self.healing.exchanges[index].machine.onLeaves(
                        Self.groups(words, self.healing.exchanges[index].leavesAsked), own: tree)
                default: self.healing.exchanges[index].machine.onRoot(.notReady, own: tree)
                }
            self.follow(index, next)
        case .keys(let entries, let isComplete):
            let page = KeyPage(
                entries: entries.map { KeyEntry(name: $0.name, digest: $0.digest) }, complete: isComplete)
            let next = self.healing.exchanges[index].machine.onPeerKeys(page)
            self.follow(index, next)
        case .objects(let records, let isComplete):
            self.onCopied(index, records, isComplete)
        case .records(let records): self.onRecords(index, records)
        case .merged(let count), .mergedInPart(let count):
            self.healing.exchanges[index].keysRepaired += UInt64(count)
            if self.healing.exchanges[index].purpose.isHandover { self.visit(.handoverRecordsMerged) }
            if case .mergedInPart = answer, self.healing.exchanges[index].purpose.isHandover {
                // What the new owner could not take must stay here; it is tried again.
                let next = self.healing.exchanges[index].machine.onFailure(.noAnswer)
                return self.follow(index, next)
            }
            if case .mergedInPart = answer, self.healing.exchanges[index].purpose.needsFullDelivery {
                self.healing.exchanges[index].hasLeftOut = true
            }
            self.settle(index)
        case .overloaded:
            let next = self.healing.exchanges[index].machine.onFailure(.noAnswer)
            self.follow(index, next)
        }
    }

    private static let emptyInners = [UInt64](repeating: 0, count: MerkleShape.fanOut)

    /// The leaves of an answer, in groups of 32 under the inners that were asked for.
    private static func groups(_ words: [UInt64], _ mask: UInt32) -> [LeafGroup] {
        let inners = (0..<MerkleShape.fanOut).filter { mask & (1 << UInt32($0)) != 0 }
        guard words.count == inners.count * MerkleShape.fanOut else { return [] }
        return inners.enumerated().map { position, inner in
            let start = position * MerkleShape.fanOut
            return LeafGroup(inner: inner, leaves: Array(words[start..<start + MerkleShape.fanOut]))
        }
    }

    /// The own disk has answered.
    mutating func onExchangeWork(_ work: ExchangeWork, _ outcome: StorageOutcome) {
        switch work {
        case .list(let tag): self.onExchangeList(tag, outcome)
        case .read(let tag, let name): self.onExchangeRead(tag, name, outcome)
        case .merge(let tag, let name, let sent): self.onExchangeMerge(tag, name, sent: sent, outcome)
        }
    }

    private mutating func onExchangeList(_ tag: UInt64, _ outcome: StorageOutcome) {
        guard let index = self.healing.exchanges.index(of: tag) else { return }
        guard case .listed(let page) = outcome else { return self.failListing(index) }
        let entries = self.soundEntries(of: page)
        // A page of which nothing can be read leads no further; what is behind it is compared when it was healed.
        let isStuck = entries.isEmpty && !page.isComplete
        let next =
            isStuck
            ? self.healing.exchanges[index].machine.onFailure()
            : self.healing.exchanges[index].machine.onOwnKeys(
                KeyPage(
                    entries: entries.map { KeyEntry(name: $0.name, digest: $0.digest) }, complete: page.isComplete))
        self.follow(index, next)
    }

    /// Ends an exchange in which one side cannot list its objects.
    private mutating func failListing(_ index: Int) {
        self.healing.exchanges[index].wasListingRefused = true
        let next = self.healing.exchanges[index].machine.onFailure()
        self.follow(index, next)
    }

    /// What a listing shows, without records that cannot be read; those are fetched from the other owners.
    mutating func soundEntries(of page: ObjectPage) -> [NamedDigest] {
        var entries: [NamedDigest] = []
        entries.reserveCapacity(page.entries.count)
        for entry in page.entries {
            if let digest = entry.digest {
                entries.append(NamedDigest(name: entry.name, digest: digest.rawValue))
            } else {
                self.beginHeal(entry.name)
            }
        }
        return entries
    }

    // MARK: - Making equal

    /// Goes on with the objects of a page: first all that must be fetched, then all that must be sent.
    private mutating func settle(_ index: Int) {
        guard !self.healing.exchanges[index].isAsking, self.healing.exchanges[index].pending == 0 else { return }
        let batchMax = self.options.exchange.batchMax
        if !self.healing.exchanges[index].batch.isEmpty {
            let batch = self.healing.exchanges[index].batch
            self.healing.exchanges[index].read = (batch.count, batch.reduce(0) { $0 + $1.bytes })
            return self.sendBatch(index)
        }
        if !self.healing.exchanges[index].pull.isEmpty {
            let names = Array(self.healing.exchanges[index].pull.prefix(batchMax))
            self.healing.exchanges[index].pull.removeFirst(names.count)
            self.healing.exchanges[index].asked = names
            return self.ask(index, .records(names))
        }
        if self.healing.exchanges[index].isFetchOnly { self.healing.exchanges[index].push = [] }
        if !self.healing.exchanges[index].push.isEmpty {
            let read = self.healing.exchanges[index].read
            let fitting = ExchangeOptions.fitting(
                self.options.exchange.batchBytesMax, count: read.count, bytes: read.bytes)
            let names = Array(self.healing.exchanges[index].push.prefix(min(batchMax, fitting)))
            self.healing.exchanges[index].push.removeFirst(names.count)
            self.healing.exchanges[index].pending = names.count
            for name in names {
                let tag = self.diskTag(.exchange(.read(self.healing.exchanges.tag(index), name)))
                self.store(.read(tag, name, .record))
            }
            return
        }
        let next: ExchangeMachine.Step
        if let changed = self.healing.exchanges[index].copied {
            self.healing.exchanges[index].copied = nil
            next = self.healing.exchanges[index].machine.onMerged(changed: changed)
        } else {
            next = self.healing.exchanges[index].machine.onSettled()
        }
        self.follow(index, next)
    }

    /// The peer has sent a page of a partition of which next to nothing was held here.
    private mutating func onCopied(_ index: Int, _ records: [NamedRecord], _ isComplete: Bool) {
        let entries = records.map {
            KeyEntry(name: $0.name, digest: RecordDigest(of: $0.record, name: $0.name).rawValue)
        }
        let next = self.healing.exchanges[index].machine.onCopy(KeyPage(entries: entries, complete: isComplete))
        guard case .merge = next else { return self.follow(index, next) }
        if self.healing.exchanges[index].purpose.isRingChange {
            let keys = self.options.paced(keys: records.count - self.healing.exchanges[index].machine.pageMax)
            self.ringChange.sync?.charge(keys: keys, at: self.now.instant)
            self.visit(.recordsFetched)
        }
        self.notePage(records, .fetching)
        self.healing.exchanges[index].copied = 0
        self.merge(index, records)
    }

    private mutating func onRecords(_ index: Int, _ records: [NamedRecord]) {
        let asked = self.healing.exchanges[index].asked
        self.healing.exchanges[index].asked = []
        guard !records.isEmpty, records.count <= asked.count, zip(records, asked).allSatisfy({ $0.name == $1 }) else {
            self.counters.malformedMessages += 1
            let next = self.healing.exchanges[index].machine.onFailure(.outOfPlace)
            return self.follow(index, next)
        }
        if self.healing.exchanges[index].purpose.isRingChange { self.visit(.recordsFetched) }
        // What did not fit is asked for again.
        self.healing.exchanges[index].pull.insert(contentsOf: asked[records.count...], at: 0)
        self.merge(index, records)
    }

    private mutating func merge(_ index: Int, _ records: [NamedRecord]) {
        let readable = records.filter { $0.record.readableBytes > 0 }
        if readable.count < records.count { self.noteUnreadableRecord(index) }
        let source = MergeSource.exchange(
            self.healing.exchanges.tag(index), isRingChange: self.healing.exchanges[index].purpose.isRingChange)
        guard self.mergeRecords(readable, from: source) == .accepted else {
            self.counters.diskFull += 1
            let next = self.healing.exchanges[index].machine.onFailure(.noAnswer)
            return self.follow(index, next)
        }
        let transfer = TimeSpan.transfer(ofBytes: readable.reduce(0) { $0 + $1.bytes })
        self.healing.exchanges[index].deadline = self.now.instant.advanced(by: self.options.exchange.timeout + transfer)
        self.healing.exchanges[index].pending += readable.count
        self.settle(index)
    }

    /// The own disk has merged a record that was fetched, or refused to.
    private mutating func onExchangeMerge(
        _ tag: UInt64, _ name: ObjectName, sent: RecordDigest, _ outcome: StorageOutcome
    ) {
        if case .merged(_, let clash, let change) = outcome {
            self.noteChange(change, of: name)
            if clash { self.event(.dotClash(name.token)) }
        } else if case .refused(let refusal) = outcome, refusal != .prepared {
            self.beginHeal(name)
        }
        guard let index = self.healing.exchanges.index(of: tag) else { return }
        self.healing.exchanges[index].pending -= 1
        if self.healing.exchanges[index].purpose.isRingChange { self.visit(.recordMerged) }
        if case .merged = outcome {} else { self.healing.exchanges[index].hasLeftOut = true }
        if case .merged(let digest, _, let change) = outcome {
            let copied = self.healing.exchanges[index].copied
            if change != nil {
                self.healing.exchanges[index].keysRepaired += 1
                if let copied {
                    self.healing.exchanges[index].keysDiffering += 1
                    self.healing.exchanges[index].copied = copied + 1
                }
            }
            if digest != sent, copied != nil || self.healing.exchanges[index].reconcile.contains(name) {
                self.healing.exchanges[index].push.append(name)
            }
        }
        self.settle(index)
    }

    /// The own disk has read a record to be sent.
    private mutating func onExchangeRead(_ tag: UInt64, _ name: ObjectName, _ outcome: StorageOutcome) {
        guard let index = self.healing.exchanges.index(of: tag) else { return }
        self.healing.exchanges[index].pending -= 1
        if self.healing.exchanges[index].purpose.isHandover { self.visit(.handoverRecordsRead) }
        switch outcome {
        case .record(let record, _): self.healing.exchanges[index].batch.append(NamedRecord(name: name, record: record))
        case .refused:
            self.noteUnreadableRecord(index)
            self.beginHeal(name)
        default: break
        }
        self.settle(index)
    }

    private mutating func sendBatch(_ index: Int) {
        var count = 0
        var bytes = 0
        for entry in self.healing.exchanges[index].batch {
            if count > 0, bytes + entry.bytes > self.options.exchange.batchBytesMax { break }
            bytes += entry.bytes
            count += 1
        }
        let part = Array(self.healing.exchanges[index].batch.prefix(count))
        if self.healing.exchanges[index].purpose.isHandover { self.visit(.handoverRecordsSent) }
        self.healing.exchanges[index].batch.removeFirst(count)
        self.ask(index, .merge(part))
    }

    // MARK: - The end

    private mutating func onExchangeDone(_ index: Int, _ summary: ExchangeSummary) {
        let operation = self.healing.exchanges.remove(index)
        self.counters.exchangesDone += 1
        if summary.inSync { self.counters.exchangesInSync += 1 }
        self.counters.keysRepaired += operation.keysRepaired
        for leaf in summary.leavesSuspect where operation.purpose.region == nil {
            self.trees.suspect(LeafID(partition: operation.partition, leaf: leaf))
            self.send(
                operation.peer,
                .exchange(
                    tag: 0, step: 0, partition: UInt32(operation.partition), .suspect(leaf: UInt16(leaf))))
        }
        self.onExchangeOver(operation, inSync: summary.inSync, failure: nil)
    }

    private mutating func onExchangeFailed(_ index: Int, _ failure: ExchangeFailure) {
        let operation = self.healing.exchanges.remove(index)
        self.counters.exchangesFailed += 1
        self.counters.keysRepaired += operation.keysRepaired
        self.onExchangeOver(operation, inSync: false, failure: failure)
    }

    /// Ends exchanges whose answer does not come, and lets those go on that waited for better times.
    mutating func expireExchanges() {
        let now = self.now
        guard self.healing.exchanges.count > 0 else { return }
        self.found.removeAll(keepingCapacity: true)
        let mayGoOn = !self.mustYield
        self.healing.exchanges.indices(into: &self.found) { now.instant >= $0.deadline || (mayGoOn && $0.held != nil) }
        let concerned = self.found
        for index in concerned {
            if let held = self.healing.exchanges[index].held {
                if !self.mustWait(index, held) { self.fetchPage(index, held) }
            } else {
                let next = self.healing.exchanges[index].machine.onFailure(.noAnswer)
                self.follow(index, next)
            }
        }
    }

    /// `node` can no longer be reached.
    mutating func failExchanges(with node: NodeID) {
        self.found.removeAll(keepingCapacity: true)
        self.healing.exchanges.indices(into: &self.found) { $0.peer == node }
        let concerned = self.found
        for index in concerned {
            let next = self.healing.exchanges[index].machine.onFailure(.noAnswer)
            self.follow(index, next)
        }
        self.found.removeAll(keepingCapacity: true)
        self.healing.served.indices(into: &self.found) { $0.asker.isNode(node) }
        for index in self.found { _ = self.healing.served.remove(index) }
    }

    /// Whether exchanges must make room: clients wait too long, or the bytes of this second are used up. Where clients always wait
    /// long, as with slow disks, a tenth of each second is left to exchanges, so that nothing waits for ever.
    var mustYield: Bool {
        if self.healing.budget < 0 { return true }
        let second = TimeSpan.seconds(1).nanoseconds
        return self.healing.foreground.nanoseconds > self.options.exchange.yieldAbove.nanoseconds
            && self.clocks.lastTick.nanoseconds % second >= second / 10
    }

    /// A client's operation took `span`.
    mutating func noteForeground(_ span: TimeSpan) {
        let mean = self.healing.foreground.nanoseconds
        self.healing.foreground = TimeSpan(nanoseconds: mean + (span.nanoseconds - mean) / 16)
        self.healing.throttle.writes.record(span)
    }

    /// Lets the measure of the clients' wait fade, and bytes be sent again.
    mutating func raiseExchangeBudget(_ span: TimeSpan) {
        self.healing.foreground = TimeSpan(
            nanoseconds: self.healing.foreground.nanoseconds - self.healing.foreground.nanoseconds / 64)
        self.earnExchangeBytes(span)
        self.continueThrottle()
    }
}
