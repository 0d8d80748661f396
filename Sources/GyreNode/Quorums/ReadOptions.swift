import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// Describes how much of an object a reader needs, which determines what its replicas are asked for.
struct ReadOptions {
    let headOnly: Bool
    /// Whether the reader can decode a journal, so that the coordinator need not convert it to a plain value.
    let knowsJournals: Bool
    /// Whether the reader expects a large journal, and wants all of it.
    let isLoad: Bool
    /// Replicas omit the journal entries before this mark. If it is nil, they omit nothing.
    var after: JournalMark?
    /// Whether the reader only wants to know if the key has a value, and will not write it.
    let checksExistence: Bool
    /// Whether replicas may omit plain values. Only a get without a lock sets this, until its replicas differ.
    var skipsValues = false
    /// See `GetRequest.isRaw`. A raw reader accepts a journal tail that does not reach back to `after`.
    var isRaw = false
    /// See `GetRequest.hasExpiringFields`.
    var hasExpiringFields = false

    init(headOnly: Bool, journal mark: JournalMark? = nil) {
        let journal = mark == .head ? nil : mark
        self.checksExistence = headOnly && mark == .head
        self.headOnly = headOnly
        self.knowsJournals = journal != nil
        self.isLoad = journal == .whole
        self.after = headOnly ? .start : journal == .whole ? nil : journal
    }

    var depth: ReadDepth { self.skipsValues ? .head : self.after.map { .tail(after: $0) } ?? .record }

    /// The message that asks a replica for its record if `whole` is true, and otherwise for its digest.
    func fetch(_ tag: UInt64, _ name: ObjectName, whole: Bool) -> PeerMessage {
        if self.skipsValues, !whole { return .fetchTail(tag: tag, name: name, after: .head) }
        guard whole, let mark = self.after else { return .fetch(tag: tag, name: name, whole: whole) }
        return .fetchTail(tag: tag, name: name, after: mark)
    }

    /// Whether `record` is a partly read collection whose omitted part may contain numeric fields or scores. A write
    /// that removes the collection needs those numbers, because it must keep them in its metadata for merging with
    /// concurrent increments (docs/internals/causality.md#merging).
    func lacksNumbers(of record: ByteBuffer, at now: WallTime) -> Bool {
        guard self.after != nil, !self.checksExistence, !self.isRaw,
            self.headOnly || Siblings.earliestExpiry(of: record).map({ $0 <= now }) ?? false,
            let version = Siblings(journal: record)?.versions.first
        else { return false }
        return version.bytesMissing != 0 && version.mayHaveNumbers
    }

    /// Whether the replicas' merged record is enough to answer the client. The tail of a large journal always suffices:
    /// a reader that cannot use it requests the whole journal separately, without a lock.
    func suffices(_ record: ByteBuffer) -> Bool {
        self.after != nil && Siblings.largeJournal(in: record) != nil || self.isMet(by: record)
    }

    /// Whether the replicas' merged record contains everything requested. If not, the whole record must be read.
    func isMet(by record: ByteBuffer) -> Bool {
        guard let mark = self.after, (try? Siblings.peek(record))?.hasJournal ?? false,
            let siblings = try? Siblings(encoded: record), siblings.hasTail
        else { return true }
        guard siblings.versions.count == 1 else { return false }
        return self.headOnly || self.isRaw || siblings.versions[0].entries(after: mark) != nil
    }
}
