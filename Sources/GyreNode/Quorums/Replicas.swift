import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// The replica's side of puts and gets: merges and reads records for other coordinators.
extension Node {
    /// Merges a record from another node's write or repair. If the tag is 0, no reply is sent.
    mutating func onReplicate(
        from node: NodeID, _ tag: UInt64, _ name: ObjectName, _ record: ByteBuffer, need: DiskNeed = .addition,
        role: RecordRole = .copy
    ) {
        if role != .copy && self.clusterID == nil {
            if tag != 0 { self.send(node, .replicated(tag: tag, .overloaded)) }
            return
        }
        switch self.mergeRecord(record, of: name, from: .peer(node, tag: tag, need: need, role)) {
        case .accepted: return
        case .diskFull: self.counters.diskFull += 1
        case .overloaded: self.counters.overloaded += 1
        }
        if tag != 0 { self.send(node, .replicated(tag: tag, .overloaded)) }
    }

    /// Reads a record or its digest for another node.
    mutating func onFetch(from node: NodeID, _ tag: UInt64, _ name: ObjectName, _ depth: ReadDepth) {
        guard self.inFlight < self.options.inFlightMax, !self.isStalled else {
            self.counters.overloaded += 1
            return self.send(node, .fetched(tag: tag, .overloaded))
        }
        if self.isRebuilding(name.token) || self.isForeign(name.token) {
            // This node no longer owns the key. The request was long delayed, or its sender has an outdated ring.
            if self.isForeign(name.token) { self.tellRing(to: node, wantsRest: true) }
            return self.send(node, .fetched(tag: tag, .overloaded))
        }
        self.read(name, depth, for: node, tag, promised: self.promiseToWriters(of: name))
    }

    /// Reads an object and sends the result to `node`. Only a read that has to wait becomes `DiskWork`.
    mutating func read(_ name: ObjectName, _ depth: ReadDepth, for node: NodeID, _ tag: UInt64, promised: WriteBallot) {
        let mayBeDeferred = self.mayDeferReads(of: name)
        if !mayBeDeferred, let read = self.readCache(name, depth) {
            return self.onReplicaRead(for: node, tag, name, promised: promised, read.outcome)
        }
        let work = self.diskTag(.fetch(from: node, tag: tag, name: name, promised: promised))
        if mayBeDeferred {
            self.store(.read(work, name, depth))
        } else {
            self.effects.append(.store(.read(work, name, depth)))
        }
    }

    /// Sends the result of a read to the coordinator that asked for it.
    mutating func onReplicaRead(
        for node: NodeID, _ tag: UInt64, _ name: ObjectName, promised: WriteBallot, _ outcome: StorageOutcome
    ) {
        self.counters.replicaReads += 1
        self.send(node, .fetched(tag: tag, self.fetchOutcome(outcome, name), promised: promised))
    }

    /// Handles the disk's reply to the merge of a coordinator's record.
    mutating func onReplicaMerged(
        from node: NodeID, _ tag: UInt64, _ name: ObjectName, bytes: Int, _ outcome: StorageOutcome
    ) {
        self.writes.recordBytes -= bytes
        if case .refused(.behind(let mark)) = outcome {
            if node == self.me {
                self.onBehind(node, tag, mark)
            } else if tag != 0 {
                self.send(node, .behind(tag: tag, mark))
            }
            return
        }
        let answer = self.replicateOutcome(outcome, name)
        if node == self.me {
            self.handoff.onDelivered(to: node, tag, answer, &self)
        } else if tag != 0 {
            self.send(node, .replicated(tag: tag, answer))
        }
    }

    mutating func replicateOutcome(_ outcome: StorageOutcome, _ name: ObjectName) -> ReplicateOutcome {
        switch outcome {
        case .merged(_, let clash, let change):
            self.noteChange(change, of: name)
            self.counters.replicaWrites += 1
            if clash { self.event(.dotClash(name.token)) }
            return .durable
        case .refused(.prepared): return .overloaded
        case .refused(.corrupt):
            self.beginHeal(name)
            return .corrupt
        default:
            self.counters.malformedMessages += 1
            return .malformed
        }
    }

    mutating func fetchOutcome(_ outcome: StorageOutcome, _ name: ObjectName) -> FetchOutcome {
        switch outcome {
        case .record(let record, _): return .record(record)
        case .digest(let digest): return .digest(digest.rawValue)
        case .absent: return .absent
        case .refused(.prepared): return .overloaded
        default:
            self.beginHeal(name)
            return .corrupt
        }
    }
}
