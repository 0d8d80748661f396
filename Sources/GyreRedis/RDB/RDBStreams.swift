import GyreBase
import GyreCausality
import GyreExecutor
import NIOCore

/// The flags of a stream entry. RDB stores the entries in listpacks. Each listpack has a base ID, to which the IDs of
/// its entries are relative, and field names that its entries may share.
private enum EntryFlag {
    static let deleted: Int64 = 1
    static let sharesNames: Int64 = 2
}

extension RDBDecoder {
    /// Decodes a stream. Each newer stream type has all the fields of the older ones.
    mutating func stream(_ type: RDBType) throws -> Collection {
        var (members, stream) = (Collection(.stream), StreamValue())
        for _ in 0..<(try self.input.number()) {
            let (first, entries) = (try self.string(), try self.string())
            if self.room >= 0 { try self.unpack(entries, from: first, into: &members) }
        }
        let length = try self.input.number()
        guard length == members.count(at: 0) || self.room < 0 else { throw RDBError.damaged("a stream") }
        stream.lastID = try self.id()
        if type.has(.streamWithCounters) {
            _ = try self.id()
            (stream.maxDeletedID, stream.entriesAdded) = (try self.id(), try self.input.number())
        }
        if self.room >= 0 { self.room = self.collectionBytesMax - members.bytes }
        for _ in 0..<(try self.input.number()) {
            let group = try self.group(type)
            if self.keeps(0) { stream.groups.append(group) }
        }
        if type.has(.streamWithProducers) { try self.skipProducers() }
        guard self.room >= 0 else { return members }
        guard Set(stream.groups.map(\.name)).count == stream.groups.count else {
            throw RDBError("a stream contains a duplicate consumer group")
        }
        stream.fill(&members)
        return members
    }

    private mutating func id() throws -> EntryID {
        EntryID(milliseconds: try self.input.number(), sequence: try self.input.number())
    }

    /// Deducts the size of one member, whose names take `bytes`, from `room`. Returns false if the stream is too large.
    private mutating func keeps(_ bytes: Int) -> Bool {
        self.room = max(-1, self.room - 16 - bytes)
        return self.room >= 0
    }

    private mutating func unpack(_ bytes: ByteBuffer, from key: ByteBuffer, into members: inout Collection) throws {
        var packed = try Packed(bytes, .listpack)
        let count = try packed.count() + packed.count()
        let (nameCount, first) = (try packed.count(), EntryID(key: key))
        let sharedNames = packed
        for _ in 0..<nameCount { _ = try packed.next() }
        guard key.readableBytes == 16, try packed.integer() == 0 else { throw RDBError.damaged("a stream") }
        for _ in 0..<count {
            let flags = try packed.integer()
            let id = EntryID(
                milliseconds: first.milliseconds &+ UInt64(bitPattern: try packed.integer()),
                sequence: first.sequence &+ UInt64(bitPattern: try packed.integer()))
            let (shares, isDeleted) = (flags & EntryFlag.sharesNames != 0, flags & EntryFlag.deleted != 0)
            var names = sharedNames
            var fields = ByteWriter()
            let fieldCount = shares ? nameCount : try packed.count()
            for _ in 0..<fieldCount {
                let name = shares ? try names.next() : try packed.next()
                let value = try packed.next()
                guard !isDeleted else { continue }
                fields.writeCounted(name)
                fields.writeCounted(value)
            }
            _ = try packed.integer()
            let value = fields.finish()
            guard fieldCount > 0, isDeleted || members.put(id.key, value) else {
                throw RDBError.damaged("a stream")
            }
            guard members.bytes <= self.collectionBytesMax else {
                self.room = -1
                return
            }
        }
        guard try !packed.hasMore() else { throw RDBError.damaged("a stream") }
    }

    private mutating func group(_ type: RDBType) throws -> StreamValue.Group {
        var group = StreamValue.Group(name: try self.string(), lastID: try self.id())
        if type.has(.streamWithCounters), case let read = try self.input.number(), read <= Int64.max {
            group.entriesRead = read
        }
        var unowned: [ByteBuffer: (time: UInt64, count: UInt64)] = [:]
        for _ in 0..<(try self.input.number()) {
            let (key, time, count) = (try self.input.bytes(16), try self.input.time(), try self.input.number())
            if self.keeps(group.name.readableBytes) { unowned[key] = (time, count) }
        }
        func readPending(of consumer: ByteBuffer) throws {
            for _ in 0..<(try self.input.number()) {
                let key = try self.input.bytes(16)
                guard self.keeps(consumer.readableBytes) else { continue }
                guard let (time, count) = unowned.removeValue(forKey: key) else {
                    throw RDBError.damaged("a consumer group")
                }
                group.pending.append(
                    .init(id: EntryID(key: key), consumer: consumer, deliveredAt: time, deliveries: count))
            }
        }
        for _ in 0..<(try self.input.number()) {
            let (name, seen) = (try self.string(), try self.input.time())
            let active = type.has(.streamWithActivity) ? try self.input.time() : seen
            if self.keeps(group.name.readableBytes) {
                group.consumers.append(.init(name: name, seenAt: seen, activeAt: active == 0 ? nil : active))
            }
            try readPending(of: name)
        }
        // Entries released by `XNACK` have no consumer. They go to a consumer with an empty name, and can be claimed.
        if type.has(.streamWithReleases) { try readPending(of: ByteBuffer()) }
        guard unowned.isEmpty || self.room < 0 else { throw RDBError.damaged("a consumer group") }
        group.consumers = group.allConsumers
        return group
    }

    /// Skips the state of `XADD … IDMP`, which Gyre does not support.
    private mutating func skipProducers() throws {
        try self.input.skip(numbers: 2)
        for _ in 0..<(try self.input.number()) {
            try self.input.skipString()
            for _ in 0..<(try self.input.number()) {
                try self.input.skipString()
                _ = try self.id()
            }
        }
        try self.input.skip(numbers: 2)
    }
}

extension RDBEncoder {
    /// The default of `stream-node-max-entries` in Redis.
    private static let entriesPerListpack = 100

    mutating func stream(_ members: Collection, _ key: ByteBuffer?) {
        let stream = StreamValue(members)
        let hasCounters = self.reader >= RDBVersion.streamCounters && stream.needsCounters
        self.begin(
            hasCounters ? .streamWithCounters : .stream, key,
            since: hasCounters ? RDBVersion.streamCounters : RDBVersion.streams)
        let starts = Array(stride(from: 0, to: stream.entries.count, by: Self.entriesPerListpack))
        self.number(starts.count)
        for start in starts { self.pack(stream.entries[start...].prefix(Self.entriesPerListpack)) }
        self.number(stream.entries.count)
        self.id(stream.lastID)
        if hasCounters {
            self.id(stream.entries.first?.id ?? .zero)
            self.id(stream.maxDeletedID)
            self.number(stream.entriesAdded)
        }
        self.number(stream.groups.count)
        for group in stream.groups {
            self.string(group.name)
            self.id(group.lastID)
            if hasCounters { self.number(group.entriesRead.map { min($0, stream.entriesAdded) } ?? UInt64.max) }
            self.deliveries(of: group)
        }
    }

    private mutating func id(_ id: EntryID) {
        self.number(id.milliseconds)
        self.number(id.sequence)
    }

    private mutating func pack(_ entries: ArraySlice<StreamValue.Entry>) {
        let first = entries[entries.startIndex]
        let names = first.pairs.map(\.name)
        var packed = ListpackWriter(hasLeadingZeros: self.reader <= RDBVersion.fieldExpiry)
        for count in [entries.count, 0, names.count] { packed.add(count) }
        for name in names { packed.add(name) }
        packed.add(0)
        for entry in entries {
            let pairs = entry.pairs
            let shares = pairs.map(\.name) == names
            packed.add(shares ? EntryFlag.sharesNames : 0)
            packed.add(entry.id.milliseconds &- first.id.milliseconds)
            packed.add(entry.id.sequence &- first.id.sequence)
            if !shares { packed.add(pairs.count) }
            for (name, value) in pairs {
                if !shares { packed.add(name) }
                packed.add(value)
            }
            // The number of elements in the entry, which allows reading backward.
            let elements: Int = shares ? pairs.count + 3 : 2 * pairs.count + 4
            packed.add(elements)
        }
        if packed.isAmbiguous { self.isAmbiguous = true }
        self.string(first.id.key)
        self.string(packed.bytes)
    }

    private mutating func deliveries(of group: StreamValue.Group) {
        self.number(group.pending.count)
        for pending in group.pending {
            self.bytes.writeImmutableBuffer(pending.id.key)
            self.time(pending.deliveredAt)
            self.number(pending.deliveries)
        }
        let (consumers, owned) = (group.allConsumers, Dictionary(grouping: group.pending, by: \.consumer))
        self.number(consumers.count)
        for consumer in consumers {
            let consumerEntries = owned[consumer.name] ?? []
            self.string(consumer.name)
            self.time(consumer.seenAt)
            self.number(consumerEntries.count)
            for pending in consumerEntries { self.bytes.writeImmutableBuffer(pending.id.key) }
        }
    }
}

extension RDBType {
    fileprivate func has(_ earlier: RDBType) -> Bool { self.rawValue >= earlier.rawValue }
}

extension StreamValue {
    /// Whether the stream's counters cannot be derived from its entries.
    fileprivate var needsCounters: Bool {
        self.maxDeletedID != .zero || self.entriesAdded != self.entries.count
            || self.groups.contains { $0.entriesRead != nil }
    }
}

extension StreamValue.Entry {
    fileprivate var pairs: [(name: ByteBuffer, value: ByteBuffer)] {
        stride(from: 1, to: self.fields.count, by: 2).map { (self.fields[$0 - 1], self.fields[$0]) }
    }
}

extension StreamValue.Group {
    /// The consumers, including any that only a pending entry names. That happens if a delivery is concurrent with the
    /// removal of its consumer. Redis would refuse a pending entry without a consumer.
    fileprivate var allConsumers: [StreamValue.Consumer] {
        var names = Set(self.consumers.map(\.name))
        return self.consumers
            + self.pending.filter { names.insert($0.consumer).inserted }.map {
                StreamValue.Consumer(name: $0.consumer, seenAt: $0.deliveredAt, activeAt: nil)
            }
    }
}
