import GyreCausality
public import NIOCore

/// Consumer groups. These methods require that `reconcile` has merged concurrent writes, as it has inside `change`.
extension StreamState {
    // MARK: - Groups

    /// The groups, sorted by name.
    public var groups: [GroupCursor] { Array(self.all(StreamKey.groups) { GroupCursor($0, $1) }) }

    public func group(_ name: ByteBuffer) -> GroupCursor? {
        self.members.value(of: StreamKey.groups.followed(by: name), at: 0).map { GroupCursor(name, $0) }
    }

    /// Stores a cursor that has advanced.
    public mutating func put(_ group: GroupCursor) {
        self.members.put(StreamKey.groups.followed(by: group.name), group.encoded)
        self.needsHeader = true
    }

    /// Creates a group, or moves its cursor to any position.
    public mutating func set(_ group: GroupCursor) {
        // A deleted group of this name may have left members, if a claim was concurrent with the deletion.
        for part in self.group(group.name) == nil ? StreamKey.Part.allCases : [.late] {
            self.remove(self.places(StreamKey.prefix(part, of: group.name)))
        }
        var group = group
        group.epoch = self.group(group.name).map { $0.epoch &+ 1 } ?? 0
        self.put(group)
        self.concernsReaders = true
    }

    /// Deletes a group. Returns false if it does not exist.
    public mutating func destroy(_ group: ByteBuffer) -> Bool {
        guard self.members.remove(StreamKey.groups.followed(by: group), at: 0) else { return false }
        for part in StreamKey.Part.allCases { self.remove(self.places(StreamKey.prefix(part, of: group))) }
        (self.needsHeader, self.concernsReaders) = (true, true)
        return true
    }

    // MARK: - Consumers

    /// Returns the consumers of a group, sorted by name.
    public func consumers(of group: ByteBuffer) -> [StreamValue.Consumer] {
        Array(self.all(StreamKey.prefix(.consumer, of: group)) { StreamValue.Consumer($0, $1) })
    }

    public func consumer(_ name: ByteBuffer, in group: ByteBuffer) -> StreamValue.Consumer? {
        self.members.value(of: StreamKey.prefix(.consumer, of: group).followed(by: name), at: 0).map { .init(name, $0) }
    }

    /// Adds or changes a consumer.
    public mutating func put(_ consumer: StreamValue.Consumer, in group: ByteBuffer) {
        self.members.put(StreamKey.prefix(.consumer, of: group).followed(by: consumer.name), consumer.encoded)
    }

    /// Removes a consumer and its pending entries. Returns the number of these entries.
    public mutating func remove(consumer name: ByteBuffer, from group: ByteBuffer) -> Int {
        let consumerEntries = Array(self.pending(in: group).filter { $0.consumer == name })
        self.members.remove(StreamKey.prefix(.consumer, of: group).followed(by: name), at: 0)
        return consumerEntries.count { self.acknowledge($0.id, in: group) }
    }

    // MARK: - Pending entries

    /// Returns the pending entries of a group from `first` on, sorted by ID.
    public func pending(in group: ByteBuffer, from first: EntryID = .zero) -> LazyMapSequence<
        Range<Int>, StreamValue.Pending
    > {
        self.all(StreamKey.prefix(.pending, of: group), from: first.key) { StreamValue.Pending($0, $1) }
    }

    /// Returns the pending entry with this ID, or nil if the entry is not pending.
    public func pending(_ id: EntryID, in group: ByteBuffer) -> StreamValue.Pending? {
        self.members.value(of: StreamKey.prefix(.pending, of: group).followed(by: id.key), at: 0).map {
            .init(id.key, $0)
        }
    }

    /// Adds or changes a pending entry.
    public mutating func put(_ pending: StreamValue.Pending, in group: ByteBuffer) {
        self.members.put(StreamKey.prefix(.pending, of: group).followed(by: pending.id.key), pending.encoded)
    }

    /// Removes a pending entry. Returns false if the entry was not pending.
    @discardableResult
    public mutating func acknowledge(_ id: EntryID, in group: ByteBuffer) -> Bool {
        self.members.remove(StreamKey.prefix(.pending, of: group).followed(by: id.key), at: 0)
    }

    // MARK: - Delivering

    /// Returns the undelivered entries that arrived after the group's cursor had already passed their IDs.
    func late(in group: ByteBuffer) -> some Swift.Collection<EntryID> {
        self.all(StreamKey.prefix(.late, of: group)) { key, _ in EntryID(key: key) }.filter(self.contains)
    }

    /// Returns the next entries that have not been delivered to the group, beginning with those of `late(in:)`.
    public func undelivered(to group: GroupCursor, most: Int) -> [EntryID] {
        let late = Array(self.late(in: group.name).prefix(most))
        return late + (self.place(after: group.lastID)..<self.count).prefix(most - late.count).map(self.id(at:))
    }

    /// Records the delivery of `ids`, which must be a prefix of the result of `undelivered`.
    public mutating func advance(_ group: GroupCursor, over ids: [EntryID]) {
        guard let last = ids.last else { return }
        var group = group
        self.members.settle()
        let prefix = StreamKey.prefix(.late, of: group.name)
        self.remove(self.places(prefix).dropLast(last.next.map { self.places(prefix, from: $0.key).count } ?? 0))
        for id in ids where id > group.lastID {
            let counted = self.hasGap(from: id) ? nil : group.entriesRead.map { $0 &+ 1 }
            (group.lastID, group.entriesRead) = (id, counted ?? self.entriesAdded(through: id))
        }
        self.put(group)
    }

    /// The number of entries still to be delivered to the group. For compatibility, it is nil whenever Redis cannot
    /// compute it.
    public func lag(of group: GroupCursor) -> Int? {
        let isKnown = group.entriesRead != nil && !self.hasGap(from: group.lastID)
        guard isKnown || self.entriesAdded(through: group.lastID) != nil else { return nil }
        return self.count - self.place(after: group.lastID) + self.late(in: group.name).count
    }

    /// Whether `XDEL` has removed an entry whose ID is at least `id` and at least the ID of the first entry.
    private func hasGap(from id: EntryID) -> Bool {
        self.count > 0 && self.header.maxDeletedID >= max(id, self.id(at: 0))
    }

    /// The number of entries ever added up to `id`, or nil if it cannot be derived from the ends of the stream.
    private func entriesAdded(through id: EntryID) -> UInt64? {
        let all = self.header.entriesAdded
        if all == 0 || id == self.header.lastID || id < self.header.lastID && self.count == 0 { return all }
        guard self.count > 0, id <= self.id(at: 0), !self.hasGap(from: .zero) else { return nil }
        return all &- UInt64(self.count - self.place(after: id))
    }
}
