import GyreBase
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Sloppy quorums: choosing a fallback for an unreachable owner, and serving as one.
extension Node {
    /// Returns the next healthy node clockwise on the ring that is not in `replicas` yet.
    func fallback(besides replicas: ReplicaSet, for token: Token) -> NodeID? {
        let list = self.ring.preferenceList(for: token) {
            self.isReachable($0) && !self.peers.quiet.contains($0) && !self.peers.degraded.contains($0)
                && replicas.place(of: $0) == nil
        }
        return list.slots.first { replicas.place(of: $0.node) == nil }?.node
    }

    /// Handles a coordinator's request to store a hint for `target`.
    mutating func onHint(from node: NodeID, _ tag: UInt64, for target: NodeID, _ name: ObjectName, _ record: ByteBuffer)
    {
        guard target != self.me else {
            // Another node considered this node unreachable. The hint is for this node, so it is merged directly.
            return self.onReplicate(from: node, tag, name, record)
        }
        self.observe(record)
        guard self.inFlight < self.options.inFlightMax, self.writes.recordBytes < self.options.recordBytesMax,
            self.hasRoom(for: CollectionOfOne(NamedRecord(name: name, record: record)), need: .addition),
            self.handoff.acceptsHints(for: target)
        else {
            self.counters.overloaded += 1
            return self.send(node, .replicated(tag: tag, .overloaded))
        }
        self.writes.recordBytes += record.readableBytes
        let work = self.diskTag(.fallback(.store(from: node, tag: tag, target: target, bytes: record.readableBytes)))
        let hint = HintRequest.keep(target: target, name, record: record, at: self.now.wall)
        self.store(.hint(work, hint))
    }

    /// Handles a coordinator's request to read the hint stored for `target`.
    mutating func onFetchHint(from node: NodeID, _ tag: UInt64, for target: NodeID, _ name: ObjectName, whole: Bool) {
        guard target != self.me else { return self.onFetch(from: node, tag, name, whole ? .record : .digest) }
        guard self.inFlight < self.options.inFlightMax else {
            self.counters.overloaded += 1
            return self.send(node, .fetched(tag: tag, .overloaded))
        }
        let work = self.diskTag(.fallback(.fetch(from: node, tag: tag)))
        let read = HintRequest.read(target: target, name, whole ? .record : .digest)
        self.store(.hint(work, read))
    }

    /// Handles the disk's reply to a request that this node serves as a fallback.
    mutating func onFallbackWork(_ work: FallbackWork, _ outcome: StorageOutcome) {
        switch work {
        case .store(let node, let tag, let target, let bytes):
            self.writes.recordBytes -= bytes
            self.send(node, .replicated(tag: tag, self.keptOutcome(outcome, target)))
        case .fetch(let node, let tag): self.send(node, .fetched(tag: tag, self.fetchOutcome(ofHint: outcome)))
        }
    }

    private mutating func keptOutcome(_ outcome: StorageOutcome, _ target: NodeID) -> ReplicateOutcome {
        switch outcome {
        case .merged:
            self.handoff.onHintStored(for: target, &self)
            return .durable
        case .refused(.hintsFull):
            self.counters.hintsRefused += 1
            return .hintsFull
        case .refused(.corrupt): return .corrupt
        default:
            self.counters.malformedMessages += 1
            return .malformed
        }
    }

    private func fetchOutcome(ofHint outcome: StorageOutcome) -> FetchOutcome {
        switch outcome {
        case .record(let record, _): .record(record)
        case .digest(let digest): .digest(digest.rawValue)
        case .absent: .absent
        default: .corrupt
        }
    }
}
