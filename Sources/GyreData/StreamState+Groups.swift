import GyreCausality
package import NIOCore

/// Consumer groups. All of this needs a stream that is reconciled, as one is while it is changed.
extension StreamState {
    // MARK: - Groups

    /// In the order of their names.
    package var groups: [GroupCursor] { Array(self.all(StreamKey.groups) { GroupCursor($0, $1) }) }

    /// Nil where there is none of that name.
    package func group(_ name: ByteBuffer) -> GroupCursor? {
        self.members.value(of: StreamKey.groups.followed(by: name), at: 0).map { GroupCursor(name, $0) }
    }

    /// Stores a cursor that has gone forward.
    package mutating func put(_ group: GroupCursor) {
        self.members.put(StreamKey.groups.followed(by: group.name), group.encoded)
        self.needsHeader = true
    }

    /// Creates a group, or sets its cursor anywhere.
    package mutating func set(_ group: GroupCursor) {
        // A claim that was concurrent with the end of an earlier group of that name has left its parts.
        for part in self.group(group.name) == nil ? StreamKey.Part.allCases : [.late] {
            self.remove(self.places(StreamKey.prefix(part, of: group.name)))
        }
        var group = group
        group.epoch = self.group(group.name).map { $0.epoch &+ 1 } ?? 0
        self.put(group)
        self.concernsReaders = true
    }

    /// False where there is no such group.
    package mutating func destroy(_ group: ByteBuffer) -> Bool {
        guard self.members.remove(StreamKey.groups.followed(by: group), at: 0) else { return false }
        for part in StreamKey.Part.allCases { self.remove(self.places(StreamKey.prefix(part, of: group))) }
        (self.needsHeader, self.concernsReaders) = (true, true)
        return true
    }

    // MARK: - Consumers

    /// In the order of their names.
    package func consumers(of group: ByteBuffer) -> [StreamValue.Consumer] {
        Array(self.all(StreamKey.prefix(.consumer, of: group)) { StreamValue.Consumer($0, $1) })
    }

    /// Nil where the group has none of that name.
    package func consumer(_ name: ByteBuffer, in group: ByteBuffer) -> StreamValue.Consumer? {
        self.members.value(of: StreamKey.prefix(.consumer, of: group).followed(by: name), at: 0).map { .init(name, $0) }
    }

    /// Adds or changes a consumer.
    package mutating func put(_ consumer: StreamValue.Consumer, in group: ByteBuffer) {
        self.members.put(StreamKey.prefix(.consumer, of: group).followed(by: consumer.name), consumer.encoded)
    }

    /// Removes a consumer with its pending entries, and says how many those were.
    package mutating func remove(consumer name: ByteBuffer, from group: ByteBuffer) -> Int {
        let consumerEntries = Array(self.pending(in: group).filter { $0.consumer == name })
        self.members.remove(StreamKey.prefix(.consumer, of: group).followed(by: name), at: 0)
        return consumerEntries.count { self.acknowledge($0.id, in: group) }
    }

    // MARK: - Pending entries

    /// In the order of their IDs.
    package func pending(in group: ByteBuffer, from first: EntryID = .zero) -> LazyMapSequence<
        Range<Int>, StreamValue.Pending
    > {
        self.all(StreamKey.prefix(.pending, of: group), from: first.key) { StreamValue.Pending($0, $1) }
    }

    /// Nil where that entry is not pending.
    package func pending(_ id: EntryID, in group: ByteBuffer) -> StreamValue.Pending? {
        self.members.value(of: StreamKey.prefix(.pending, of: group).followed(by: id.key), at: 0).map {
            .init(id.key, $0)
        }
    }

    /// Adds or changes a pending entry.
    package mutating func put(_ pending: StreamValue.Pending, in group: ByteBuffer) {
        self.members.put(StreamKey.prefix(.pending, of: group).followed(by: pending.id.key), pending.encoded)
    }

    /// False where the entry was not pending.
    @discardableResult
    package mutating func acknowledge(_ id: EntryID, in group: ByteBuffer) -> Bool {
        self.members.remove(StreamKey.prefix(.pending, of: group).followed(by: id.key), at: 0)
    }

    // MARK: - Delivering

    /// The entries that have arrived behind the group's cursor, and are still to be delivered.
    func late(in group: ByteBuffer) -> some Swift.Collection<EntryID> {
        self.all(StreamKey.prefix(.late, of: group)) { key, _ in EntryID(key: key) }.filter(self.contains)
    }

    /// The next entries that no consumer of the group has got: late ones first.
    package func undelivered(to group: GroupCursor, most: Int) -> [EntryID] {
        let late = Array(self.late(in: group.name).prefix(most))
        return late + (self.place(after: group.lastID)..<self.count).prefix(most - late.count).map(self.id(at:))
    }

    /// Notes that the first of those were delivered.
    package mutating func advance(_ group: GroupCursor, over ids: [EntryID]) {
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

    /// How many entries the group has still to get. Nil where Redis cannot tell, which is what clients expect.
    package func lag(of group: GroupCursor) -> Int? {
        let isKnown = group.entriesRead != nil && !self.hasGap(from: group.lastID)
        guard isKnown || self.entriesAdded(through: group.lastID) != nil else { return nil }
        return self.count - self.place(after: group.lastID) + self.late(in: group.name).count
    }

    /// Whether `XDEL` has removed an entry at or behind that ID, and behind the first one.
    private func hasGap(from id: EntryID) -> Bool {
        self.count > 0 && self.header.maxDeletedID >= max(id, self.id(at: 0))
    }

    /// How many entries were ever added up to that ID, where the ends of the stream tell that.
    private func entriesAdded(through id: EntryID) -> UInt64? {
        let all = self.header.entriesAdded
        if all == 0 || id == self.header.lastID || id < self.header.lastID && self.count == 0 { return all }
        guard self.count > 0, id <= self.id(at: 0), !self.hasGap(from: .zero) else { return nil }
        return all &- UInt64(self.count - self.place(after: id))
    }
}
