public import GyreCausality
public import NIOCore

/// A whole stream with its consumer groups, as it is imported and exported. Times are milliseconds since 1970.
public struct StreamValue: Equatable, Sendable {
    /// One entry.
    public struct Entry: Equatable, Sendable {
        public var id: EntryID
        /// Field names and values, alternating.
        public var fields: [ByteBuffer]

        public init(id: EntryID, fields: [ByteBuffer]) { (self.id, self.fields) = (id, fields) }
    }

    /// One reader of a group.
    public struct Consumer: Equatable, Sendable {
        public var name: ByteBuffer
        /// When the consumer last requested entries.
        public var seenAt: UInt64
        /// When the consumer last received an entry, or nil if it never has.
        public var activeAt: UInt64?

        public init(name: ByteBuffer, seenAt: UInt64, activeAt: UInt64?) {
            (self.name, self.seenAt, self.activeAt) = (name, seenAt, activeAt)
        }
    }

    /// An entry that was delivered and not acknowledged.
    public struct Pending: Equatable, Sendable {
        public var id: EntryID
        public var consumer: ByteBuffer
        public var deliveredAt: UInt64
        public var deliveries: UInt64

        public init(id: EntryID, consumer: ByteBuffer, deliveredAt: UInt64, deliveries: UInt64) {
            (self.id, self.consumer, self.deliveredAt, self.deliveries) = (id, consumer, deliveredAt, deliveries)
        }
    }

    /// A consumer group.
    public struct Group: Equatable, Sendable {
        public var name: ByteBuffer
        /// The last entry that was delivered.
        public var lastID: EntryID
        /// The number of entries that the group has read, or nil if that is unknown.
        public var entriesRead: UInt64?
        /// Sorted by name.
        public var consumers: [Consumer]
        /// Sorted by ID.
        public var pending: [Pending]

        public init(
            name: ByteBuffer, lastID: EntryID, entriesRead: UInt64? = nil, consumers: [Consumer] = [],
            pending: [Pending] = []
        ) {
            (self.name, self.lastID, self.entriesRead) = (name, lastID, entriesRead)
            (self.consumers, self.pending) = (consumers, pending)
        }
    }

    /// Sorted by ID.
    public var entries: [Entry] = []
    /// The highest ID that was ever added.
    public var lastID = EntryID.zero
    /// The highest ID that `XDEL` has removed.
    public var maxDeletedID = EntryID.zero
    /// How many entries were ever added.
    public var entriesAdded: UInt64 = 0
    /// Sorted by name.
    public var groups: [Group] = []

    /// An empty stream.
    public init() {}

    /// Reads a collection of the kind `stream`. If a group has undelivered entries behind its cursor, the cursor is
    /// moved back before the first of them, because other stores would skip them.
    public init(_ members: Collection) {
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
    public func fill(_ members: inout Collection) {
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
