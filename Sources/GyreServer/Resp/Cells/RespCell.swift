import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore

/// One key between being read and being written back: what commands find there, and what they leave.
///
/// Several commands may go over it, one after the other, and lead to one write. Pure value.
struct RespCell {
    private enum Change {
        case none
        /// The same value, with another life.
        case life
        /// So much was added to a number.
        case sum(Int64)
        case value
        /// Members of a collection.
        case members
    }

    /// Boxed, as most cells have none and all are copied.
    private final class Journal: Sendable {
        let read: CollectionJournal

        init(_ read: CollectionJournal) { self.read = read }
    }

    /// Fields of a hash are removed so many milliseconds after their end, so that a clock that is ahead for a moment removes none.
    private static let endedMargin: UInt64 = 120_000

    /// The value; nil where there is nothing. Empty where only what is around it was read, and for a collection that was changed.
    private(set) var value: ByteBuffer?
    /// What it is, if it is a collection.
    private(set) var kind: Collection.Kind?
    /// The collection, as soon as somebody has looked at it.
    private var members: Collection?
    /// The journal that was found.
    private var journal: Journal?
    /// When the value ends, in milliseconds since 1970; nil for never.
    private(set) var end: UInt64?
    /// The cluster's time as the key was read, in milliseconds since 1970.
    let now: UInt64
    private let found: RespObject?
    private let context: VersionVector
    private var change = Change.none
    /// Whether it was empty in between, so that a command of the same step may have found nothing.
    private var wasRemoved = false
    /// Whether a command has put a member into it, and whether one has taken out what may go to another key. `RespCells` orders writes by these.
    var hasGained = false
    var hasHandedOver = false

    init(_ found: RespObject?, _ context: VersionVector, at now: WallTime) {
        self.found = found
        self.context = context
        self.now = now.milliseconds
        self.value = found?.latest.value
        self.end = found?.latest.expiry?.milliseconds
        self.kind = found?.latest.collectionKind
    }

    /// What a node has answered to a get; nil when it has failed.
    init?(_ response: ClientResponse, at now: WallTime) {
        switch response {
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record), let object = RespObject(siblings, at: now) else {
                return nil
            }
            self.init(object, object.context, at: now)
        case .notFound(let context): self.init(nil, context, at: now)
        default: return nil
        }
    }

    /// What names the value that was found: another one has another.
    var stamp: Dot? { self.found?.latest.dot }
    /// How long the value still lives, in milliseconds; nil for ever.
    var left: UInt64? { self.end.map { $0 - min($0, self.now) } }

    /// Stores a value, which lives until `end` or for as long as its bucket says.
    mutating func put(_ value: ByteBuffer, until end: UInt64? = nil) {
        (self.value, self.end, self.change) = (value, end, .value)
        (self.kind, self.members) = (nil, nil)
    }

    /// Takes over what another key holds, with its life.
    mutating func put(copyOf other: RespCell) {
        guard let value = other.value, let kind = other.kind else {
            other.value.map { self.put($0, until: other.end) } ?? self.remove()
            return
        }
        (self.value, self.end, self.change) = (value, other.end, .members)
        (self.kind, self.members) = (kind, other.opened(kind).anew)
        self.hasGained = true
    }

    /// What others may want to hear of it.
    func news(_ name: ObjectName) -> RespNews? {
        self.isFilled ? .filled(name) : self.found != nil && self.value == nil ? .gone(name) : nil
    }

    /// Whether somebody may have waited for what is there now.
    private var isFilled: Bool {
        (self.found == nil || self.wasRemoved) && self.value != nil && (self.kind == .list || self.kind == .sorted)
    }

    // MARK: - Collections

    /// The version that was found, if it is a journal, and how far that goes.
    var journalFound: (Version, JournalMark)? {
        guard self.kind != nil, let version = self.found?.latest, let mark = version.journal else { return nil }
        return (version, mark)
    }

    var isJournal: Bool { self.journal != nil }

    /// Takes what the journal that was found comes to; nil for one that is damaged.
    mutating func take(_ journal: CollectionJournal?) {
        (self.journal, self.members) = (journal.map(Journal.init), journal?.all)
    }

    /// About how many bytes the value is stored in.
    var bytes: Int { self.members?.bytes ?? self.value?.readableBytes ?? 0 }

    /// Whether it is a collection above the limit that has grown since it had so many bytes, or since it was read.
    func isTooLarge(after bytes: Int? = nil) -> Bool {
        guard self.bytes > Collection.bytesMax else { return false }
        return self.bytes > bytes ?? self.journal?.read.all.bytes ?? self.found.flatMap { Collection($0.latest) }?.bytes
            ?? 0
    }

    /// Whether a command for that kind of collection, nil for plain values, can work with what is there.
    func suits(_ kind: Collection.Kind?) -> Bool { self.value == nil || self.kind == kind }

    /// Reads the collection that is there, which is kept for whoever works with it; false when it is damaged. `byName` where no place or rank is
    /// looked at.
    mutating func readMembers(byName: Bool = false) -> Bool {
        if !byName { self.members?.settle() }
        guard self.kind != nil, case .none = self.members, let found = self.found else { return true }
        guard let members = Collection(found.latest) else { return false }
        self.members = members
        return true
    }

    /// The collection of that kind, without members where there is nothing.
    func opened(_ kind: Collection.Kind) -> Collection {
        guard self.value != nil else { return Collection(kind) }
        return self.members ?? self.found.flatMap { Collection($0.latest) } ?? Collection(kind)
    }

    /// Changes the collection of that kind. One without members is not there any more.
    mutating func change<Result>(_ kind: Collection.Kind, _ body: (inout Collection) -> Result) -> Result {
        // No other copy, or each change would make one.
        var members = self.members.take() ?? self.opened(kind)
        let putCount = members.putCount
        let result = body(&members)
        if members.putCount != putCount { self.hasGained = true }
        guard members.isChanged else {
            if self.value != nil { self.members = members }
            return result
        }
        guard !members.isEmpty else {
            self.remove()
            return result
        }
        (self.value, self.kind, self.members, self.change) = (ByteBuffer(), kind, members, .members)
        return result
    }

    /// Adds to the number that is there, which becomes `sum`.
    mutating func add(_ change: Int64, sum: Int64) {
        self.value = ByteBuffer(string: String(sum))
        switch self.change {
        case .none, .life: self.change = .sum(change)
        case .sum(let before): self.change = .sum(before &+ change)
        case .value, .members: break
        }
    }

    /// Gives the value that is there another life. One that is over ends it.
    mutating func live(until end: UInt64?) {
        if let end, end <= self.now { return self.remove() }
        self.end = end
        if case .none = self.change { self.change = .life }
    }

    /// Deletes what is there.
    mutating func remove() {
        self.wasRemoved = true
        (self.value, self.end, self.change) = (nil, nil, .value)
        (self.kind, self.members) = (nil, nil)
    }

    var isChanged: Bool { if case .none = self.change { false } else { true } }

    /// Whether a command has changed it, to something else than nothing where there was nothing.
    var needsWrite: Bool { self.isChanged && (self.value != nil || self.found != nil) }
    /// Whether a collection was found.
    var wasCollection: Bool { self.found?.latest.collectionKind != nil }
    /// Whether it is a collection whose members were changed.
    var hasOtherMembers: Bool { if case .members = self.change { true } else { false } }

    /// What has to be written; nil for nothing.
    func write(_ name: ObjectName, _ id: RequestID, mayAppend: Bool) -> ClientRequest? {
        guard let value = self.value else { return self.found.map { .delete(name, $0, id) } }
        var put = PutRequest(
            id: id, name: name, seen: .given(self.context), value: value,
            timeToLiveMilliseconds: self.end.map { max(1, $0 - min($0, self.now)) })
        switch self.change {
        case .none: return nil
        case .life:
            guard let found = self.found else { return nil }
            // The value keeps its date, so that a `SET` beside this is the later one in either order.
            put.metadata = found.latest.metadata
            put.time = found.latest.time.next
            if let kind = self.kind { self.write(kind, into: &put, mayAppend: mayAppend) }
        case .sum(let change): put.metadata = Tally.adding(change)
        case .members: if let kind = self.kind { self.write(kind, into: &put, mayAppend: mayAppend) }
        case .value: break
        }
        return .put(put)
    }

    private func write(_ kind: Collection.Kind, into put: inout PutRequest, mayAppend: Bool) {
        var members = self.opened(kind)
        members.see(self.context)
        if mayAppend, let entry = self.journal?.read.entry(for: members) {
            (put.value, put.metadata) = entry
            return
        }
        members.removeEnded(by: self.now - min(self.now, Self.endedMargin))
        (put.value, put.metadata) = (members.encoded, kind.metadata)
    }
}
