import GyreBase
import GyreMembership
import GyreMessages
import GyreRing
import GyreStorage
import NIOCore

/// Consistent cuts for backups: the inputs, and the coordinator's side (docs/internals/backups.md).
extension Node {
    private static let probeRepeatInterval = TimeSpan.milliseconds(100)

    /// A backup asks.
    mutating func onCutRequest(_ request: CutRequest, _ target: ReplyTarget) {
        switch request {
        case .take(let limit, let excluded): self.beginCut(limitMilliseconds: limit, excluded: excluded, target)
        case .view(let number, let question): self.onViewQuestion(question, view: number, target)
        }
    }

    /// A node says something about an attempt. It may be this node.
    mutating func onCut(from node: NodeID, _ attempt: UInt64, _ message: CutMessage) {
        switch message {
        case .probe(let ring):
            let answer = self.refusalOfCut(in: ring).map { CutMessage.refused($0) } ?? .ready
            self.sendCut(answer, attempt, to: node)
        case .hold(let ring, let limit): self.beginHold(for: node, attempt, in: ring, limitMilliseconds: limit)
        case .release(let view): self.onRelease(of: view, from: node, attempt)
        case .cancel: self.closeViews { $0.coordinator == node && $0.attempt == attempt }
        case .ready, .holding, .refused, .released:
            guard let index = self.cuts.attempts.firstIndex(where: { $0.number == attempt }) else { return }
            self.cuts.attempts[index].take(message, from: node)
            self.advanceCut(at: index)
        }
    }

    /// Called with every tick.
    mutating func continueCuts() {
        for index in self.cuts.attempts.indices.reversed() { self.advanceCut(at: index) }
        if !self.cuts.views.isEmpty { self.expireViews() }
    }

    /// Processes the node's messages to itself, and then the replies that are no longer held.
    mutating func finishCutWork() {
        while !self.cuts.inbox.isEmpty {
            let own = self.cuts.inbox.removeFirst()
            self.onCut(from: self.me, own.attempt, own.message)
        }
        self.cuts.hasWork = false
        guard self.cuts.hold == nil else { return }
        let replies = self.cuts.heldReplies
        self.cuts.heldReplies = []
        for reply in replies {
            self.onStorage(reply)
            // Each reply would have been a step of its own.
            self.finishStep()
        }
    }

    mutating func sendCut(_ message: CutMessage, _ attempt: UInt64, to node: NodeID) {
        guard node == self.me else { return self.send(node, .cut(attempt: attempt, message)) }
        self.cuts.inbox.append(OwnCutMessage(attempt: attempt, message: message))
        self.cuts.hasWork = true
    }

    /// Identifies the ring; nil while it is changing.
    var stableRing: CutMessage.RingStamp? {
        let state = self.ringChange.state
        guard state.version > 0, state.next == nil, self.ringChange.staged == state else { return nil }
        return CutMessage.RingStamp(version: state.version, hash: self.ring.hash)
    }

    // MARK: - Coordinating

    private mutating func beginCut(limitMilliseconds: UInt32, excluded: [NodeID], _ target: ReplyTarget) {
        guard !self.isNoMember else { return self.answer(target, .failed(.notMember)) }
        if let old = self.membership.members.first(where: { $0.state != .removed && $0.format < .backupCuts }) {
            let reason = "node \(old.name) runs a version of Gyre that cannot take part in a consistent backup"
            return self.answer(target, .failed(.badRequest(reason)))
        }
        guard let ring = self.stableRing else { return self.answer(target, .cut(.report(CutReport(.ringChanging)))) }
        guard self.cuts.attempts.count < CutAttempt.countMax else {
            return self.answer(target, .cut(.report(CutReport(.busy))))
        }
        // A node that has left the ring may still have hints and the records of transactions.
        let leaving = self.membership.members.filter { $0.state == .leaving }.map(\.node)
        let all = Set(self.ring.members.map(\.node) + leaving).sorted()
        let absent = all.filter { excluded.contains($0) || self.isKnownToBeDown($0) }
        let attempt = CutAttempt(
            number: self.cuts.nextNumber(), target: target, ring: ring,
            limitMilliseconds: min(limitMilliseconds, CutReport.limitMilliseconds.upperBound),
            members: all.filter { !absent.contains($0) }, absent: absent, at: self.now.instant)
        self.cuts.attempts.append(attempt)
        self.advanceCut(at: self.cuts.attempts.count - 1)
    }

    private func isKnownToBeDown(_ node: NodeID) -> Bool {
        guard let record = self.membership.record(of: node), !self.isReachable(node) else { return false }
        return record.state == .removed || record.liveness == .dead
    }

    /// Begins the next phase of an attempt for as long as its current phase is over.
    private mutating func advanceCut(at index: Int) {
        var attempt = self.cuts.attempts[index]
        while attempt.isPhaseOver(at: self.now.instant) {
            switch attempt.phase {
            case .probing where !attempt.hasFailed:
                attempt.beginHolding(at: self.now.instant)
                let hold = CutMessage.hold(attempt.ring, limitMilliseconds: attempt.limitMilliseconds)
                for node in attempt.members { self.sendCut(hold, attempt.number, to: node) }
            case .holding:
                let late = attempt.waiting
                attempt.beginReleasing(at: self.now)
                for node in late { self.sendCut(.cancel, attempt.number, to: node) }
                for view in attempt.report.views {
                    self.sendCut(.release(view: view.number), attempt.number, to: view.node)
                }
            case .probing, .releasing:
                self.cuts.attempts.remove(at: index)
                return self.endCut(attempt)
            }
        }
        if attempt.phase == .probing, self.now.instant >= attempt.probesAt {
            attempt.probesAt = self.now.instant.advanced(by: Self.probeRepeatInterval)
            for node in attempt.waiting where self.isReachable(node) {
                self.sendCut(.probe(attempt.ring), attempt.number, to: node)
            }
        }
        self.cuts.attempts[index] = attempt
    }

    private mutating func endCut(_ attempt: CutAttempt) {
        var attempt = attempt
        attempt.end()
        var report = attempt.report
        if !attempt.hasFailed, self.stableRing != attempt.ring { report = CutReport(.ringChanging) }
        if report.outcome == .taken {
            report.owners = (0..<self.options.partitionCount).map {
                Array(self.ring.owners(of: PartitionID(index: $0)))
            }
        } else if attempt.phase == .releasing {
            report.pauseMicroseconds = attempt.report.pauseMicroseconds
            for node in attempt.members { self.sendCut(.cancel, attempt.number, to: node) }
        }
        self.answer(attempt.target, .cut(.report(report)))
    }
}
