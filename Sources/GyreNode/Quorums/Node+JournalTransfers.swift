import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// Sends an owner the journal entries that it lacks, as part of the put that revealed the gap.
extension Node {
    /// Handles an owner that is too far behind to apply the journal tail of a put. This node reads the missing entries
    /// from its disk and sends them as part of the same put.
    mutating func onBehind(_ node: NodeID, _ tag: UInt64, _ mark: JournalMark) {
        if let lock = self.locks.index(of: tag) { return self.onConfirmed(lock, by: node, .overloaded) }
        guard let index = self.puts.index(of: tag), let place = self.puts[index].replicas.place(of: node),
            self.puts[index].machine.waiting.contains(place), let stored = self.puts[index].stored
        else { return }
        let lag = JournalLag(node: node, name: self.puts[index].name)
        if let earlierPut = self.handoff.beginTransfer(lag, put: tag, self) {
            // A transfer is already running. Without this check, every further write would send the journal again.
            if earlierPut != tag { self.onReplicated(from: node, tag, .overloaded) }
            return
        }
        let isSame = Siblings(journal: stored.record)?.versions.first?.journal?.name == mark.name
        self.readForCatchUp(lag, tag, after: isSame ? mark : nil)
    }

    private mutating func readForCatchUp(_ lag: JournalLag, _ tag: UInt64, after mark: JournalMark?) {
        let work = self.diskTag(.catchUp(lag, put: tag, after: mark))
        self.store(.read(work, lag.name, ReadOptions(headOnly: false, journal: mark).depth))
    }

    /// Sends the entries that the disk has read to the lagging owner. The record may be newer than the put, in which
    /// case it includes the put.
    mutating func onCatchUpRead(_ lag: JournalLag, _ tag: UInt64, after mark: JournalMark?, _ outcome: StorageOutcome) {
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
            // Once the client has its answer, the acknowledgment no longer matters, so skip the ballot check below.
            if self.puts[index].machine.isAnswered { ballot = nil }
        }
        if let ballot {
            // If a write with a later ballot has replaced the put on disk, fail this owner's copy: its acknowledgment
            // would confirm the later write, not the put.
            guard self.clusterID.map({ Siblings.ballot(of: $0, in: record) }) == ballot else {
                return self.onReplicated(from: lag.node, tag, .overwritten)
            }
            role = .proposal
        }
        self.send(lag.node, .replicate(tag: tag, name: lag.name, record: record, need: need, role: role))
    }
}
