package import GyreBase
package import GyreCausality
package import GyreMessages
package import NIOCore

/// One key as it was read, and what was changed since. It checks types, overflows and sizes, and builds the write, for every protocol.
///
/// Several commands may change it, one after the other, and lead to one write. Pure value.
package struct KeyState: Sendable {
    enum Edit {
        case none
        /// The same value with another expiry.
        case expiry
        /// So much was added to a number.
        case sum(Int64)
        case value
        /// Elements were added to a HyperLogLog.
        case hyperLogLog
        /// Members of a collection.
        case members
    }

    /// What was read. Boxed, as a key state is moved often.
    final class Stored: Sendable {
        /// The latest of the siblings, as a database shows it.
        let version: Version
        let journal: CollectionJournal?
        let stringJournal: StringJournal?

        init(_ version: Version, _ journal: CachedJournal?) {
            self.version = version
            self.journal = journal?.collection
            self.stringJournal = journal?.string
        }
    }

    /// What the write of a replay needs besides the members. Boxed for the same reason.
    final class Replay: Sendable {
        /// The writes that it takes over.
        let context: VersionVector
        /// Nil if it only joins the local siblings.
        let head: MergedHead?

        init(context: VersionVector, head: MergedHead?) {
            self.context = context
            self.head = head
        }
    }

    /// The longest string, once the cluster has adopted `FormatVersion.largeValues`.
    package static let valueBytesMax = StringJournal.bytesMax

    /// The key.
    package let name: ObjectName
    /// The time at which it was read, in milliseconds since 1970.
    package private(set) var now: UInt64
    /// What its write has seen.
    package let context: VersionVector
    /// The type of collection; nil for a string, and where there is nothing.
    package private(set) var kind: Collection.Kind?
    /// When the key expires, in milliseconds since 1970; nil for never.
    package private(set) var expiry: UInt64?
    /// Whether a collection was read that shows no member: all fields have expired, or two sides have each removed what the other left. The key
    /// does not exist then.
    package private(set) var isHollow = false
    /// Whether a command has asked for `hashOrder`.
    private(set) var isScanned = false
    /// The lock under which it was read.
    package var lock: RequestID?
    /// The newest format that its write may use.
    var format = FormatVersion.first
    /// How large the collections of its bucket may grow.
    package var limits = CollectionLimits.ordinary

    let stored: Stored?
    /// Nil where there is nothing. Empty where only the head was read, for a collection that was changed, and for `pages`.
    private(set) var value: ByteBuffer?
    /// The string, if it was read from a journal or is large and was changed in part.
    private(set) var pages: PagedString?
    /// The bytes of `pages` that were written since its journal was read; nil if the string does not continue a journal.
    private(set) var writtenRanges: [Range<Int>]?
    /// The collection, as soon as somebody has looked at it.
    private(set) var members: Collection?
    private(set) var edit = Edit.none
    /// Whether nothing of what was read remains.
    private(set) var isReplaced = false
    /// Whether a command has set or removed the TTL.
    private(set) var hasNewLifetime = false
    /// Whether it was read as a part of a long list.
    var isSegment = false
    /// Whether it is written for the write's sake.
    private(set) var isTouched = false
    /// Whether the expiry of a field that was read, or a new expiry, was compared with the time. One in the past can delete or replace
    /// the key, and so leaves no other trace.
    private var hasJudgedExpiry = false
    /// Whether a command has changed its members without making it smaller.
    private(set) var hasGrown = false
    /// Whether its commands are of those that Redis runs when it is full.
    var mayUseReserve = false
    /// Set if it is written for another region's sake, and not for a client.
    private(set) var replay: Replay?
    /// That of a string which was put.
    private(set) var metadata = VersionMetadata.none

    /// Whether a client that is blocked on the stream under this key may now get another reply.
    var concernsReaders = false

    /// Counts accesses within a transaction, which orders its writes by the four marks below; 0 stands for never.
    var access = 1
    private(set) var changedAt = 0
    /// When it last gained a member, gave up what may go to another key, and was deleted.
    private(set) var gainedAt = 0
    private(set) var handedOverAt = 0
    private(set) var removedAt = 0

    /// What a node has replied to a get. `journal` reads a journal on from what the caller knows of it.
    ///
    /// A read without a lock passes its start as `fieldsAt`, which replaces `now` for a hash with expiring fields. A field
    /// that expires later may have received a new TTL since the replicas were read.
    package init(
        _ response: ClientResponse, _ name: ObjectName, at now: WallTime, fieldsAt: WallTime? = nil,
        isHead: Bool = false,
        journal: (Version) -> CachedJournal? = { $0.isStringJournal ? CachedJournal($0) : nil }
    ) throws(Failure) {
        (self.name, self.now) = (name, now.milliseconds)
        switch response {
        case .notFound(let context): (self.context, self.stored) = (context, nil)
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record), let latest = siblings.showingLatest().versions.first
            else { throw .corrupt }
            self.kind = latest.collectionKind
            let stored = Stored(latest, isHead || latest.journal == nil ? nil : journal(latest))
            (self.context, self.stored, self.members) = (siblings.context, stored, stored.journal?.all)
            // A delete of a counter or a collection is stored as a value that has expired, which a clock that is far behind shows.
            guard !latest.metadata.isEnding else { return }
            (self.value, self.expiry) = (latest.value, latest.expiry?.milliseconds)
            if !isHead, latest.isStringJournal {
                guard let string = stored.stringJournal?.string else { throw .corrupt }
                self.value = ByteBuffer()
                self.pages = string
                self.writtenRanges = []
            }
            guard self.kind != nil, !isHead, (try? self.load(byName: true)) != nil else { return }
            self.hasJudgedExpiry = self.members?.hasExpiringMembers ?? false
            if self.hasJudgedExpiry, let fieldsAt { self.now = min(self.now, fieldsAt.milliseconds) }
            guard self.members?.isEmpty(at: self.now) ?? false else { return }
            (self.isHollow, self.isReplaced, self.value, self.kind, self.expiry) = (true, true, nil, nil, nil)
        case .failed(let failure): throw failure
        default: throw .unexpectedResponse
        }
    }

    // MARK: - Reading

    /// Whether the key has a value.
    package var exists: Bool { self.value != nil }
    /// Its TTL in milliseconds; nil for none.
    package var ttl: UInt64? { self.expiry.map { $0 - min($0, self.now) } }
    /// About how many bytes the value is stored in.
    package var bytes: Int {
        guard let value = self.value else { return 0 }
        return self.members?.bytes ?? self.pages?.count ?? value.readableBytes
    }
    /// The longest string that may be stored.
    package var stringBytesMax: Int { StringJournal.bytesMax(in: self.format) }
    /// About what the value takes in memory.
    var footprint: Int {
        let items = self.members?.count(at: 0) ?? self.writtenRanges?.count ?? 0
        return self.bytes + items * Reservation.itemBytes
    }

    /// Returns `bytes` and `footprint`. It is `mutating` so that an element of an array is not copied for the call.
    mutating func measure() -> (bytes: Int, footprint: Int) { (self.bytes, self.footprint) }

    /// Returns the `footprint` of a string that is written whole or of a collection that was replaced, and otherwise 0.
    mutating func measureRewrite() -> Int {
        let isWhole = self.kind == nil ? self.writtenRanges == nil : self.isReplaced
        return isWhole && self.isChanged ? self.footprint : 0
    }

    /// Names the value that was read: any write gives the key another stamp.
    package var stamp: Dot? {
        self.isHollow || self.stored?.version.metadata.isEnding ?? true ? nil : self.stored?.version.dot
    }

    /// The date of the latest write that was read.
    package var date: HybridTime? { self.stored?.version.time }

    /// What was read, without the value.
    package var version: KeyVersion { KeyVersion(stamp: self.stamp, context: self.context) }

    /// Whether the key was written since `earlier` was read, also by a write that is deleted, hidden or not stored yet.
    package func isChanged(since earlier: KeyVersion) -> Bool {
        self.isChanged || self.stamp != earlier.stamp || !earlier.context.descends(from: self.context)
    }

    /// The collection of that type, without members where there is nothing. `byName` where no place or rank is looked at.
    package mutating func collection(_ kind: Collection.Kind, byName: Bool = false) throws(KeyError) -> Collection {
        let all = try self.head(kind, byName: byName)
        guard byName || !all.isLong else { throw .longList }
        return all
    }

    /// The same for who knows that a list may be long.
    package mutating func list() throws(KeyError) -> Collection { try self.head(.list, byName: false) }

    private mutating func head(_ kind: Collection.Kind, byName: Bool) throws(KeyError) -> Collection {
        guard self.exists else { return Collection(kind) }
        guard self.kind == kind else { throw .wrongType }
        try self.load(byName: byName)
        return self.members ?? Collection(kind)
    }

    /// The members of a collection that was looked at, in the order in which they are scanned.
    package mutating func hashOrder() -> Ranking? {
        self.isScanned = true
        return self.members?.hashOrder()
    }

    private mutating func load(byName: Bool) throws(KeyError) {
        if !byName { self.members?.settle() }
        guard case .none = self.members else { return }
        guard let members = self.stored.flatMap({ Collection($0.version) }) else { throw .corrupt }
        self.members = members
    }

    // MARK: - Changing

    /// Stores a string, which lives until `expiry` or for as long as its bucket says.
    package mutating func put(_ value: ByteBuffer, expiry: UInt64? = nil, metadata: VersionMetadata = .none)
        throws(KeyError)
    {
        guard value.readableBytes <= self.stringBytesMax else { throw .valueTooLarge(limit: self.stringBytesMax) }
        self.metadata = metadata
        self.pages = nil
        self.writtenRanges = nil
        (self.value, self.expiry, self.kind, self.members) = (value, expiry, nil, nil)
        (self.edit, self.changedAt) = (.value, self.access)
    }

    /// Stores a HyperLogLog that has all elements of the one that is there, and keeps the TTL.
    package mutating func extend(to all: HyperLogLog) throws(KeyError) {
        let followsSet = if case .value = self.edit { self.exists } else { false }
        try self.put(all.encoded, expiry: self.expiry)
        if !followsSet { self.edit = .hyperLogLog }
    }

    /// Writes `bytes` into a string at an offset, with zeros before them where it is shorter; returns its length.
    @discardableResult
    package mutating func write(_ bytes: ByteBuffer, at offset: Int64) throws(KeyError) -> Int {
        guard self.kind == nil else { throw .wrongType }
        guard offset <= self.stringBytesMax - bytes.readableBytes, self.bytes <= self.stringBytesMax else {
            throw .valueTooLarge(limit: self.stringBytesMax)
        }
        let range = Int(offset)..<Int(offset) + bytes.readableBytes
        let isLarge = max(self.bytes, range.upperBound) > StringJournal.thresholdBytes
        // The value is taken out, because a second reference would make each change copy it.
        var value = self.value.take() ?? ByteBuffer()
        guard isLarge else {
            value.overwrite(with: bytes, at: range.lowerBound)
            try self.put(value, expiry: self.expiry)
            return value.readableBytes
        }
        if self.pages == nil { self.pages = PagedString(value) }
        self.pages?.overwrite(with: bytes, at: range.lowerBound)
        self.writtenRanges?.append(range)
        self.value = ByteBuffer()
        self.metadata = .none
        self.edit = .value
        self.changedAt = self.access
        return self.bytes
    }

    /// Takes over the value and the expiry of another key, which exists.
    package mutating func put(copyOf other: KeyState) throws(KeyError) {
        var other = other
        guard let kind = other.kind else {
            try self.put(other.value ?? ByteBuffer(), expiry: other.expiry)
            self.pages = other.pages
            return
        }
        guard kind == .list || other.bytes <= TransactionLimits.bytesMax else { throw .largeCollection(.notCopied) }
        self.pages = nil
        self.writtenRanges = nil
        self.members = try other.collection(kind, byName: true).copied
        self.hasGrown = true
        (self.value, self.expiry, self.kind) = (ByteBuffer(), other.expiry, kind)
        (self.edit, self.changedAt, self.gainedAt) = (.members, self.access, self.access)
        (self.isReplaced, self.hasNewLifetime) = (true, other.expiry != nil)
    }

    /// Adds to a counter, which begins at 0 and keeps its TTL; returns the sum.
    @discardableResult
    package mutating func increment(by change: Int64) throws(KeyError) -> Int64 {
        let (sum, overflow) = (try self.integer() ?? 0).addingReportingOverflow(change)
        guard !overflow else { throw .overflow }
        if !self.exists { self.edit = .none }
        (self.value, self.changedAt) = (ByteBuffer(string: String(sum)), self.access)
        switch self.edit {
        case .none, .expiry: self.edit = .sum(change)
        case .sum(let before) where !before.addingReportingOverflow(change).overflow: self.edit = .sum(before + change)
        case .sum, .value, .hyperLogLog, .members: self.edit = .value
        }
        return sum
    }

    /// Changes the collection of that type. One without members does not exist any more.
    package mutating func change<Result>(
        _ kind: Collection.Kind, byName: Bool = false, _ body: (inout Collection) -> Result
    ) throws(KeyError) -> Result {
        guard !self.exists || self.kind == kind else { throw .wrongType }
        if self.exists { try self.load(byName: byName) }
        // No other copy, or each change would make one.
        var members = (self.exists ? self.members.take() : nil) ?? Collection(kind)
        let before = members.changeCount
        let putCount = members.putCount
        let extent = members.extent
        let result = body(&members)
        if members.changeCount == before {
            if self.exists { self.members = members }
        } else if members.isEmpty(at: self.now) {
            self.remove()
        } else {
            if members.putCount != putCount { self.gainedAt = self.access }
            if members.extent >= extent { self.hasGrown = true }
            (self.value, self.kind, self.members) = (ByteBuffer(), kind, members)
            (self.edit, self.changedAt) = (.members, self.access)
        }
        return result
    }

    /// Gives a key that exists another expiry; nil for none. One in the past deletes it.
    package mutating func expire(at expiry: UInt64?) {
        if let expiry, self.isPast(expiry) { return self.remove() }
        (self.expiry, self.changedAt, self.hasNewLifetime) = (expiry, self.access, true)
        if case .none = self.edit { self.edit = .expiry }
    }

    /// Whether an expiry that a command wants to set has already passed. From then on the key `dependsOnTime`.
    package mutating func isPast(_ expiry: UInt64) -> Bool {
        self.hasJudgedExpiry = true
        return expiry <= self.now
    }

    /// Whether another time could have led to another result of what was done with the key.
    var dependsOnTime: Bool {
        self.hasJudgedExpiry || self.expiry != nil || self.members?.hasExpiringMembers ?? false
    }

    /// Deletes the key, if it exists.
    package mutating func remove() {
        guard self.exists else { return }
        (self.value, self.expiry, self.kind, self.members) = (nil, nil, nil, nil)
        self.pages = nil
        self.writtenRanges = nil
        (self.edit, self.changedAt, self.removedAt) = (.value, self.access, self.access)
        (self.isReplaced, self.hasNewLifetime) = (true, false)
    }

    /// Notes that what is taken out now may go to another key, which is then written first.
    package mutating func noteHandOver() { if self.exists { self.handedOverAt = self.access } }

    /// Lets a hollow collection expire, so that listings lose it. A delete could not be undone by a clock that is set right.
    mutating func retire() {
        guard self.isHollow, case .none = self.edit else { return }
        self.isReplaced = false
        (self.value, self.kind, self.expiry, self.edit) = (
            ByteBuffer(), self.stored?.version.collectionKind, self.now + 1, .expiry
        )
    }

    /// Has it written as it is, so that what was read is final.
    mutating func touch() {
        if !self.isChanged, self.context != VersionVector() { (self.edit, self.isTouched) = (.expiry, true) }
    }

    /// Takes the collection that results from merging another region's writes, or from joining the siblings.
    mutating func replay(_ members: Collection, _ replay: Replay) {
        self.members = members
        self.value = ByteBuffer()
        if let head = replay.head { self.expiry = head.expiry }
        self.replay = replay
        self.edit = .members
        self.changedAt = self.access
        self.hasGrown = true
        self.isTouched = true
    }

    /// Takes another form of the same list.
    package mutating func replaceMembers(with list: Collection) { self.members = list }

    /// Whether it is a collection above the limit that has grown since it had so many bytes, or since it was read.
    package func isTooLarge(after bytes: Int? = nil) -> Bool {
        guard let kind = self.kind,
            self.bytes > (kind == .stream ? self.limits.streamBytesMax : self.collectionBytesMax)
        else {
            return false
        }
        if let bytes { return self.bytes > bytes }
        guard let before = self.stored.flatMap({ $0.journal?.all ?? Collection($0.version) }) else { return true }
        // A pop can add a byte to the reference of a segment.
        if kind == .list, let list = self.members, list.length < before.length,
            list.unsealedBytes <= before.unsealedBytes
        {
            return false
        }
        return self.bytes > before.bytes
    }
}

extension Collection {
    /// A measure that every removal lowers. The head of a long list has as many bytes after a pop as before.
    fileprivate var extent: Int { self.kind == .list ? self.length : self.bytes }

    /// Adds to a field, which begins at 0 and keeps its TTL; returns the sum.
    @discardableResult
    package mutating func increment(_ field: ByteBuffer, by change: Int64, at now: UInt64) throws(KeyError) -> Int64 {
        guard let number = self.value(of: field, at: now).map(Counter.number) ?? 0 else { throw .notInteger }
        let (sum, overflow) = number.addingReportingOverflow(change)
        guard !overflow else { throw .overflow }
        self.add(change, to: field, at: now)
        return sum
    }
}
