import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreStorage

extension Node {
    /// Handles the messages of a batch in order.
    mutating func onPeer(_ node: NodeID, _ messages: [PeerMessage], random: inout SeededRandom) {
        for index in messages.indices {
            if index > 0 {
                self.finishInput()
                self.monitor.countInput()
            }
            self.onPeer(node, messages[index], random: &random)
        }
    }

    /// Passes a peer's message to the part of the node that handles it.
    mutating func onPeer(_ node: NodeID, _ message: PeerMessage, random: inout SeededRandom) {
        // The other members must not rely on a disk that lacks writes which this node has acknowledged.
        if self.peers.isDiskBehind { return }
        if !self.peers.unheard.isEmpty, !message.precedesGreeting { self.noteHeard(node) }
        self.peers.quiet.forget(node)
        self.watch(message, from: node)
        if self.ringChange.isBanned(node) {
            // A removed node may not know of its removal yet. Gossip informs it, and its other messages are dropped.
            guard case .membership = message else { return }
        }
        // The successor of a replaced node may have been rebuilt without what that node would now read or write.
        if self.ringChange.whoActs(for: node) != node, !message.isAcceptedFromReplacedNode { return }
        switch message {
        case .replicate(let tag, let name, let record, let need, let role):
            self.onReplicate(from: node, tag, name, record, need: need, role: role)
        case .replicated(let tag, let outcome): self.onReplicated(from: node, tag, outcome)
        case .fetch(let tag, let name, let whole): self.onFetch(from: node, tag, name, whole ? .record : .digest)
        case .fetchTail(let tag, let name, let mark):
            self.onFetch(from: node, tag, name, mark == .head ? .headDigest : .tail(after: mark))
        case .behind(let tag, let mark): self.onBehind(node, tag, mark)
        case .fetched(let tag, let outcome, let promised):
            self.notePromise(promised, forRead: tag)
            if case .record(let record) = outcome { self.observe(record) }
            self.onFetched(from: node, tag, outcome)
        case .forward(let tag, let timeoutMilliseconds, let request):
            self.receive(request, .peer(node, tag: tag), timeout: .milliseconds(Int64(timeoutMilliseconds)))
        case .forwarded(let tag, let response): self.onForwarded(from: node, tag, response)
        case .hint(let tag, let target, let name, let record): self.onHint(from: node, tag, for: target, name, record)
        case .fetchDigests(let tag, let names): self.onFetchDigests(from: node, tag, names)
        case .digests(let tag, let digests): self.onDigests(from: node, tag, digests)
        case .fetchHint(let tag, let target, let name, let whole):
            self.onFetchHint(from: node, tag, for: target, name, whole: whole)
        case .exchange(let tag, let step, let partition, let question):
            self.exchanges.onQuestion(from: node, tag, step, Int(partition), question, &self)
        case .exchanged(let tag, let step, let answer):
            self.exchanges.onAnswer(from: node, tag, step, answer, &self)
        case .repair(let message): self.onRepairMessage(from: node, message)
        case .inspect(let tag, let name): self.inspect(name, for: node, tag)
        case .inspected(let tag, let inspection): self.onInspected(from: node, tag, inspection)
        case .lock(let message): self.onLockMessage(from: node, message)
        case .transaction(let id, let message):
            guard !self.refusesOrderedKeys(in: message) else { return self.send(node, .transaction(id, .refused)) }
            self.onTransaction(from: node, id, message)
        case .cut(let attempt, let message): self.cuts.onMessage(from: node, attempt, message, &self)
        case .clocks(let wall, let hybrid, let others):
            self.onClocks(of: node, wall: wall, hybrid: hybrid, others: others)
        case .clockProbe(let tag, let probe): self.onClockProbe(from: node, tag, probe)
        case .tombstones(let message): self.tombstones.onMessage(from: node, message, &self)
        case .membership(let message):
            if self.isBanned { self.noteWitness(node, message) }
            self.onMembership(from: node, message, random: &random)
            self.continueAuthor()
        case .buckets(let message): self.onBuckets(from: node, message)
        case .strictness(let message): self.onStrictness(from: node, message)
        case .access(let message): self.onAccess(from: node, message)
        // The shell manages subscribers, so it handles this message itself.
        case .redis: break
        case .region(let message): self.onRegion(from: node, message)
        case .ring(let message): self.onRing(from: node, message)
        case .list(let tag, let question): self.list(question, for: node, tag)
        case .listed(let tag, let answer): self.onListed(from: node, tag, answer)
        case .scanIndex(let tag, let question): self.serve(IndexScan(question: question, node: node, tag: tag))
        case .indexScanned(let tag, let answer): self.queries.onAnswer(answer, from: node, tag, &self)
        case .traced(let trace, let question):
            self.traces.incoming = trace
            self.onPeer(node, question, random: &random)
            self.traces.incoming = nil
        }
    }
}

extension PeerMessage {
    /// Whether the message is handled although its sender has been replaced. Such a node counts toward no quorum, but
    /// it may get its position back, and must then know the state of the cluster.
    fileprivate var isAcceptedFromReplacedNode: Bool {
        switch self {
        case .membership, .clocks, .clockProbe, .repair, .buckets, .strictness, .access, .region, .ring: true
        case .forward, .forwarded, .inspect, .inspected, .traced: true
        default: false
        }
    }

    /// Whether the message is sent before the clock report, which must have arrived before a peer counts as reachable.
    fileprivate var precedesGreeting: Bool {
        switch self {
        case .repair(.storedLease), .repair(.finalLease), .repair(.memberLeases), .repair(.backlogs): true
        default: false
        }
    }
}
