public import GyreBase
public import NIOCore

/// The part of another region's journal that a region is missing (docs/internals/regions.md#replaying-journals).
public enum MissingEntries: Equatable, Sendable {
    /// The last entries of the journal, possibly none. Replaying them has the same result as joining the whole
    /// collection.
    case entries(ByteBuffer)
    /// An entry depends on a write that the region has not received and that is not in an entry before it.
    case earlierWrites
    /// The region lacks the first entry, or the entries cannot be replayed, so it needs the whole collection.
    case everything
}

extension Version {
    /// Whether this is a journal, or a journal's tail, that another region can merge into its own journal.
    ///
    /// A list is not replayable, because its writes may have to move elements into segments.
    public var isReplayable: Bool {
        guard let kind = self.collectionKind, kind != .list, self.journal != nil else { return false }
        guard Lifetime(self.metadata) != nil, !self.isEnded, !self.isLargeJournal else { return false }
        return self.bytesMissing == 0 || !self.hasHiddenNumbers || self.listsHiddenNumbers
    }

    /// Whether this version's collection has `HiddenNumbers`.
    public var hasHiddenNumbers: Bool { Lifetime(self.metadata)?.hasHidden ?? false }

    /// Whether the collection has `HiddenNumbers`, and each journal entry includes them for the members that it
    /// changes.
    public var listsHiddenNumbers: Bool { Lifetime(self.metadata)?.listsHidden ?? false }

    /// When a client last added to this version's collection. A replay does not change that time.
    public var lastAddition: WallTime { Lifetime(self).date.wall }

    /// The entries of the journal that a replica with this context is missing.
    public func entries(missingIn context: VersionVector) -> MissingEntries {
        var known = context
        var reader = ByteReader(self.value)
        var missingBytes = 0
        while reader.readableBytes > 0 {
            let remainingBytes = reader.readableBytes
            guard let entry = try? JournalEntry(decoding: &reader) else { return .everything }
            if known.covers(entry.dot) { continue }
            if remainingBytes == self.journal?.length { return .everything }
            guard let seen = try? Collection.seen(by: entry) else { return .everything }
            guard known.descends(from: seen) else { return .earlierWrites }
            known.record(entry.dot)
            missingBytes = max(missingBytes, remainingBytes)
        }
        guard known.covers(self.dot), let entries = self.last(missingBytes) else { return .earlierWrites }
        // Entries that omit the `HiddenNumbers` would make the receiver count a removed increment again.
        if missingBytes > 0, self.hasHiddenNumbers, !self.listsHiddenNumbers { return .everything }
        return .entries(entries)
    }
}

/// The timestamps, expiry and `Counter` state of a collection after another region's version was merged into it.
public struct MergedHead: Sendable {
    /// In milliseconds since 1970; nil for never.
    public let expiry: UInt64?
    private let lifetime: Lifetime
    private let tally: Counter
    private let origins: ByteBuffer

    /// Returns nil unless both versions are live at `now` and have the same type.
    public init?(_ local: Version, _ remote: Version, remoteContext: VersionVector, at now: WallTime) {
        guard Lifetime(local.metadata) != nil, local.collectionKind == remote.collectionKind else { return nil }
        let heads = Heads(remoteContext.covers(local.dot) ? [remote] : [local, remote], at: now)
        guard let lifetime = heads.lifetime, heads.all.allSatisfy(\.isLive) else { return nil }
        self.expiry = heads.end == .max ? nil : heads.end
        self.lifetime = lifetime
        self.tally = heads.counter
        self.origins = heads.originField
    }

    /// Adds the timestamps, origins and `Counter` state to the metadata of a put. `Heads.prepare` reads these fields.
    public func added(to metadata: VersionMetadata) -> VersionMetadata {
        var controls: [(ControlField, ByteBuffer)] = [(.lifetime, self.lifetime.encoded), (.origin, self.origins)]
        if !self.tally.isEmpty { controls.append((.tally, self.tally.encoded)) }
        return metadata.replacing([.lifetime, .origin, .tally], by: controls)
    }
}

/// Joins that leave `changes` intact, so that their result can be appended to the local journal.
extension Collection {
    /// Merges journal entries into this collection. Returns false if `entries` is malformed.
    ///
    /// This collection must have seen every write that an entry depends on. It is then enough to join the members that
    /// the entry puts or removes.
    public mutating func join(entries: ByteBuffer) -> Bool {
        var reader = ByteReader(entries)
        while reader.readableBytes > 0 {
            guard let entry = try? JournalEntry(decoding: &reader),
                let change = try? Self.change(in: entry, by: Origin(time: entry.time, dot: entry.dot))
            else { return false }
            if self.hasSeen(entry.dot) { continue }
            var theirs = Collection(self.kind, members: change.members, seen: change.seen, dots: [entry.dot])
            theirs.hidden = change.hidden
            self.join(theirs, under: change.members.map(\.key) + change.removed)
        }
        return true
    }

    /// Joins a whole collection. Only the members that the join modifies are recorded in `changes`.
    public mutating func join(whole other: Collection) {
        let keys = self.members.keys(differingFrom: other.members, precedes: Member.keyPrecedes) { $0.isSame(as: $1) }
        self.join(other, under: keys + self.hidden.keys(differingFrom: other.hidden))
    }

    /// Joins only the members with these keys. The caller must ensure that a full join would change no other member.
    private mutating func join(_ other: Collection, under keys: [ByteBuffer]) {
        let keys = Set(keys).sorted { Self.order($0, $1) < 0 }
        var part = self.restricted(to: keys)
        part.joinWithNumbers(other.restricted(to: keys))
        for key in keys { self.adopt(key, from: part) }
        self.see(all: part)
    }

    /// A collection with only the members at `keys`, which must be sorted and unique.
    private func restricted(to keys: [ByteBuffer]) -> Collection {
        var part = Collection(self.kind, members: keys.compactMap(self.member), seen: self.seen, dots: self.dots)
        part.hidden = self.hidden.restricted(to: keys)
        return part
    }

    private mutating func adopt(_ key: ByteBuffer, from joined: Collection) {
        let member = joined.member(key)
        if !Member.areSame(self.member(key), member) { _ = self.change(key, to: member) }
        guard let number = joined.hidden.find(key).number, number.tally != self.hidden.find(key).number?.tally else {
            return
        }
        self.hidden.add(number)
        self.mention(key)
    }

    private mutating func see(all other: Collection) {
        var seen = other.seen
        for dot in other.dots { seen.record(dot) }
        self.see(seen)
    }
}

extension Collection.Member {
    fileprivate static func keyPrecedes(_ a: Self, _ b: Self) -> Bool {
        a.outline == b.outline ? Collection.order(a.key, b.key) < 0 : a.outline < b.outline
    }

    fileprivate static func areSame(_ a: Self?, _ b: Self?) -> Bool {
        guard let a, let b else { return a == nil && b == nil }
        return a.isSame(as: b)
    }

    fileprivate func isSame(as other: Self) -> Bool {
        self.origin == other.origin && self.content == other.content && self.end == other.end
            && (self.rivals ?? []).elementsEqual(other.rivals ?? []) { $0.isSame(as: $1) }
    }
}
