import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// A plain write of a key that a transaction has locked.
struct WaitingWrite {
    let write: WriteRequest
    let target: ReplyTarget
    let deadline: Instant
}

/// A query over many keys that waits for the transactions that were open when it arrived.
struct Gate {
    enum Question {
        case list(ListQuestion, NodeID, tag: UInt64)
        case exchange(ExchangeQuestion, partition: Int, ExchangeAsker)
        case count(ByteBuffer, ReplyTarget)
        case index(IndexScan)
        /// A node that has lost records asks whether this node can vouch for its own.
        case gaps(NodeID, tag: UInt64, partition: Int)
    }

    let question: Question
    let parts: [Participation]
    /// The other operations to wait for, if the query comes from a node that is fetching the partition as a new
    /// replica.
    var filling: FillingGate?
    let deadline: Instant
}

/// The requests that wait for transactions at an owner: plain reads and writes, listings and comparisons.
extension Node {
    // MARK: - Writes

    /// Delays or forwards a write whose key a transaction has locked. Returns false if this node may coordinate it now.
    mutating func waitsForTransaction(_ write: WriteRequest, _ admission: Admission) -> Bool {
        guard let part = self.locks.grants.holder(of: write.name),
            !self.transactions.isResuming || part.phase != .locking
        else { return false }
        guard part.isBypassed else {
            part.writes.append(WaitingWrite(write: write, target: admission.target, deadline: admission.deadline))
            self.transactions.writesWaiting += 1
            return true
        }
        // The write bypasses the transaction. Another owner must coordinate it if this node's next dot would cover the
        // dot of the prepared record, or if that record is a tail, which needs the local record to stay unchanged.
        guard let record = self.transactions.prepared[write.name]?.record,
            let siblings = try? Siblings(encoded: record),
            siblings.hasTail || siblings.versions.first?.dot.node == self.dots.author
        else { return false }
        self.forward(
            .write(write), admission.target, replicas: admission.replicas, needed: UInt8(admission.needed.most),
            deadline: admission.deadline)
        return true
    }

    /// Resumes the writes that no longer need to wait, before the next queued transaction reads their keys.
    mutating func resumeWrites(of part: Participation) {
        let writes = part.writes
        part.writes = []
        for one in writes {
            let left = one.deadline.since(self.now.instant)
            if left > .zero, !part.isBypassed, self.locks.grants.holder(of: one.write.name) === part {
                part.writes.append(one)
                continue
            }
            self.transactions.writesWaiting -= 1
            guard left > .zero else {
                self.counters.timeouts += 1
                self.answer(one.target, .failed(.unavailable(needed: UInt8(self.quorum.writes), got: 0)))
                continue
            }
            self.transactions.isResuming = true
            self.onRequest(.write(one.write), one.target, timeout: left)
            self.transactions.isResuming = false
        }
    }

    // MARK: - The disk

    /// Delays a read of a prepared key, or a change to the record that a prepared tail extends. Returns false for any
    /// other request.
    mutating func waitsForTransaction(_ request: StorageRequest) -> Bool {
        switch request {
        case .read(_, let name, _):
            guard let part = self.transactions.prepared[name]?.part, !part.isBypassed || self.isStrictRead(request)
            else { return false }
            part.diskRequests.append(request)
        case .merge(_, let name, _, _, _, _), .collect(_, let name, _, _, _):
            guard let (part, record) = self.transactions.prepared[name], Siblings.isTail(record) else { return false }
            part.diskRequests.append(request)
        default: return false
        }
        return true
    }

    /// Whether a client's reply depends on this read of a strict key. Such a read never bypasses a prepared
    /// transaction.
    private mutating func isStrictRead(_ request: StorageRequest) -> Bool {
        guard case .read(let tag, let name, _) = request else { return false }
        if let index = self.gets.index(of: tag.rawValue) { return self.gets[index].strictRequest != nil }
        guard let index = self.diskWork.index(of: tag.rawValue), case .fetch = self.diskWork[index] else {
            return false
        }
        return self.usesBallots(in: name.bucket)
    }

    mutating func resumeDiskRequests(of part: Participation) {
        let requests = part.diskRequests
        part.diskRequests = []
        for request in requests {
            if part.phase != .unlocked, self.isStrictRead(request) {
                self.ballots.deferred.append(.storage(request.tag.rawValue, .prepared))
            } else if request.isRead || part.phase == .unlocked {
                self.store(request)
            } else {
                self.onDiskWork(request.tag.rawValue, .refused(.prepared))
            }
        }
    }

    /// Ends the waits that are past their deadline, and all waits for a transaction whose deciders are unavailable.
    mutating func expireWaiting(for part: Participation) {
        if part.phase == .prepared, part.isOverdue(at: self.now.instant),
            let voters = part.parties.map({ self.voters(of: $0) })
        {
            let isBypassed = voters.nodes.count(where: { self.answers($0) }) < voters.needed
            if isBypassed, !part.isBypassed, part.names.contains(where: { !self.usesBallots(in: $0.bucket) }) {
                self.counters.transactionsBypassed += 1
            }
            part.isBypassed = isBypassed
            if isBypassed {
                self.resumeDiskRequests(of: part)
                self.refuseMerges(waitingFor: part)
            }
        }
        self.resumeWrites(of: part)
    }

    // MARK: - Ranges

    /// Answers a query about these tokens after the transactions that have prepared keys in the range have ended.
    ///
    /// A comparison from another node also waits for unprepared locks, because that node may be fetching the partition
    /// as a new replica.
    mutating func answerAfterTransactions(_ question: Gate.Question, about tokens: ClosedRange<Token>) {
        let isStrict =
            switch question {
            case .exchange, .gaps: true
            case .list, .count, .index: false
            }
        // A query fails if a transaction outlasts the wait, so it ignores those of other buckets.
        let bucket: ByteBuffer? = if case .index(let scan) = question { scan.question.range.bucket } else { nil }
        let parts = self.transactions.parts.values.filter { part in
            isStrict
                ? part.names.contains { tokens.contains($0.token) }
                : !part.isBypassed
                    && part.records.contains {
                        tokens.contains($0.name.token) && $0.name.bucket == bucket ?? $0.name.bucket
                    }
        }
        let filling: FillingGate? =
            switch question {
            case .exchange(.gatedRoot, _, _), .gaps: self.gate(about: tokens)
            case .exchange(_, _, let asker): self.fillingGate(for: asker.node, about: tokens)
            case .list, .count, .index: nil
            }
        guard !parts.isEmpty || filling != nil else { return self.answer(question, isLate: false) }
        guard self.inFlight < self.options.inFlightMax else { return self.answer(question, isLate: true) }
        self.transactions.gates.append(
            Gate(
                question: question, parts: parts, filling: filling,
                deadline: self.now.instant.advanced(by: QuietPeers.most)))
    }

    mutating func openGates() {
        let gates = self.transactions.gates
        self.transactions.gates = []
        for var gate in gates {
            if var filling = gate.filling { gate.filling = self.isOpen(&filling) ? nil : filling }
            let isOpen = gate.filling == nil && gate.parts.allSatisfy { $0.phase == .unlocked }
            // Wait for a merging transaction even after the deadline, because it is committed and about to end.
            if isOpen || self.now.instant >= gate.deadline && !gate.parts.contains(where: { $0.phase == .merging }) {
                self.answer(gate.question, isLate: !isOpen)
            } else {
                self.transactions.gates.append(gate)
            }
        }
    }

    private mutating func answer(_ question: Gate.Question, isLate: Bool) {
        switch question {
        case .list(let question, let node, let tag): self.look(question, for: node, tag)
        case .gaps(let node, let tag, let partition): self.tellGaps(of: partition, to: node, tag: tag, isLate: isLate)
        case .index(let scan): self.begin(scan, isLate: isLate)
        case .count(let bucket, let target): self.countKeys(of: bucket, target)
        case .exchange(let question, let partition, let asker):
            if isLate { return self.exchanges.reply(to: asker, .overloaded, &self) }
            self.exchanges.respond(to: question, of: partition, asker, &self)
        }
    }
}
