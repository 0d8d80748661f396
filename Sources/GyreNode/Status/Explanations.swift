import GyreBase
import GyreCausality
import GyreMerkle
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// The local reads that collect this node's state of one object for `gyre explain`.
struct InspectOperation {
    /// The requesting node, which may be this node. `tag` identifies its `ExplainOperation`.
    let from: NodeID
    let tag: UInt64
    let name: ObjectName
    var pending: Int
    var inspection: Inspection
}

/// A `gyre explain` request that waits for the inspections of the nodes.
struct ExplainOperation {
    /// The maximum number of nodes that are asked.
    static let nodesMax = 64

    let target: ReplyTarget
    let name: ObjectName
    var waiting: [NodeID]
    var report: ExplainReport
    let deadline: Instant
}

/// Implements `gyre explain`, which shows an object's state on its owners and on the nodes that store hints for it.
extension Node {
    /// Asks the reachable nodes for their state of an object.
    mutating func startExplain(_ name: ObjectName, _ target: ReplyTarget, timeout: TimeSpan) {
        let leaf = self.trees.leaf(of: name.token)
        let replicas = self.replicaSet(of: name.token, isSloppy: self.allowsFallbacks(in: name.bucket), isRead: true)
        let owners = Array(replicas.owners)
        let others = self.peers.reachable.filter { !owners.contains($0) }
        let nodes = Array((owners + others).prefix(ExplainOperation.nodesMax))
        let entries = nodes.map { node in
            ExplainReport.Entry(
                node: node, place: owners.firstIndex(of: node).map { UInt8($0) }, inspection: nil)
        }
        let places = replicas.reachablePlaces { self.isReachable($0) }
        let reads = self.quorum.reads
        let readers = Array(places.intersection(replicas.primaries)) + Array(places.intersection(replicas.replaced))
        let report = ExplainReport(
            token: name.token, partition: UInt32(leaf.partition), leaf: UInt16(leaf.leaf), entries: entries,
            readers: readers.prefix(reads).map { replicas.node(at: $0) })
        let waiting = nodes.filter { self.isReachable($0) }
        // Use only part of the client's timeout, so that a report without the slow nodes still arrives in time.
        let span = min(timeout, self.options.timeoutMost) / 4 * 3
        let tag = self.explains.insert(
            ExplainOperation(
                target: target, name: name, waiting: waiting, report: report,
                deadline: self.now.instant.advanced(by: span)))
        for node in waiting where node != self.me { self.send(node, .inspect(tag: tag, name: name)) }
        if waiting.contains(self.me) {
            self.inspect(name, for: self.me, tag)
        } else if waiting.isEmpty, let index = self.explains.index(of: tag) {
            self.endExplain(index)
        }
    }

    /// Reads the local record and hints of an object, and reports them to `node`.
    mutating func inspect(_ name: ObjectName, for node: NodeID, _ tag: UInt64) {
        guard self.inFlight < self.options.inFlightMax else {
            self.counters.overloaded += 1
            return
        }
        var inspection = Inspection()
        inspection.isCorrupt = self.isInGap(name.token)
        let leaf = self.trees.leaf(of: name.token)
        inspection.leaf = self.trees.forest.tree(of: leaf.partition)?.leaf(leaf.leaf)
        let owners = self.ring.members.isEmpty ? [] : self.ring.owners(of: self.ring.partition(of: name.token))
        let targets = owners.filter { $0 != self.me && self.handoff.hasHints(for: $0) }
        let work = self.inspections.insert(
            InspectOperation(from: node, tag: tag, name: name, pending: 1 + targets.count, inspection: inspection))
        let read = self.diskTag(.inspect(work, target: nil))
        self.store(.read(read, name, .record))
        for target in targets {
            let hint = self.diskTag(.inspect(work, target: target))
            self.store(.hint(hint, .read(target: target, name, .digest)))
        }
    }

    /// Handles the disk's reply to one read of an inspection.
    mutating func onInspectRead(_ work: UInt64, target: NodeID?, _ outcome: StorageOutcome) {
        guard let index = self.inspections.index(of: work) else { return }
        switch (target, outcome) {
        case (let target?, .digest), (let target?, .record), (let target?, .refused):
            self.inspections[index].inspection.hintsFor.append(target)
        case (nil, .record(let record, let digest)):
            self.inspections[index].inspection.digest = digest.rawValue
            self.inspections[index].inspection.bytes = UInt64(record.readableBytes)
            if let siblings = try? Siblings(encoded: record) {
                self.inspections[index].inspection.heads =
                    (siblings.isDroppable ? siblings.hidingExpired(at: .ended) : siblings).withoutValues()
                    .withoutJournals().encoded
            }
        case (nil, .refused): self.inspections[index].inspection.isCorrupt = true
        default: break
        }
        self.inspections[index].pending -= 1
        guard self.inspections[index].pending == 0 else { return }
        let done = self.inspections.remove(index)
        if done.from == self.me {
            self.onInspected(from: self.me, done.tag, done.inspection)
        } else {
            self.send(done.from, .inspected(tag: done.tag, done.inspection))
        }
    }

    /// Adds a node's inspection to the report.
    mutating func onInspected(from node: NodeID, _ tag: UInt64, _ inspection: Inspection) {
        guard let index = self.explains.index(of: tag), self.explains[index].waiting.contains(node) else { return }
        self.explains[index].waiting.removeAll { $0 == node }
        if let place = self.explains[index].report.entries.firstIndex(where: { $0.node == node }) {
            let entry = self.explains[index].report.entries[place]
            self.explains[index].report.entries[place] = ExplainReport.Entry(
                node: node, place: entry.place, inspection: inspection)
        }
        if self.explains[index].waiting.isEmpty { self.endExplain(index) }
    }

    private mutating func endExplain(_ index: Int) {
        var operation = self.explains.remove(index)
        // A node that is not an owner is listed only if it stores a hint for the object.
        operation.report.entries.removeAll { $0.place == nil && ($0.inspection?.hintsFor.isEmpty ?? true) }
        self.answer(operation.target, .explained(operation.report))
    }

    /// Makes all `gyre explain` requests stop waiting for `node`, which has become unreachable.
    mutating func failExplains(at node: NodeID) {
        var waiting: [Int] = []
        self.explains.indices(into: &waiting) { $0.waiting.contains(node) }
        for index in waiting {
            self.explains[index].waiting.removeAll { $0 == node }
            if self.explains[index].waiting.isEmpty { self.endExplain(index) }
        }
    }

    /// Answers each explanation that is past its deadline with the inspections received so far.
    mutating func expireExplains() {
        let now = self.now
        self.found.removeAll(keepingCapacity: true)
        self.explains.indices(into: &self.found) { now.instant >= $0.deadline }
        let late = self.found
        for index in late { self.endExplain(index) }
    }
}
