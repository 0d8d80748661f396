import GyreBase
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Anti-entropy: compares a partition with another owner, and makes both replicas equal (Dynamo §4.7).
///
/// This type leads exchanges, serves those of other nodes, and paces both so that clients come first. `Repairs`
/// decides when an exchange begins.
final class Exchanges<Host: ExchangeHost & ~Copyable> {
    private var led: SlotTable<ExchangeOperation>
    private var served: SlotTable<ServedExchange>
    /// The number of merges in flight for other nodes' exchanges.
    private var mergesServed = 0
    /// The bytes that exchanges may send and receive now. It is negative after they have exceeded their share.
    private var budget: Int64
    /// The moving average of the latency of clients' writes.
    private var foreground = TimeSpan.zero
    private var throttle = TransferThrottle()
    /// The requests of other nodes that wait for the throttle, oldest first; at most `ExchangeOptions.servedMax`.
    private var delayedPages: [DelayedPage] = []

    init(incarnation: UInt64, options: ExchangeOptions) {
        self.led = SlotTable(kind: .exchange, incarnation: incarnation)
        self.served = SlotTable(kind: .served, incarnation: incarnation)
        self.budget = options.bytesPerSecond / 10
    }

    // MARK: - Queries

    /// The number of exchanges that this node leads.
    var count: Int { self.led.count }
    var servedTags: [UInt64] { self.served.tags }

    /// The tags of the exchanges that this node leads within its region.
    var localTags: [UInt64] {
        var found: [Int] = []
        self.led.indices(into: &found) { $0.purpose.region == nil }
        return found.map { self.led.tag($0) }
    }

    func isInFlight(_ tag: UInt64) -> Bool { self.led.index(of: tag) != nil || self.served.index(of: tag) != nil }

    /// Whether the exchange with this tag fetches the records of a gap.
    func fillsGap(_ tag: UInt64) -> Bool { self.led.index(of: tag).map { self.led[$0].purpose == .gap } ?? false }

    /// Calls `body` with each exchange that this node leads. It must not begin or end an exchange.
    func visit(_ body: (borrowing ExchangeOperation) -> Void) { self.led.visit(body) }

    /// Checks the running totals. `mergesInFlight` is the node's count of the storage requests for served merges.
    func checkInvariants(mergesInFlight: Int) throws(InvariantViolation) {
        try requireTotal("merges for other exchanges", self.mergesServed, recounted: mergesInFlight)
        guard self.count + self.served.count > 0 else { return }
        try require(!self.led.contains { $0.pending < 0 }, "an exchange has more replies than storage requests")
        try require(!self.served.contains { $0.pending <= 0 }, "a served exchange waits for no storage request")
    }

    // MARK: - The latency of clients

    func noteClientWrite(latency: TimeSpan) {
        let mean = self.foreground.nanoseconds
        self.foreground = TimeSpan(nanoseconds: mean + (latency.nanoseconds - mean) / 16)
        self.throttle.writes.record(latency)
    }

    func noteClientRead(latency: TimeSpan) { self.throttle.reads.record(latency) }

    /// Resets the byte budget after the configured pace has changed.
    func resetBudget() { self.budget = 0 }

    // MARK: - Leading an exchange

    /// Begins an exchange that fetches the records of some leaves. Returns false if the local tree is not built yet.
    func beginFetch(_ leaves: LeafSet, of partition: Int, from peer: NodeID, _ host: inout Host) -> Bool {
        guard host.forest.isReady(partition) else { return false }
        let machine = ExchangeMachine(shape: host.forest.shape, partition: partition)
        let index = self.led.place(
            ExchangeOperation(
                peer: peer, partition: partition, purpose: .gap, machine: machine, began: host.now.instant,
                deadline: host.now.instant.advanced(by: host.options.exchange.timeout)))
        self.led[index].isFetchOnly = true
        let step = self.led[index].machine.start(leaves: leaves)
        self.follow(index, step, &host)
        return true
    }

    /// Begins an exchange. Returns false if the local tree of the partition is not built yet, or if it has a gap.
    func begin(_ partition: Int, with peer: NodeID, for purpose: ExchangePurpose, _ host: inout Host) -> Bool {
        guard let root = host.forest.root(of: partition), !host.hasGap(in: partition) else { return false }
        // Only an exchange that needs all of the peer's records may copy the partition instead of comparing it.
        var copyLeavesMax: Int?
        if !purpose.isHandover, !purpose.closesFloor, purpose.region == nil, !(purpose.repair?.isDry ?? false),
            purpose.repair?.bucket == nil
        {
            copyLeavesMax = host.isFirstFetch(partition, for: purpose) ? ExchangeOptions.firstFetchLeavesMax : 0
        }
        var machine = ExchangeMachine(
            shape: host.forest.shape, partition: partition, copyLeavesMax: copyLeavesMax)
        if purpose.region != nil { machine.gapMax = 8 }
        let index = self.led.place(
            ExchangeOperation(
                peer: peer, partition: partition, purpose: purpose, machine: machine, began: host.now.instant,
                deadline: host.now.instant.advanced(by: host.options.exchange.timeout)))
        self.led[index].isFetchOnly = purpose.closesFloor
        if purpose.isRingChange { self.led[index].isFetchOnly = !host.baseOwners(of: partition).contains(peer) }
        let step = self.led[index].machine.start(root: root)
        self.follow(index, step, &host)
        return true
    }

    private func follow(_ index: Int, _ step: ExchangeMachine.Step, _ host: inout Host) {
        switch step {
        case .wait: break
        case .askRoot(let root):
            self.ask(index, self.led[index].purpose.closesFloor ? .gatedRoot(root) : .root(root), &host)
        case .askLeaves(let mask):
            self.led[index].leavesAsked = mask
            self.ask(index, .leaves(mask: mask), &host)
        case .list, .copy:
            if self.mustWait(index, step, host) {
                self.led[index].delayedStep = step
                self.led[index].deadline = .distantFuture
            } else {
                self.fetchPage(index, step, &host)
            }
        case .merge: break
        case .settle(let pull, let push, let reconcile):
            let purpose = self.led[index].purpose
            func wanted(_ names: [ObjectName]) -> [ObjectName] {
                if purpose.closesFloor { return names.filter { host.usesBallots(in: $0.bucket) } }
                return purpose.repair?.bucket.map { bucket in names.filter { $0.bucket == bucket } } ?? names
            }
            let (pull, push, reconcile) = (wanted(pull), wanted(push), wanted(reconcile))
            self.led[index].keysDiffering += UInt64(pull.count + push.count + reconcile.count)
            if let region = purpose.region {
                host.sendDiffering(push + reconcile, to: region)
            } else if purpose.isHandover {
                self.led[index].push = push + reconcile
                self.led[index].lacking = Set(push)
            } else if !(purpose.repair?.isDry ?? false) {
                self.led[index].pull = pull + reconcile
                self.led[index].push = push
                self.led[index].reconcile = Set(reconcile)
            }
            self.settle(index, &host)
        case .done(let summary): self.onExchangeDone(index, summary, &host)
        case .failed(let failure): self.onExchangeFailed(index, failure, &host)
        }
    }

    private func ask(_ index: Int, _ question: ExchangeQuestion, _ host: inout Host) {
        self.led[index].step &+= 1
        self.led[index].isAsking = true
        var timeout = host.options.exchange.timeout
        switch question {
        case .root, .gatedRoot: timeout = host.options.exchange.rootTimeout
        case .records, .objects: timeout = timeout + host.options.exchange.recordsAllowance
        case .merge: timeout = timeout + .transfer(ofBytes: question.bytes)
        case .leaves, .keys, .suspect: break
        }
        // A link between regions loses no messages, but may be slow.
        if self.led[index].purpose.region != nil { timeout = .seconds(120) }
        self.led[index].deadline = host.now.instant.advanced(by: timeout)
        self.charge(index, question.bytes, &host)
        host.say(
            self.led[index].peer,
            .exchange(
                tag: self.led.tag(index), step: self.led[index].step,
                partition: UInt32(self.led[index].partition), question))
    }

    /// Whether the next page must wait, either to favor clients or because its transfer is being paced.
    private func mustWait(_ index: Int, _ step: ExchangeMachine.Step, _ host: borrowing Host) -> Bool {
        if self.mustYield(host) { return true }
        if let region = self.led[index].purpose.region {
            return !host.takesListing(for: region)
        }
        guard case .copy = step else { return false }
        if self.throttle.delays(.fetching, at: host.now.instant) { return true }
        return self.led[index].purpose.isRingChange && host.mustDelayTransfer
    }

    private func charge(_ index: Int, _ bytes: Int, _ host: inout Host) {
        self.led[index].bytes += UInt64(bytes)
        self.budget -= Int64(bytes)
        host.counters.exchangeBytes += UInt64(bytes)
    }

    private func fetchPage(_ index: Int, _ step: ExchangeMachine.Step, _ host: inout Host) {
        self.led[index].delayedStep = nil
        self.led[index].hasBegunListing = true
        self.led[index].deadline = host.now.instant.advanced(by: host.options.exchange.timeout)
        if case .copy(let listing) = step {
            if self.led[index].purpose.isRingChange {
                let keys = host.options.paced(keys: self.led[index].machine.pageMax)
                host.chargeTransfer(keys: keys)
            }
            let question = ExchangeQuestion.objects(
                first: listing.tokens.lowerBound, last: listing.tokens.upperBound, after: listing.after)
            return self.ask(index, question, &host)
        }
        guard case .list(let own, let peer) = step else { return }
        if let own {
            let tag = host.diskTag(.exchange(.list(self.led.tag(index))))
            var range = ObjectRange(first: own.tokens.lowerBound, last: own.tokens.upperBound)
            range.after = own.after
            range.countMax = self.led[index].machine.pageMax
            range.readBytesMax = ExchangeOptions.listedBytesMax
            host.store(.list(tag, range))
        }
        if let peer {
            let question = ExchangeQuestion.keys(
                first: peer.tokens.lowerBound, last: peer.tokens.upperBound, after: peer.after)
            self.ask(index, question, &host)
        }
    }

    /// Handles the peer's answer to question number `step` of an exchange.
    func onAnswer(from node: NodeID, _ tag: UInt64, _ step: UInt32, _ answer: ExchangeAnswer, _ host: inout Host) {
        guard let index = self.led.index(of: tag), self.led[index].peer == node,
            self.led[index].isAsking, self.led[index].step == step
        else { return }
        self.led[index].isAsking = false
        self.charge(index, answer.bytes, &host)
        let partition = self.led[index].partition
        switch answer {
        case .notReady where self.led[index].hasBegunListing: self.failListing(index, &host)
        case .overloaded where !self.led[index].hasBegunListing: self.failListing(index, &host)
        case .same, .inners, .notReady, .leaves:
            guard let tree = host.forest.tree(of: partition) else {
                let step = self.led[index].machine.onFailure(.notReady)
                return self.follow(index, step, &host)
            }
            let next: ExchangeMachine.Step =
                switch answer {
                case .same: self.led[index].machine.onRoot(.same, own: tree)
                // The peer's replica of the partition is empty, so there is nothing to fetch.
                case .inners(ExchangeAnswer.emptyInners) where self.led[index].isFetchOnly:
                    self.led[index].machine.onRoot(.same, own: tree)
                case .inners(let words): self.led[index].machine.onRoot(.inners(words), own: tree)
                case .leaves(let words):
                    self.led[index].machine.onLeaves(
                        Self.groups(words, self.led[index].leavesAsked), own: tree)
                default: self.led[index].machine.onRoot(.notReady, own: tree)
                }
            self.follow(index, next, &host)
        case .keys(let entries, let isComplete):
            let page = KeyPage(
                entries: entries.map { KeyEntry(name: $0.name, digest: $0.digest) }, complete: isComplete)
            let next = self.led[index].machine.onPeerKeys(page)
            self.follow(index, next, &host)
        case .objects(let records, let isComplete):
            self.onCopied(index, records, isComplete, &host)
        case .records(let records): self.onRecords(index, records, &host)
        case .merged(let count), .mergedInPart(let count):
            self.led[index].keysRepaired += UInt64(count)
            if self.led[index].purpose.isHandover { host.visit(.handoverRecordsMerged) }
            if case .mergedInPart = answer, self.led[index].purpose.isHandover {
                // Fail, so that the handover is retried and the records that the new owner refused stay here.
                let next = self.led[index].machine.onFailure(.noAnswer)
                return self.follow(index, next, &host)
            }
            if case .mergedInPart = answer, self.led[index].purpose.needsFullDelivery {
                self.led[index].hasLeftOut = true
            }
            self.settle(index, &host)
        case .overloaded:
            let next = self.led[index].machine.onFailure(.noAnswer)
            self.follow(index, next, &host)
        }
    }

    /// Splits the leaf hashes of an answer into groups of 32, one for each requested inner node.
    private static func groups(_ words: [UInt64], _ mask: UInt32) -> [LeafGroup] {
        let inners = (0..<MerkleShape.fanOut).filter { mask & (1 << UInt32($0)) != 0 }
        guard words.count == inners.count * MerkleShape.fanOut else { return [] }
        return inners.enumerated().map { position, inner in
            let start = position * MerkleShape.fanOut
            return LeafGroup(inner: inner, leaves: Array(words[start..<start + MerkleShape.fanOut]))
        }
    }

    /// Handles the local disk's reply for an exchange that this node leads.
    func onDiskReply(_ work: ExchangeWork, _ outcome: StorageOutcome, _ host: inout Host) {
        switch work {
        case .list(let tag): self.onExchangeList(tag, outcome, &host)
        case .read(let tag, let name): self.onExchangeRead(tag, name, outcome, &host)
        case .merge(let tag, let name, let sent): self.onExchangeMerge(tag, name, sent: sent, outcome, &host)
        }
    }

    private func onExchangeList(_ tag: UInt64, _ outcome: StorageOutcome, _ host: inout Host) {
        guard let index = self.led.index(of: tag) else { return }
        guard case .listed(let page) = outcome else { return self.failListing(index, &host) }
        let entries = self.digests(of: page, &host).map { KeyEntry(name: $0.name, digest: $0.digest) }
        let next = self.led[index].machine.onLocalKeys(KeyPage(entries: entries, complete: page.isComplete))
        self.follow(index, next, &host)
    }

    /// Ends an exchange in which one side cannot list its objects.
    private func failListing(_ index: Int, _ host: inout Host) {
        self.led[index].wasListingRefused = true
        let next = self.led[index].machine.onFailure()
        self.follow(index, next, &host)
    }

    /// Returns the digests of a page, and starts healing its corrupt records. These are listed too, because a record that
    /// was left out would look absent.
    private func digests(of page: ObjectPage, _ host: inout Host) -> [NamedDigest] {
        page.entries.map { entry in
            if entry.digest == nil { host.beginHeal(entry.name) }
            return NamedDigest(name: entry.name, digest: entry.digest?.rawValue ?? CorruptLeaves.placeholder)
        }
    }

    // MARK: - Settling differences

    /// Continues to settle the differences of a page. All fetches come before the sends.
    private func settle(_ index: Int, _ host: inout Host) {
        guard !self.led[index].isAsking, self.led[index].pending == 0 else { return }
        let batchMax = host.options.exchange.batchMax
        if !self.led[index].batch.isEmpty {
            let batch = self.led[index].batch
            self.led[index].read = (batch.count, batch.reduce(0) { $0 + $1.bytes })
            return self.sendBatch(index, &host)
        }
        if !self.led[index].pull.isEmpty {
            let names = Array(self.led[index].pull.prefix(batchMax))
            self.led[index].pull.removeFirst(names.count)
            self.led[index].asked = names
            return self.ask(index, .records(names), &host)
        }
        if self.led[index].isFetchOnly { self.led[index].push = [] }
        if !self.led[index].push.isEmpty {
            let read = self.led[index].read
            let fitting = ExchangeOptions.fitting(
                host.options.exchange.batchBytesMax, count: read.count, bytes: read.bytes)
            let names = Array(self.led[index].push.prefix(min(batchMax, fitting)))
            self.led[index].push.removeFirst(names.count)
            self.led[index].pending = names.count
            for name in names {
                let tag = host.diskTag(.exchange(.read(self.led.tag(index), name)))
                host.store(.read(tag, name, .record))
            }
            return
        }
        let next: ExchangeMachine.Step
        if let changed = self.led[index].copied {
            self.led[index].copied = nil
            next = self.led[index].machine.onMerged(changed: changed)
        } else {
            next = self.led[index].machine.onSettled()
        }
        self.follow(index, next, &host)
    }

    /// Handles a page of records from the peer, for a partition that is being copied because it is almost empty here.
    private func onCopied(_ index: Int, _ records: [NamedRecord], _ isComplete: Bool, _ host: inout Host) {
        let entries = records.map {
            KeyEntry(name: $0.name, digest: RecordDigest(of: $0.record, name: $0.name).rawValue)
        }
        let next = self.led[index].machine.onCopy(KeyPage(entries: entries, complete: isComplete))
        guard case .merge = next else { return self.follow(index, next, &host) }
        if self.led[index].purpose.isRingChange {
            let keys = host.options.paced(keys: records.count - self.led[index].machine.pageMax)
            host.chargeTransfer(keys: keys)
            host.visit(.recordsFetched)
        }
        self.notePage(records, .fetching, &host)
        self.led[index].copied = 0
        self.merge(index, records, &host)
    }

    private func onRecords(_ index: Int, _ records: [NamedRecord], _ host: inout Host) {
        let asked = self.led[index].asked
        self.led[index].asked = []
        guard !records.isEmpty, records.count <= asked.count, zip(records, asked).allSatisfy({ $0.name == $1 }) else {
            host.counters.malformedMessages += 1
            let next = self.led[index].machine.onFailure(.outOfPlace)
            return self.follow(index, next, &host)
        }
        if self.led[index].purpose.isRingChange { host.visit(.recordsFetched) }
        // Requeue the records that did not fit into the answer.
        self.led[index].pull.insert(contentsOf: asked[records.count...], at: 0)
        self.merge(index, records, &host)
    }

    private func merge(_ index: Int, _ records: [NamedRecord], _ host: inout Host) {
        let readable = records.filter { $0.record.readableBytes > 0 }
        let purpose = self.led[index].purpose
        for name in records.filter({ $0.record.readableBytes == 0 }).map(\.name) {
            if purpose == .gap {
                self.led[index].unreadableLeaves.append(host.forest.shape.leaf(of: name.token))
            } else if purpose != .rebuild || !self.led[index].reconcile.contains(name) {
                // A rebuild that has another copy must end, because the peer cannot heal its record before that.
                self.led[index].hasLeftOut = true
            }
        }
        let source = MergeSource.exchange(
            self.led.tag(index), isRingChange: purpose.isRingChange, fillsGap: purpose == .gap)
        guard host.mergeRecords(readable, from: source) == .accepted else {
            host.counters.diskFull += 1
            let next = self.led[index].machine.onFailure(.noAnswer)
            return self.follow(index, next, &host)
        }
        let transfer = TimeSpan.transfer(ofBytes: readable.reduce(0) { $0 + $1.bytes })
        self.led[index].deadline = host.now.instant.advanced(by: host.options.exchange.timeout + transfer)
        self.led[index].pending += readable.count
        self.settle(index, &host)
    }

    /// Handles the result of merging a fetched record into the local store.
    private func onExchangeMerge(
        _ tag: UInt64, _ name: ObjectName, sent: RecordDigest, _ outcome: StorageOutcome, _ host: inout Host
    ) {
        if case .merged(_, let clash, let change) = outcome {
            host.noteChange(change, of: name)
            if clash { host.event(.dotClash(name.token)) }
        } else if case .refused(let refusal) = outcome, refusal != .prepared {
            host.beginHeal(name)
        }
        guard let index = self.led.index(of: tag) else { return }
        self.led[index].pending -= 1
        if self.led[index].purpose.isRingChange { host.visit(.recordMerged) }
        if case .merged = outcome {} else { self.led[index].hasLeftOut = true }
        if case .merged(let digest, _, let change) = outcome {
            let copied = self.led[index].copied
            if change != nil {
                self.led[index].keysRepaired += 1
                if let copied {
                    self.led[index].keysDiffering += 1
                    self.led[index].copied = copied + 1
                }
            }
            if digest != sent, copied != nil || self.led[index].reconcile.contains(name) {
                self.led[index].push.append(name)
            }
        }
        self.settle(index, &host)
    }

    /// Handles the result of reading a local record that is to be sent.
    private func onExchangeRead(_ tag: UInt64, _ name: ObjectName, _ outcome: StorageOutcome, _ host: inout Host) {
        guard let index = self.led.index(of: tag) else { return }
        self.led[index].pending -= 1
        if self.led[index].purpose.isHandover { host.visit(.handoverRecordsRead) }
        switch outcome {
        case .record(let record, _): self.led[index].batch.append(NamedRecord(name: name, record: record))
        case .refused:
            // An owner that has the key has fetched it before this node's copy became unreadable.
            if !self.led[index].purpose.isHandover || self.led[index].lacking.contains(name) {
                self.led[index].hasLeftOut = true
            }
            host.beginHeal(name)
        default: break
        }
        self.settle(index, &host)
    }

    private func sendBatch(_ index: Int, _ host: inout Host) {
        var count = 0
        var bytes = 0
        for entry in self.led[index].batch {
            if count > 0, bytes + entry.bytes > host.options.exchange.batchBytesMax { break }
            bytes += entry.bytes
            count += 1
        }
        let part = Array(self.led[index].batch.prefix(count))
        if self.led[index].purpose.isHandover { host.visit(.handoverRecordsSent) }
        self.led[index].batch.removeFirst(count)
        self.ask(index, .merge(part), &host)
    }

    // MARK: - Ending an exchange

    private func onExchangeDone(_ index: Int, _ summary: ExchangeSummary, _ host: inout Host) {
        let operation = self.led.remove(index)
        host.counters.exchangesDone += 1
        if summary.inSync { host.counters.exchangesInSync += 1 }
        host.counters.keysRepaired += operation.keysRepaired
        for leaf in summary.leavesSuspect where operation.purpose.region == nil {
            host.suspect(LeafID(partition: operation.partition, leaf: leaf))
            host.send(
                operation.peer,
                .exchange(
                    tag: 0, step: 0, partition: UInt32(operation.partition), .suspect(leaf: UInt16(leaf))))
        }
        host.onExchangeOver(operation, inSync: summary.inSync, failure: nil)
    }

    private func onExchangeFailed(_ index: Int, _ failure: ExchangeFailure, _ host: inout Host) {
        let operation = self.led.remove(index)
        host.counters.exchangesFailed += 1
        host.counters.keysRepaired += operation.keysRepaired
        host.onExchangeOver(operation, inSync: false, failure: failure)
    }

    /// Fails the exchanges whose answer has timed out, and resumes delayed exchanges that may continue.
    func expire(_ host: inout Host) {
        let now = host.now
        guard self.led.count > 0 else { return }
        var found: [Int] = []
        let mayGoOn = !self.mustYield(host)
        self.led.indices(into: &found) { now.instant >= $0.deadline || (mayGoOn && $0.delayedStep != nil) }
        for index in found {
            if let delayedStep = self.led[index].delayedStep {
                if !self.mustWait(index, delayedStep, host) { self.fetchPage(index, delayedStep, &host) }
            } else {
                let next = self.led[index].machine.onFailure(.noAnswer)
                self.follow(index, next, &host)
            }
        }
    }

    /// Ends the exchanges that fetch partitions for a ring change.
    func abortFetches(_ host: inout Host) {
        var found: [Int] = []
        self.led.indices(into: &found) { $0.purpose.isRingChange }
        for index in found {
            let next = self.led[index].machine.onFailure(.noAnswer)
            self.follow(index, next, &host)
        }
    }

    /// Ends all exchanges with `node`, which has become unreachable.
    func fail(with node: NodeID, _ host: inout Host) {
        var found: [Int] = []
        self.led.indices(into: &found) { $0.peer == node }
        for index in found {
            let next = self.led[index].machine.onFailure(.noAnswer)
            self.follow(index, next, &host)
        }
        var asked: [Int] = []
        self.served.indices(into: &asked) { $0.asker.node == node }
        for index in asked { _ = self.served.remove(index) }
    }

    /// Whether exchanges must pause because client latency is high or the byte budget is used up.
    ///
    /// Latency may always be high, as with slow disks. Exchanges therefore ignore it for a tenth of each second, so
    /// that they do not starve.
    func mustYield(_ host: borrowing Host) -> Bool {
        if self.budget < 0 { return true }
        let second = TimeSpan.seconds(1).nanoseconds
        return self.foreground.nanoseconds > host.options.exchange.yieldAbove.nanoseconds
            && host.lastTick.nanoseconds % second >= second / 10
    }

    // MARK: - Serving the exchanges of other nodes

    /// Handles a question from an exchange that another owner leads.
    func onQuestion(
        from node: NodeID, _ tag: UInt64, _ step: UInt32, _ partition: Int, _ question: ExchangeQuestion,
        _ host: inout Host
    ) {
        if host.otherRing != nil, let step = question.ringStep { host.visit(step) }
        let asker = ExchangeAsker(node: node, tag: tag, step: step)
        // The peer does not know that this node was removed, and would rely on a replica that may be incomplete.
        if host.isRemoved(host.me) { return self.reply(to: asker, .notReady, &host) }
        if case .objects = question, self.throttle.delays(.serving, at: host.now.instant) {
            return self.delayPage(question, of: partition, asker, &host)
        }
        self.admit(question, of: partition, asker, &host)
    }

    /// Answers a question. The first question about a partition waits until the partition's open transactions end.
    func admit(_ question: ExchangeQuestion, of partition: Int, _ asker: ExchangeAsker, _ host: inout Host) {
        let shape = host.forest.shape
        switch question {
        case .root where partition < shape.partitionCount, .gatedRoot where partition < shape.partitionCount,
            .objects(_, _, nil) where partition < shape.partitionCount:
            host.answerAfterTransactions(
                .exchange(question, partition: partition, asker), about: shape.tokens(of: partition))
        default: self.respond(to: question, of: partition, asker, &host)
        }
    }

    func reply(to asker: ExchangeAsker, _ answer: ExchangeAnswer, _ host: inout Host) {
        host.say(asker.node, .exchanged(tag: asker.tag, step: asker.step, answer))
    }

    func respond(to question: ExchangeQuestion, of partition: Int, _ asker: ExchangeAsker, _ host: inout Host) {
        let forest = host.forest
        switch question {
        case .root(let root), .gatedRoot(let root):
            // The asker would conclude from a successful comparison that it has every record that this node had.
            switch host.hasGap(in: partition) ? .notReady : forest.answer(root: root, of: partition) {
            case .same: self.reply(to: asker, .same, &host)
            case .inners(let words): self.reply(to: asker, .inners(words), &host)
            case .notReady:
                // Do not answer `notReady`, or the peer would keep waiting for a tree that cannot be built.
                if host.isTreeDamaged(partition) {
                    return self.reply(to: asker, .overloaded, &host)
                }
                self.reply(to: asker, .notReady, &host)
            }
        case .leaves(let mask):
            guard let groups = forest.leaves(of: partition, mask: mask) else {
                return self.reply(to: asker, .notReady, &host)
            }
            self.reply(to: asker, .leaves(groups.flatMap(\.leaves)), &host)
        case .suspect(let leaf):
            guard partition < forest.shape.partitionCount, leaf < MerkleShape.leavesPerPartition else { return }
            host.suspect(LeafID(partition: partition, leaf: Int(leaf)))
        case .keys, .records, .merge, .objects:
            guard host.inFlight < host.options.inFlightMax, self.served.count < host.options.exchange.servedMax,
                self.mergesServed < host.options.exchange.servedWorkMax
            else {
                host.counters.overloaded += 1
                return self.reply(to: asker, .overloaded, &host)
            }
            self.serve(question, asker, &host)
        }
    }

    private func serve(_ question: ExchangeQuestion, _ asker: ExchangeAsker, _ host: inout Host) {
        switch question {
        case .keys(let first, let last, let after), .objects(let first, let last, let after):
            guard first <= last else {
                host.counters.malformedMessages += 1
                return self.reply(to: asker, .notReady, &host)
            }
            var range = ObjectRange(first: first, last: last)
            range.after = after
            range.countMax = ExchangeMachine.pageMaxDefault
            range.readBytesMax = ExchangeOptions.listedBytesMax
            if case .objects = question {
                range.shape = .records
                range.bytesMax = host.options.exchange.batchBytesMax
            }
            let work = host.diskTag(.served(.list(asker, isWhole: range.shape == .records)))
            host.store(.list(work, range))
        case .records(let names):
            guard !names.isEmpty else { return self.reply(to: asker, .records([]), &host) }
            let index = self.served.place(
                ServedExchange(
                    asker: asker, pending: 0, rest: names[...], records: [], isMerge: false))
            self.readOn(index, &host)
        case .merge(let records):
            guard !records.isEmpty else { return }
            let index = self.served.place(
                ServedExchange(asker: asker, pending: records.count, rest: [], records: [], isMerge: true))
            guard host.mergeRecords(records, from: .servedExchange(self.served.tag(index))) == .accepted else {
                _ = self.served.remove(index)
                host.counters.diskFull += 1
                return self.reply(to: asker, .overloaded, &host)
            }
            self.mergesServed += records.count
        case .root, .gatedRoot, .leaves, .suspect: break
        }
    }

    /// Handles the local disk's reply for an exchange that this node serves.
    func onServedDiskReply(_ work: ServedWork, _ outcome: StorageOutcome, _ host: inout Host) {
        switch work {
        case .list(let asker, let isWhole): self.onServedList(asker, isWhole: isWhole, outcome, &host)
        case .read(let served, let place): self.onServedRead(served, place: place, outcome, &host)
        case .merge(let served, let name): self.onServedMerge(served, name, outcome, &host)
        }
    }

    private func onServedList(_ asker: ExchangeAsker, isWhole: Bool, _ outcome: StorageOutcome, _ host: inout Host) {
        guard case .listed(let page) = outcome else {
            return self.reply(to: asker, .notReady, &host)
        }
        let entries = self.digests(of: page, &host)
        let answer: ExchangeAnswer
        if isWhole {
            // A corrupt record is sent without its bytes.
            let records = page.entries.map { NamedRecord(name: $0.name, record: $0.record) }
            self.notePage(records, .serving, &host)
            answer = .objects(records, isComplete: page.isComplete)
        } else {
            answer = .keys(entries, isComplete: page.isComplete)
        }
        self.reply(to: asker, answer, &host)
    }

    /// Reads as many of the requested records as are estimated to fit into the answer. The first batch has only a few
    /// records, because there is no estimate of their size yet.
    private func readOn(_ index: Int, _ host: inout Host) {
        let tag = self.served.tag(index)
        let known = self.served[index].records.count
        let room = host.options.exchange.batchBytesMax - self.served[index].bytes
        let fitting = ExchangeOptions.fitting(room, count: known, bytes: self.served[index].bytes)
        let names = self.served[index].rest.prefix(fitting)
        self.served[index].rest = self.served[index].rest.dropFirst(names.count)
        self.served[index].pending = names.count
        for (offset, name) in names.enumerated() {
            self.served[index].records.append(NamedRecord(name: name, record: ByteBuffer()))
            let work = host.diskTag(.served(.read(tag, place: known + offset)))
            host.store(.read(work, name, .record))
        }
    }

    /// The disk has read one of the records that another node asked for.
    private func onServedRead(_ served: UInt64, place: Int, _ outcome: StorageOutcome, _ host: inout Host) {
        guard let index = self.served.index(of: served) else { return }
        let name = self.served[index].records[place].name
        switch outcome {
        case .record(let record, _):
            self.served[index].records[place] = NamedRecord(name: name, record: record)
            self.served[index].bytes += self.served[index].records[place].bytes
        case .refused: host.beginHeal(name)
        default: break
        }
        self.endServed(index, &host)
    }

    /// The disk has merged one of the records that another node sent.
    private func onServedMerge(_ served: UInt64, _ name: ObjectName, _ outcome: StorageOutcome, _ host: inout Host) {
        var hasChanged = false
        var hasFailed = false
        switch outcome {
        case .merged(_, let clash, let change):
            hasChanged = change != nil
            host.noteChange(change, of: name)
            if clash { host.event(.dotClash(name.token)) }
        case .refused(.prepared): hasFailed = true
        case .refused(.corrupt):
            hasFailed = true
            host.beginHeal(name)
        default:
            hasFailed = true
            host.counters.malformedMessages += 1
        }
        self.mergesServed -= 1
        guard let index = self.served.index(of: served) else { return }
        if hasFailed { self.served[index].hasLeftOut = true }
        if hasChanged { self.served[index].merged += 1 }
        self.endServed(index, &host)
    }

    /// Accounts for a finished storage request, and answers the peer after the last one.
    private func endServed(_ index: Int, _ host: inout Host) {
        self.served[index].pending -= 1
        guard self.served[index].pending == 0 else { return }
        if !self.served[index].rest.isEmpty,
            self.served[index].bytes < host.options.exchange.batchBytesMax
        {
            return self.readOn(index, &host)
        }
        let served = self.served.remove(index)
        let answer: ExchangeAnswer
        if served.isMerge {
            answer = served.hasLeftOut ? .mergedInPart(count: served.merged) : .merged(count: served.merged)
        } else {
            var bytes = 0
            let fitting = served.records.prefix { entry in
                defer { bytes += entry.bytes }
                return bytes < host.options.exchange.batchBytesMax
            }
            answer = .records(Array(fitting))
        }
        self.reply(to: served.asker, answer, &host)
    }

    // MARK: - Pacing

    /// Lets the measured latency of clients decay, and adds the bytes of the `span` that has passed to the budget.
    func onTick(after span: TimeSpan, _ host: inout Host) {
        self.foreground = TimeSpan(nanoseconds: self.foreground.nanoseconds - self.foreground.nanoseconds / 64)
        self.earnExchangeBytes(span, &host)
        self.continueThrottle(&host)
    }

    /// Refills the byte budget for the elapsed time `span`.
    ///
    /// Exchanges of small records never exhaust the budget, so a smaller budget alone would not slow them. If the pace
    /// is below 100%, a tick in which an exchange was active is therefore charged all the bytes that it would earn at
    /// 100%. Exchanges then run for about `pace` percent of the time.
    private func earnExchangeBytes(_ span: TimeSpan, _ host: inout Host) {
        let usual = host.options.exchange.bytesPerSecond / 1_000 * min(max(0, span.wholeMilliseconds), 86_400_000)
        let pace = Int64(host.options.pace)
        let perSecond = host.options.exchange.bytesPerSecond * pace / 100
        if pace < 100 {
            var isAtWork = false
            self.led.visit { if $0.delayedStep == nil { isAtWork = true } }
            let least = min(self.budget, -perSecond * ExchangeOptions.restSecondsMax)
            if isAtWork { self.budget = max(least, self.budget - usual) }
        }
        self.budget = min(perSecond / 10, self.budget + usual * pace / 100)
    }

    /// Charges a page to the throttle, as a fraction of a full page. The fraction is computed by key count and by
    /// bytes, and the larger result is used.
    private func notePage(_ records: [NamedRecord], _ direction: TransferThrottle.Direction, _ host: inout Host) {
        let bytes = records.reduce(0) { $0 + $1.bytes }
        let permille = max(
            records.count * 1_000 / ExchangeMachine.pageMaxDefault, bytes * 1_000 / host.options.exchange.batchBytesMax)
        self.throttle.charge(direction, permille: permille * 100 / host.options.pace, at: host.now.instant)
    }

    /// Queues a request for a page, or rejects it if the queue is full.
    private func delayPage(_ question: ExchangeQuestion, of partition: Int, _ asker: ExchangeAsker, _ host: inout Host)
    {
        guard self.delayedPages.count < host.options.exchange.servedMax else {
            host.counters.overloaded += 1
            return self.reply(to: asker, .overloaded, &host)
        }
        let deadline = host.now.instant.advanced(by: TransferThrottle.delayMax)
        self.delayedPages.append(
            DelayedPage(question: question, partition: partition, asker: asker, deadline: deadline))
    }

    /// Adjusts the throttle, and serves the requests that are due.
    private func continueThrottle(_ host: inout Host) {
        let now = host.now.instant
        self.throttle.review(at: now)
        // The cost of a page is known only after it has been read, so one page is released per tick.
        var hasTurn = !self.throttle.delays(.serving, at: now)
        while let page = self.delayedPages.first, hasTurn || now >= page.deadline {
            hasTurn = false
            self.delayedPages.removeFirst()
            self.admit(page.question, of: page.partition, page.asker, &host)
        }
    }
}

extension ExchangeQuestion {
    /// The `RingStep` that this question represents during a ring change, if any.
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

extension ExchangeAnswer {
    /// The hashes of the inner Merkle nodes of an empty partition.
    fileprivate static let emptyInners = [UInt64](repeating: 0, count: MerkleShape.fanOut)
}
