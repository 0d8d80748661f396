import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// Collects and compares what the replicas of a locked key report, and decides what to fetch next.
///
/// The replicas that are read are called readers. The first returns its record, and the others return digests. A reader
/// whose digest differs is asked for its record too.
struct LockedRead {
    enum Step: Equatable {
        /// Answers are outstanding.
        case wait
        /// Ask these readers for their whole records.
        case fetchRecords([NodeID])
        /// Every reader has answered or has been skipped.
        case complete
    }

    /// The owners that lock the key, followed by any other replicas that are read.
    private(set) var readers: [NodeID] = []
    /// The fallbacks among the readers, each with the owner for which it may store a hint.
    private var fallbacks: [(node: NodeID, owner: NodeID)] = []
    /// The answers, by index in `readers`; nil while one is outstanding.
    private var answers: [FetchOutcome?] = []

    /// The owners whose latest answer was that their record is corrupt. This outlasts a new choice of readers.
    private(set) var corrupt: [NodeID] = []

    // MARK: - Choosing the readers

    /// Replaces the readers by these owners.
    mutating func choose(_ owners: [NodeID]) {
        self.readers = owners
        self.fallbacks = []
    }

    mutating func addFallback(_ node: NodeID, for owner: NodeID) {
        self.readers.append(node)
        self.fallbacks.append((node, owner))
    }

    /// Reads only these of the chosen readers, in this order.
    mutating func keepOnly(_ readers: [NodeID]) { self.readers = readers }

    /// Drops readers before the read begins again.
    mutating func removeReaders(where shouldRemove: (NodeID) -> Bool) { self.readers.removeAll(where: shouldRemove) }

    /// Drops a reader while the lock is being acquired. With `hasBegun`, the other readers may have answered.
    mutating func removeReader(_ node: NodeID, hasBegun: Bool) {
        guard let index = self.readers.firstIndex(of: node) else { return }
        self.readers.remove(at: index)
        if hasBegun { self.answers.remove(at: index) }
    }

    /// The owner for which `node` is a fallback; nil if `node` is an owner.
    func owner(replacedBy node: NodeID) -> NodeID? { self.fallbacks.first { $0.node == node }?.owner }

    // MARK: - Answers

    /// Awaits an answer from every reader.
    mutating func begin() { self.answers = self.readers.map { _ in nil } }

    /// Frees the records, once the result has been taken.
    mutating func discardAnswers() { self.answers = [] }

    /// The readers whose answer is outstanding.
    var waiting: [NodeID] { zip(self.readers, self.answers).compactMap { $1 == nil ? $0 : nil } }

    func isWaiting(for node: NodeID) -> Bool {
        guard let index = self.readers.firstIndex(of: node), case .none = self.answers[index] else { return false }
        return true
    }

    /// Whether `node` has reported what it stores.
    func hasRead(_ node: NodeID) -> Bool {
        self.readers.firstIndex(of: node).flatMap { self.answers[$0]?.isReading } ?? false
    }

    /// Records a reader's answer. A failure is recorded as `overloaded`. Nil means that a new answer is expected.
    mutating func setAnswer(_ outcome: FetchOutcome?, of node: NodeID) {
        guard let index = self.readers.firstIndex(of: node) else { return }
        self.answers[index] = outcome
    }

    mutating func noteDamage(_ outcome: FetchOutcome, at node: NodeID) {
        if !self.corrupt.isEmpty { self.corrupt.removeAll { $0 == node } }
        if case .corrupt = outcome, self.owner(replacedBy: node) == nil { self.corrupt.append(node) }
    }

    /// Compares the digests with the first reader's record.
    mutating func next(for name: ObjectName) -> Step {
        guard let first = self.answers[0] else { return .wait }
        guard self.readers.count > 1 else { return .complete }
        var known: UInt64 = 0
        if case .record(let record) = first { known = RecordDigest(of: record, name: name).rawValue }
        var differing: [NodeID] = []
        var isComplete = true
        for index in self.answers.indices {
            switch self.answers[index] {
            case .none: isComplete = false
            case .digest(let digest) where digest != known:
                self.answers[index] = nil
                differing.append(self.readers[index])
            case .some: break
            }
        }
        guard differing.isEmpty else { return .fetchRecords(differing) }
        return isComplete ? .complete : .wait
    }

    // MARK: - The result

    /// The failure to report if fewer replicas have answered than R or PR requires.
    func shortage(of needs: (all: Int, primaries: Int)) -> Failure? {
        var all = 0
        var primaries = 0
        for (node, answer) in zip(self.readers, self.answers) where answer?.isReading ?? false {
            all += 1
            if self.owner(replacedBy: node) == nil { primaries += 1 }
        }
        if all < needs.all { return .unavailable(needed: UInt8(needs.all), got: UInt8(all)) }
        return primaries < needs.primaries ? .unavailable(needed: UInt8(needs.primaries), got: UInt8(primaries)) : nil
    }

    /// The merge of all answers, and the owners whose records differ from it. The record is empty for a missing key.
    /// Nil if the records differ and one of them cannot be decoded.
    var result: (record: ByteBuffer, stale: [(node: NodeID, stored: ByteBuffer)])? {
        var merged: ByteBuffer?
        var hasDifferences = false
        for case .record(let record) in self.answers where record != merged {
            guard let known = merged else {
                merged = record
                continue
            }
            guard var siblings = try? Siblings(encoded: known), let other = try? Siblings(encoded: record) else {
                return nil
            }
            siblings.merge(other)
            merged = siblings.encoded
            hasDifferences = true
        }
        let record = merged ?? ByteBuffer()
        return (record, hasDifferences || self.answers.contains(.absent) ? self.owners(differingFrom: record) : [])
    }

    private func owners(differingFrom record: ByteBuffer) -> [(node: NodeID, stored: ByteBuffer)] {
        zip(self.readers, self.answers).compactMap { node, answer in
            guard self.owner(replacedBy: node) == nil else { return nil }
            // A digest that was not replaced by a record matches the first answer.
            let reported = if case .digest = answer { self.answers[0] } else { answer }
            switch reported {
            case .record(let stored): return stored == record ? nil : (node, stored)
            case .absent: return record.readableBytes == 0 ? nil : (node, ByteBuffer())
            default: return nil
            }
        }
    }

    /// Checks the invariants that hold while the replicas are being read.
    func checkInvariants() throws(InvariantViolation) {
        try requireTotal("answers to a locked read", self.answers.count, recounted: self.readers.count)
    }
}

extension FetchOutcome {
    /// Whether the outcome reports the replica's contents, as opposed to a failure.
    var isReading: Bool {
        switch self {
        case .record, .digest, .absent: true
        case .corrupt, .overloaded: false
        }
    }
}
