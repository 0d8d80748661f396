import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// Owners that have missed entries of journals. A value inside the node.
///
/// A hint would be the whole journal at each write. So only the name is kept, in memory; `MissedWrites` covers an overflow and a restart.
struct CatchUps {
    struct Lag: Hashable {
        let node: NodeID
        let name: ObjectName
    }

    static let owedMax = 65_536
    /// So many are read and sent at a time for which no client waits.
    static let runningMax = 4
    /// How long after a miss it is made up for, so that one write does for many.
    static let delay = TimeSpan.seconds(1)

    /// By owner, in the order in which they were missed, with when to try.
    var lines: [(node: NodeID, names: CircularBuffer<(name: ObjectName, due: Instant)>)] = []
    var owed: Set<Lag> = []
    /// What is being sent, with the tag of the put that it is done for.
    var running: [(lag: Lag, put: UInt64)] = []
    /// What is owed no longer because the write that makes up for it is under way.
    var begun: [(lag: Lag, id: RequestID)] = []
    /// The last of this node's own writes.
    var last: RequestID
}

extension Node {
    /// An owner cannot use the tail of a put: it gets all that it lacks from this node's disk, as part of the same put.
    mutating func onBehind(_ node: NodeID, _ tag: UInt64, _ mark: JournalMark) {
        if let lock = self.locks.index(of: tag) { return self.onConfirmed(lock, by: node, .overloaded) }
        guard let index = self.puts.index(of: tag), let place = self.puts[index].replicas.place(of: node),
            self.puts[index].machine.waiting.contains(place), let stored = self.puts[index].stored
        else { return }
        let lag = CatchUps.Lag(node: node, name: self.puts[index].name)
        self.forgetCatchUps()
        if let running = self.catchUps.running.first(where: { $0.lag == lag }) {
            // Writes go on meanwhile, and each would send it all once more.
            if running.put != tag { self.onReplicated(from: node, tag, .overloaded) }
            return
        }
        self.catchUps.running.append((lag, tag))
        let isSame = Siblings(journal: stored.record)?.versions.first?.journal?.name == mark.name
        self.readForCatchUp(lag, tag, after: isSame ? mark : nil)
    }

    private mutating func readForCatchUp(_ lag: CatchUps.Lag, _ tag: UInt64, after mark: JournalMark?) {
        let work = self.diskTag(.catchUp(lag, put: tag, after: mark))
        self.store(.read(work, lag.name, ReadOptions(headOnly: false, journal: mark).depth))
    }

    /// The disk has what an owner lacks. The record may be a later one than that of the put, which it covers then.
    mutating func onCatchUpRead(_ lag: CatchUps.Lag, _ tag: UInt64, after mark: JournalMark?, _ outcome: StorageOutcome)
    {
        guard case .record(let record) = self.fetchOutcome(outcome, lag.name) else {
            return self.onReplicated(from: lag.node, tag, .corrupt)
        }
        guard ReadOptions(headOnly: false, journal: mark).isMet(by: record) else {
            return self.readForCatchUp(lag, tag, after: nil)
        }
        let need = self.puts.index(of: tag).map { self.puts[$0].request.diskNeed } ?? .addition
        var role = RecordRole.copy
        var ballot = self.puts.index(of: tag).flatMap { self.puts[$0].ballot }
        if let index = self.puts.index(of: tag), Siblings.largeJournal(in: record) != nil {
            // The put stays open during the transfer, so that later writes do not start another one.
            let deadline = self.now.instant.advanced(by: .transfer(ofBytes: record.readableBytes))
            self.puts[index].deadline = max(self.puts[index].deadline, deadline)
            self.puts[index].resendAt = .distantFuture
            // Once the client has its answer, the acknowledgment counts for nothing, and a later record serves as well.
            if self.puts[index].machine.isAnswered { ballot = nil }
        }
        if let ballot {
            // A later ballot may have dropped the put, so its acceptance proves nothing.
            guard self.clusterID.map({ Siblings.ballot(of: $0, in: record) }) == ballot else {
                return self.onReplicated(from: lag.node, tag, .overwritten)
            }
            role = .proposal
        }
        self.send(lag.node, .replicate(tag: tag, name: lag.name, record: record, need: need, role: role))
    }

    /// Notes that an owner has missed the tail of a journal.
    mutating func owe(_ name: ObjectName, to node: NodeID) {
        let lag = CatchUps.Lag(node: node, name: name)
        guard !self.catchUps.owed.contains(lag) else { return }
        guard self.catchUps.owed.count < CatchUps.owedMax else { return self.noteMissedWrite(name, by: node) }
        self.catchUps.owed.insert(lag)
        let line = self.catchUps.lines.firstIndex { $0.node == node } ?? self.catchUps.lines.count
        if line == self.catchUps.lines.count { self.catchUps.lines.append((node, CircularBuffer())) }
        self.catchUps.lines[line].names.append((name, self.now.instant.advanced(by: CatchUps.delay)))
    }

    /// Lets owners that can be reached again catch up, by a write that changes nothing; wanted with every tick.
    mutating func continueCatchUps() {
        self.forgetCatchUps()
        self.forgetBegunCatchUps()
        for line in self.catchUps.lines.indices where self.catchUps.running.count < CatchUps.runningMax {
            let node = self.catchUps.lines[line].node
            guard let (name, due) = self.catchUps.lines[line].names.first, due <= self.now.instant,
                self.isReachable(node) || self.ringChange.isBanned(node)
            else { continue }
            self.catchUps.lines[line].names.removeFirst()
            self.catchUps.owed.remove(CatchUps.Lag(node: node, name: name))
            let id = RequestID(client: self.catchUps.last.client, sequence: self.catchUps.last.sequence + 1)
            self.catchUps.last = id
            self.catchUps.begun.append((CatchUps.Lag(node: node, name: name), id))
            self.onRequest(
                .delete(DeleteRequest(id: id, name: name, seen: .blind, writes: .one)), .nobody, timeout: .seconds(5))
        }
        self.catchUps.lines.removeAll { $0.names.isEmpty }
    }

    /// What other nodes lack, for status: the hints on the disk, and one for each collection that is still to be sent.
    func backlogs(_ hints: [HintBacklog]) -> [StatusReport.Backlog] {
        let wall = self.now.wall.milliseconds
        var backlogs = hints.map { kept in
            StatusReport.Backlog(
                target: kept.target, count: kept.count, bytes: kept.bytes,
                ageMilliseconds: wall - min(kept.since.milliseconds, wall))
        }
        func add(_ count: Int, for node: NodeID, age: TimeSpan) {
            guard count > 0, !self.ringChange.isBanned(node) else { return }
            let index = backlogs.firstIndex { $0.target == node } ?? backlogs.count
            if index == backlogs.count { backlogs.append(.init(target: node, count: 0, bytes: 0, ageMilliseconds: 0)) }
            backlogs[index].count += UInt64(count)
            backlogs[index].ageMilliseconds = max(
                backlogs[index].ageMilliseconds, UInt64(clamping: age.wholeMilliseconds))
        }
        for (node, names) in self.catchUps.lines {
            guard let first = names.first else { continue }
            add(names.count, for: node, age: self.now.instant.since(first.due.advanced(by: -CatchUps.delay)))
        }
        var counted: Set<CatchUps.Lag> = []
        for lag in self.catchUps.begun.map(\.lag) + self.catchUps.running.map(\.lag)
        where !self.catchUps.owed.contains(lag) && counted.insert(lag).inserted {
            add(1, for: lag.node, age: .zero)
        }
        return backlogs
    }

    private mutating func forgetBegunCatchUps() {
        guard !self.catchUps.begun.isEmpty else { return }
        let client = self.catchUps.last.client
        var own: [Int] = []
        self.puts.indices(into: &own) { $0.id.client == client }
        let sequences = Set(own.map { self.puts[$0].id.sequence })
        self.catchUps.begun.removeAll { !sequences.contains($0.id.sequence) }
    }

    private mutating func forgetCatchUps() {
        for (index, running) in self.catchUps.running.enumerated().reversed()
        where self.puts.index(of: running.put) == nil {
            self.catchUps.running.remove(at: index)
        }
    }
}
