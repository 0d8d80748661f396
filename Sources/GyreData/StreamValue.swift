package import GyreCausality
package import NIOCore

/// A whole stream with its consumer groups, as it is imported and exported. Times are milliseconds since 1970.
package struct StreamValue: Equatable, Sendable {
    /// One entry.
    package struct Entry: Equatable, Sendable {
        package var id: EntryID
        /// Field names and values, alternating.
        package var fields: [ByteBuffer]

        package init(id: EntryID, fields: [ByteBuffer]) { (self.id, self.fields) = (id, fields) }
    }

    /// One reader of a group.
    package struct Consumer: Equatable, Sendable {
        package var name: ByteBuffer
        /// When the consumer last requested entries.
        package var seenAt: UInt64
        /// When the consumer last received an entry, or nil if it never has.
        package var activeAt: UInt64?

        package init(name: ByteBuffer, seenAt: UInt64, activeAt: UInt64?) {
            (self.name, self.seenAt, self.activeAt) = (name, seenAt, activeAt)
        }
    }

    /// An entry that was delivered and not acknowledged.
    package struct Pending: Equatable, Sendable {
        package var id: EntryID
        package var consumer: ByteBuffer
        package var deliveredAt: UInt64
        package var deliveries: UInt64

        package init(id: EntryID, consumer: ByteBuffer, deliveredAt: UInt64, deliveries: UInt64) {
            (self.id, self.consumer, self.deliveredAt, self.deliveries) = (id, consumer, deliveredAt, deliveries)
        }
    }

    /// A consumer group.
    package struct Group: Equatable, Sendable {
        package var name: ByteBuffer
        /// The last entry that was delivered.
        package var lastID: EntryID
        /// The number of entries that the group has read, or nil if that is unknown.
        package var entriesRead: UInt64?
        /// Sorted by name.
        package var consumers: [Consumer]
        /// Sorted by ID.
        package var pending: [Pending]

        package init(
            name: ByteBuffer, lastID: EntryID, entriesRead: UInt64? = nil, consumers: [Consumer] = [],
            pending: [Pending] = []
        ) {
            (self.name, self.lastID, self.entriesRead) = (name, lastID, entriesRead)
            (self.consumers, self.pending) = (consumers, pending)
        }
    }

    /// Sorted by ID.
    package var entries: [Entry] = []
    /// The highest ID that was ever added.
    package var lastID = EntryID.zero
    /// The highest ID that `XDEL` has removed.
    package var maxDeletedID = EntryID.zero
    /// How many entries were ever added.
    package var entriesAdded: UInt64 = 0
    /// Sorted by name.
    package var groups: [Group] = []

    /// An empty stream.
    package init() {}

    /// Reads a collection of the kind `stream`. If a group has undelivered entries behind its cursor, the cursor is
    /// moved back before the first of them, because other stores would skip them.
    package init(_ members: Collection) {
        let stream = StreamState(members).reconciled
        self.entries = (0..<stream.count).map { stream[$0] }
        (self.lastID, self.maxDeletedID) = (stream.header.lastID, stream.header.maxDeletedID)
        self.entriesAdded = stream.header.entriesAdded
        self.groups = stream.groups.map { group in
            let late = stream.late(in: group.name).first
            return Group(
                name: group.name, lastID: late?.previous ?? group.lastID,
                entriesRead: late == nil ? group.entriesRead : nil, consumers: stream.consumers(of: group.name),
                pending: Array(stream.pending(in: group.name)))
        }
    }

    /// Fills an empty collection of the kind `stream`.
    package func fill(_ members: inout Collection) {
        StreamState.change(&members, after: VersionVector()) { stream in
            for entry in self.entries { stream.add(entry) }
            stream.header.lastID = max(stream.header.lastID, self.lastID)
            stream.header.maxDeletedID = self.maxDeletedID
            stream.header.entriesAdded = max(stream.header.entriesAdded, self.entriesAdded)
            for group in self.groups {
                stream.put(GroupCursor(name: group.name, lastID: group.lastID, entriesRead: group.entriesRead))
                for consumer in group.consumers { stream.put(consumer, in: group.name) }
                for pending in group.pending { stream.put(pending, in: group.name) }
            }
        }
    }
}
