public import GyreBase
public import GyreCausality
public import GyreMessages
public import NIOCore

/// One key as it was read, together with the changes made since. It checks types, overflows and sizes, and builds the
/// write, for every protocol.
///
/// The changes of several consecutive commands result in a single write.
public struct KeyState: Sendable {
    enum Edit {
        case none
        /// Only the expiry was changed.
        case expiry
        /// This amount was added to a counter.
        case sum(Int64)
        case value
        /// Elements were added to a HyperLogLog.
        case hyperLogLog
        /// The members of a collection were changed.
        case members
    }

    /// The stored value that was read. It is boxed because a `KeyState` is moved often.
    final class Stored: Sendable {
        /// The latest sibling, which is the value that a Redis database shows.
        let version: Version
        let siblings: [Version]
        let journal: CollectionJournal?
        let stringJournal: StringJournal?

        init(_ version: Version, of siblings: [Version], _ journal: CachedJournal?) {
            self.version = version
            self.siblings = siblings
            self.journal = journal?.collection
            self.stringJournal = journal?.string
        }
    }

    /// The data, besides the members, for a write that merges another region's writes. It is boxed like `Stored`.
    final class Replay: Sendable {
        /// The other region's writes that the replay supersedes.
        let context: VersionVector
        /// The merged timestamps and expiry, or nil if the write only merges the local siblings.
        let head: MergedHead?

        init(context: VersionVector, head: MergedHead?) {
            self.context = context
            self.head = head
        }
    }

    /// The longest string.
    public static let valueBytesMax = StringJournal.bytesMax

    public let name: ObjectName
    /// The time at which the key was read, in milliseconds since 1970.
    public private(set) var now: UInt64
    /// The causal context that was read, which the write supersedes.
    public let context: VersionVector
    /// The type of the collection, or nil for a string or a missing key.
    public private(set) var kind: Collection.Kind?
    /// When the key expires, in milliseconds since 1970; nil for never.
    public private(set) var expiry: UInt64?
    /// Whether the stored collection has no visible members, in which case the key does not exist. Either all its
    /// fields have expired, or concurrent writes have together removed all members.
    public private(set) var isHollow = false
    /// Whether a command has asked for `hashOrder`.
    private(set) var isScanned = false
    /// The lock under which the key was read.
    public var lock: RequestID?
    /// The size limits for collections in the key's bucket.
    public var limits = CollectionLimits.ordinary
    /// The default TTL of the key's bucket in milliseconds. It applies when a value is created or replaced.
    var defaultTTL: UInt64?

    let stored: Stored?
    /// The stored bytes, or nil if the key does not exist. Empty after a head-only read, for a changed collection, and
    /// if `pages` is set.
    private(set) var value: ByteBuffer?
    /// The string, if it was read from a journal or is large and was changed in part.
    @Indirect private(set) var pages: PagedString?
    /// The ranges of `pages` written since the journal was read, or nil if the string does not continue a journal.
    private(set) var writtenRanges: [Range<Int>]?
    /// The collection, which is decoded on first access.
    @Indirect private(set) var members: Collection?
    private(set) var edit = Edit.none
    /// Whether the value that was read has been replaced or deleted entirely.
    private(set) var isReplaced = false
    /// Whether a command has stored a string that does not build on the value that was read.
    private(set) var isOverwritten = false
    /// Whether a command has set or removed the TTL.
    private(set) var hasNewLifetime = false
    /// Whether the key is a segment of a long list.
    var isSegment = false
    /// Whether the key must be written even though no command has changed it. See `touch` and `replay`.
    private(set) var isTouched = false
    /// Whether the expiry of a stored field, or a new expiry, was compared with the current time. This needs a flag
    /// because an expiry in the past can delete or replace the key, and then leaves no other trace.
    private var hasJudgedExpiry = false
    /// Whether a command has changed the members without making the collection smaller.
    private(set) var hasGrown = false
    /// Whether the write may use a full disk's reserve. This applies to commands that Redis allows when out of memory.
    var mayUseReserve = false
    /// Set if the key is written on behalf of another region instead of a client.
    private(set) var replay: Replay?
    /// The metadata of the string that was last stored with `put`.
    private(set) var metadata = VersionMetadata.none

    /// Whether the key's stream has changed in a way that must wake blocked readers.
    var concernsReaders = false

    /// A counter that orders the accesses to keys within the transaction, set at each access to this key. `changedAt`
    /// and the three fields after it store its value, or 0 for never. `Transaction.stages` orders the writes by them.
    var access = 1
    private(set) var changedAt = 0
    /// The values of `access` when the key last gained a member, gave up data that may move to another key, and was
    /// deleted.
    private(set) var gainedAt = 0
    private(set) var handedOverAt = 0
    private(set) var removedAt = 0

    /// Decodes the node's response to a get. `journal` decodes a journal, and may continue one that the caller has
    /// cached.
    ///
    /// A read without a lock passes its start time as `fieldsAt`, which replaces `now` for a hash with expiring fields.
    /// A field that expires later may have received a new TTL since the replicas were read.
    public init(
        _ response: ClientResponse, _ name: ObjectName, at now: WallTime, fieldsAt: WallTime? = nil,
        isHead: Bool = false,
        journal: (Version) -> CachedJournal? = { $0.isStringJournal ? CachedJournal($0) : nil }
    ) throws(Failure) {
        switch response {
        case .notFound(let context): self.init(name, at: now, context: context, stored: nil)
        case .found(let record):
            guard let siblings = try? Siblings(encoded: record) else { throw .corrupt }
            let stored = siblings.showingLatest().versions.first.map { latest in
                Stored(latest, of: siblings.versions, isHead || latest.journal == nil ? nil : journal(latest))
            }
            self.init(name, at: now, context: siblings.context, stored: stored)
            if let stored { try self.show(stored, fieldsAt: fieldsAt, isHead: isHead) }
        case .failed(let failure): throw failure
        default: throw .unexpectedResponse
        }
    }

    private init(_ name: ObjectName, at now: WallTime, context: VersionVector, stored: Stored?) {
        self.name = name
        self.now = now.milliseconds
        self.context = context
        self.stored = stored
    }

    private mutating func show(_ stored: Stored, fieldsAt: WallTime?, isHead: Bool) throws(Failure) {
        self.kind = stored.version.collectionKind
        if let journal = stored.journal { self.members = journal.all }
        // A deleted counter or collection is stored as an expired value. Hide it even if the clock is far behind.
        guard !stored.version.metadata.isEnding else { return }
        (self.value, self.expiry) = (stored.version.value, stored.version.expiry?.milliseconds)
        if !isHead, stored.version.isStringJournal {
            guard let string = stored.stringJournal?.string else { throw .corrupt }
            self.value = ByteBuffer()
            self.pages = string
            self.writtenRanges = []
        }
        if self.kind != nil, !isHead { self.judgeMembers(at: fieldsAt) }
    }

    /// Decodes the collection, and marks the key as absent if it has no visible members.
    private mutating func judgeMembers(at fieldsAt: WallTime?) {
        guard (try? self.load(byName: true)) != nil else { return }
        self.hasJudgedExpiry = self.members?.hasExpiringMembers ?? false
        if self.hasJudgedExpiry, let fieldsAt { self.now = min(self.now, fieldsAt.milliseconds) }
        guard self.hasJudgedExpiry ? self.members?.isEmpty(at: self.now) == true : self.members?.size == 0 else {
            return
        }
        (self.isHollow, self.isReplaced, self.value, self.kind, self.expiry) = (true, true, nil, nil, nil)
    }

    // MARK: - Reading

    /// Whether the key has a value.
    public var exists: Bool { self.value != nil }
    /// The remaining TTL in milliseconds, or nil if the key does not expire.
    public var ttl: UInt64? { self.expiry.map { $0 - min($0, self.now) } }
    /// The approximate stored size of the value.
    public var bytes: Int {
        guard let value = self.value else { return 0 }
        return self.members?.bytes ?? self.pages?.count ?? value.readableBytes
    }
    /// The approximate memory use of the value.
    var footprint: Int {
        let items = self.members?.size ?? self.writtenRanges?.count ?? 0
        return self.bytes + items * Reservation.itemBytes
    }

    /// Returns `bytes` and `footprint`. It is `mutating` so that an element of an array is not copied for the call.
    mutating func measure() -> (bytes: Int, footprint: Int) { (self.bytes, self.footprint) }

    /// See `Transaction.measureRoom`.
    mutating func measureRoom() -> (kind: Collection.Kind?, bytes: Int) {
        (self.kind, (self.exists ? self.collectionBytesMax : Collection.bytesMax) - self.bytes)
    }

    /// Returns the `footprint` of a string that is written whole or of a collection that was replaced, and otherwise 0.
    mutating func measureRewrite() -> Int {
        let isWhole = self.kind == nil ? self.writtenRanges == nil : self.isReplaced
        return isWhole && self.isChanged ? self.footprint : 0
    }

    /// The dot of the value that was read, or nil if the key did not exist. Every write gives the key a new stamp.
    public var stamp: Dot? {
        self.isHollow || self.stored?.version.metadata.isEnding ?? true ? nil : self.stored?.version.dot
    }

    /// The timestamp of the latest write that was read.
    public var date: HybridTime? { self.stored?.version.time }

    /// The `KeyVersion` that identifies what was read.
    public var version: KeyVersion { KeyVersion(stamp: self.stamp, context: self.context) }

    /// Whether the key was written since `earlier` was read. Deleted, hidden and uncommitted writes count too.
    public func isChanged(since earlier: KeyVersion) -> Bool {
        self.isChanged || self.stamp != earlier.stamp || !earlier.context.descends(from: self.context)
    }

    /// Returns the collection of type `kind`, which is empty if the key does not exist. Pass `byName` if members are
    /// not accessed by index or rank.
    public mutating func collection(_ kind: Collection.Kind, byName: Bool = false) throws(KeyError) -> Collection {
        let all = try self.head(kind, byName: byName)
        guard byName || !all.isLong else { throw .longList }
        return all
    }

    /// Returns the list. Unlike `collection`, this accepts a long list, so the caller must handle segments.
    public mutating func list() throws(KeyError) -> Collection { try self.head(.list, byName: false) }

    private mutating func head(_ kind: Collection.Kind, byName: Bool) throws(KeyError) -> Collection {
        guard self.exists else { return Collection(kind) }
        guard self.kind == kind else { throw .wrongType }
        try self.load(byName: byName)
        return self.members ?? Collection(kind)
    }

    /// Returns the members in scan order, or nil if the collection has not been decoded.
    public mutating func hashOrder() -> Ranking? {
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

    private var defaultExpiry: UInt64? { self.defaultTTL.map { self.now + min($0, .max - self.now) } }
    /// The expiry after a change that keeps the TTL, and that creates the key if it does not exist.
    private var keptExpiry: UInt64? { self.exists ? self.expiry : self.defaultExpiry }

    /// Stores a string. If `expiry` is nil, the bucket's default TTL applies.
    public mutating func put(_ value: ByteBuffer, expiry: UInt64? = nil, metadata: VersionMetadata = .none)
        throws(KeyError)
    {
        try self.store(value, expiry: expiry ?? self.defaultExpiry, metadata: metadata)
    }

    /// Stores a string, and keeps the TTL.
    public mutating func putKeepingTTL(_ value: ByteBuffer) throws(KeyError) {
        try self.store(value, expiry: self.keptExpiry)
    }

    /// Stores a string that was computed from the current one, and keeps the TTL.
    public mutating func update(to value: ByteBuffer) throws(KeyError) {
        try self.assign(value, expiry: self.keptExpiry)
    }

    /// Stores a string, which never expires if `expiry` is nil.
    mutating func store(_ value: ByteBuffer, expiry: UInt64?, metadata: VersionMetadata = .none) throws(KeyError) {
        try self.assign(value, expiry: expiry, metadata: metadata)
        self.isOverwritten = true
    }

    private mutating func assign(_ value: ByteBuffer, expiry: UInt64?, metadata: VersionMetadata = .none)
        throws(KeyError)
    {
        guard value.readableBytes <= Self.valueBytesMax else { throw .valueTooLarge(limit: Self.valueBytesMax) }
        self.metadata = metadata
        self.pages = nil
        self.writtenRanges = nil
        (self.value, self.expiry, self.kind, self.members) = (value, expiry, nil, nil)
        (self.edit, self.changedAt) = (.value, self.access)
    }

    /// Stores a HyperLogLog that includes all elements of the current one, and keeps the TTL.
    public mutating func extend(to all: HyperLogLog) throws(KeyError) {
        let followsSet = if case .value = self.edit { self.exists } else { false }
        try self.update(to: all.encoded)
        if !followsSet { self.edit = .hyperLogLog }
    }

    /// Writes `bytes` into the string at `offset`, padding a shorter string with zeros. Returns the new length.
    @discardableResult
    public mutating func write(_ bytes: ByteBuffer, at offset: Int64) throws(KeyError) -> Int {
        guard self.kind == nil else { throw .wrongType }
        guard offset <= Self.valueBytesMax - bytes.readableBytes, self.bytes <= Self.valueBytesMax else {
            throw .valueTooLarge(limit: Self.valueBytesMax)
        }
        let range = Int(offset)..<Int(offset) + bytes.readableBytes
        let isLarge = max(self.bytes, range.upperBound) > StringJournal.thresholdBytes
        self.expiry = self.keptExpiry
        // The value is taken out, because a second reference would make each change copy it.
        var value = self.value.take() ?? ByteBuffer()
        guard isLarge else {
            value.overwrite(with: bytes, at: range.lowerBound)
            try self.assign(value, expiry: self.expiry)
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

    /// Copies the value and the expiry of another key, which must exist.
    public mutating func put(copyOf other: KeyState) throws(KeyError) {
        var other = other
        guard let kind = other.kind else {
            try self.store(other.value ?? ByteBuffer(), expiry: other.expiry)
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

    /// Adds to a counter and returns the sum. A missing key counts as 0, and the TTL is kept.
    @discardableResult
    public mutating func increment(by change: Int64) throws(KeyError) -> Int64 {
        let (sum, overflow) = (try self.integer() ?? 0).addingReportingOverflow(change)
        guard !overflow else { throw .overflow }
        if !self.exists { self.edit = .none }
        self.expiry = self.keptExpiry
        (self.value, self.changedAt) = (ByteBuffer(string: String(sum)), self.access)
        switch self.edit {
        case .none, .expiry: self.edit = .sum(change)
        case .sum(let before) where !before.addingReportingOverflow(change).overflow: self.edit = .sum(before + change)
        case .sum, .value, .hyperLogLog, .members: self.edit = .value
        }
        return sum
    }

    /// Changes the collection of type `kind`. If no member is left, the key is deleted.
    public mutating func change<Result>(
        _ kind: Collection.Kind, byName: Bool = false, _ body: (inout Collection) -> Result
    ) throws(KeyError) -> Result {
        guard !self.exists || self.kind == kind else { throw .wrongType }
        if self.exists { try self.load(byName: byName) }
        let now = self.now
        let stored = self.exists ? self.members?.apply(body, at: now) : nil
        let (result, effect) = stored ?? self.createMembers(kind, body)
        switch effect {
        case .unchanged: break
        case .emptied: self.remove()
        case .changed(let hasPut, let hasShrunk):
            if hasPut { self.gainedAt = self.access }
            if !hasShrunk { self.hasGrown = true }
            self.expiry = self.keptExpiry
            (self.value, self.kind) = (ByteBuffer(), kind)
            (self.edit, self.changedAt) = (.members, self.access)
        }
        return result
    }

    /// Lets `body` fill a new collection, and keeps that unless it remains empty.
    private mutating func createMembers<Result>(_ kind: Collection.Kind, _ body: (inout Collection) -> Result) -> (
        Result, MembersEffect
    ) {
        var members = Collection(kind)
        let (result, effect) = members.apply(body, at: self.now)
        if case .changed = effect { self.members = members }
        return (result, effect)
    }

    /// Sets the expiry of an existing key, or removes it if `expiry` is nil. An expiry in the past deletes the key.
    public mutating func expire(at expiry: UInt64?) {
        if let expiry, self.isPast(expiry) { return self.remove() }
        (self.expiry, self.changedAt, self.hasNewLifetime) = (expiry, self.access, true)
        if case .none = self.edit { self.edit = .expiry }
    }

    /// Whether an expiry that a command wants to set has already passed. From then on the key `dependsOnTime`.
    public mutating func isPast(_ expiry: UInt64) -> Bool {
        self.hasJudgedExpiry = true
        return expiry <= self.now
    }

    /// Whether the results of the commands on this key could differ if the current time were different.
    var dependsOnTime: Bool {
        self.hasJudgedExpiry || self.expiry != nil || self.members?.hasExpiringMembers ?? false
    }

    /// Deletes the key, if it exists.
    public mutating func remove() {
        guard self.exists else { return }
        (self.value, self.expiry, self.kind, self.members) = (nil, nil, nil, nil)
        self.pages = nil
        self.writtenRanges = nil
        (self.edit, self.changedAt, self.removedAt) = (.value, self.access, self.access)
        (self.isReplaced, self.hasNewLifetime) = (true, false)
    }

    /// Notes that the data removed next may move to another key. That other key must then be written first.
    public mutating func noteHandOver() { if self.exists { self.handedOverAt = self.access } }

    /// Makes a collection without visible members expire, so that it disappears from listings. It is not deleted,
    /// because a delete could not be undone when a wrong clock is corrected.
    mutating func retire() {
        guard self.isHollow, case .none = self.edit else { return }
        self.isReplaced = false
        (self.value, self.kind, self.expiry, self.edit) = (
            ByteBuffer(), self.stored?.version.collectionKind, self.now + 1, .expiry
        )
    }

    /// Forces a write of the unchanged key, so that no earlier, unfinished write can still change the value that was
    /// read.
    mutating func touch() {
        if !self.isChanged, self.context != VersionVector() { (self.edit, self.isTouched) = (.expiry, true) }
    }

    /// Sets the collection that results from merging another region's writes, or from merging the local siblings.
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

    /// Replaces the list with another representation of the same elements.
    public mutating func replaceMembers(with list: Collection) { self.members = list }

    /// Whether the key is a collection above the size limit that has grown. Growth is measured against `bytes`, or
    /// against the stored size if `bytes` is nil.
    public func isTooLarge(after bytes: Int? = nil) -> Bool {
        guard let kind = self.kind,
            self.bytes > (kind == .stream ? self.limits.streamBytesMax : self.collectionBytesMax)
        else {
            return false
        }
        if let bytes { return self.bytes > bytes }
        guard let before = self.stored.flatMap({ $0.journal?.all ?? Collection($0.version) }) else { return true }
        // A pop can make a segment reference one byte longer, which must not count as growth.
        if kind == .list, let list = self.members, list.length < before.length,
            list.unsealedBytes <= before.unsealedBytes
        {
            return false
        }
        return self.bytes > before.bytes
    }
}

extension Collection {
    /// Adds to a hash field and returns the sum. A missing field counts as 0, and the field's TTL is kept.
    @discardableResult
    public mutating func increment(_ field: ByteBuffer, by change: Int64, at now: UInt64) throws(KeyError) -> Int64 {
        guard let number = self.value(of: field, at: now).map(Counter.number) ?? 0 else { throw .notInteger }
        let (sum, overflow) = number.addingReportingOverflow(change)
        guard !overflow else { throw .overflow }
        self.add(change, to: field, at: now)
        return sum
    }
}
