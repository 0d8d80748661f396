import GyreBase
public import GyreCausality
public import NIOCore

/// A view of a stream's collection as entries, groups, consumers and pending entries
/// (docs/internals/collections.md#streams).
public struct StreamState: Sendable {
    /// The size up to which consumer groups may grow the stream.
    public internal(set) var bytesMax = CollectionLimits.ordinary.streamBytesMax
    var members: Collection
    /// The number of entries.
    public private(set) var count: Int
    /// The header. If there are concurrent headers, each field has the maximum of their values.
    public var header = StreamHeader() { didSet { self.needsHeader = true } }
    /// Whether no concurrent writes remain to be merged, because one writer has seen all entries and cursors.
    var isReconciled: Bool
    /// Whether the header must be written. Every change to an entry or a cursor writes it, so that concurrent changes
    /// leave several headers.
    var needsHeader = false
    /// Whether the stream has changed in a way that must wake blocked readers.
    var concernsReaders = false

    /// Creates a view of `members`, which must be a collection of the kind `stream`.
    public init(_ members: consuming Collection) {
        members.settle()
        let count = members.shownCount(at: 0)
        let headers = members.writes(of: StreamKey.header).map { StreamHeader($0.value) }
        var header = StreamHeader()
        header.lastID =
            (headers.map(\.lastID) + [count > 0 ? EntryID(key: members[count - 1].key) : .zero]).max() ?? .zero
        header.maxDeletedID = headers.map(\.maxDeletedID).max() ?? .zero
        header.entriesAdded = max(headers.map(\.entriesAdded).max() ?? 0, UInt64(count))
        // A stream may have no header, because early releases stored none.
        self.isReconciled = headers.isEmpty || headers.count == 1 && headers[0].count == count
        (self.members, self.count) = (members, count)
        self.header = header
        self.needsHeader = false
    }

    /// Changes the members for a write whose causal context is `context`. If `mayAddHeader` is false, a stream in the
    /// old format without groups stays in that format.
    static func change<Result>(
        _ members: inout Collection, after context: VersionVector, mayAddHeader: Bool = true,
        _ body: (inout StreamState) -> Result
    ) -> Result {
        // The members are taken out, because a second reference would make each change copy them.
        var taken = Collection(.stream)
        swap(&taken, &members)
        var stream = StreamState(consume taken)
        stream.reconcile()
        let result = body(&stream)
        if stream.needsHeader, mayAddHeader || stream.members.value(of: StreamKey.header, at: 0) != nil {
            (stream.header.count, stream.header.seen) = (UInt64(stream.count), context)
            stream.members.put(StreamKey.header, stream.header.encoded)
        }
        swap(&stream.members, &members)
        return result
    }

    /// The approximate stored size.
    public var bytes: Int { self.members.bytes }

    // MARK: - Entries

    /// The entry at an index, which must be below `count`.
    public subscript(place: Int) -> StreamValue.Entry {
        let (key, value) = self.members[place]
        return StreamValue.Entry(id: EntryID(key: key), fields: entryFields(value))
    }

    /// Returns the ID of the entry at an index, without decoding its fields.
    public func id(at place: Int) -> EntryID { EntryID(key: self.members[place].key) }
    /// How many entries have a lower ID.
    public func place(of id: EntryID) -> Int { self.members.place(of: id.key) }
    /// How many entries have that ID or a lower one.
    public func place(after id: EntryID) -> Int { id.next.map(self.place(of:)) ?? self.count }
    public func contains(_ id: EntryID) -> Bool { self.members.value(of: id.key, at: 0) != nil }
    /// Returns the field names and values of an entry, or nil if the entry does not exist.
    public func fields(of id: EntryID) -> [ByteBuffer]? { self.members.value(of: id.key, at: 0).map(entryFields) }

    /// Adds an entry.
    public mutating func add(_ entry: StreamValue.Entry) {
        var fields = ByteWriter()
        for field in entry.fields { fields.writeCounted(field) }
        if self.members.put(entry.id.key, fields.finish()) { self.count += 1 }
        self.header.lastID = max(self.header.lastID, entry.id)
        self.header.entriesAdded &+= 1
        self.concernsReaders = true
    }

    /// Deletes an entry, as `XDEL` does. Returns false if the entry does not exist.
    public mutating func delete(_ id: EntryID) -> Bool {
        guard self.members.remove(id.key, at: 0) else { return false }
        self.count -= 1
        self.header.maxDeletedID = max(self.header.maxDeletedID, id)
        return true
    }

    /// Removes the first entries.
    public mutating func trim(_ count: Int) {
        guard count > 0 else { return }
        self.remove(0..<count)
        (self.count, self.needsHeader) = (self.count - count, true)
    }

    // MARK: - Other members

    /// Returns the indices of the members with a `StreamKey` prefix, starting at the key `prefix` + `first`.
    func places(_ prefix: ByteBuffer, from first: ByteBuffer = ByteBuffer()) -> Range<Int> {
        self.members.place(of: prefix.followed(by: first))..<self.members.place(of: StreamKey.end(of: prefix))
    }

    /// Lazily decodes the members in `places`. `read` receives each key without the prefix, and its value.
    func all<Item>(
        _ prefix: ByteBuffer, from first: ByteBuffer = ByteBuffer(), _ read: @escaping (ByteBuffer, ByteBuffer) -> Item
    ) -> LazyMapSequence<Range<Int>, Item> {
        var settled = self
        settled.members.settle()
        return settled.places(prefix, from: first).lazy.map { [members = settled.members] place in
            var (key, value) = members[place]
            key.moveReaderIndex(forwardBy: prefix.readableBytes)
            return read(key, value)
        }
    }

    mutating func remove(_ places: Range<Int>) {
        self.members.settle()
        for key in places.map({ self.members[$0].key }) { self.members.remove(key, at: 0) }
        self.members.settle()
    }
}

extension Collection {
    /// The number of members that clients see. For a stream, these are the entries, which sort first.
    public func shownCount(at now: UInt64) -> Int {
        self.kind == .stream ? self.place(of: StreamKey.header) : self.isLong ? self.length : self.count(at: now)
    }

    /// A copy of the collection for another key or a restore. The copy loses the dots that `reconcile` needs, so a
    /// stream is reconciled first.
    public var copied: Collection {
        guard self.kind == .stream else { return self.anew }
        var members = self
        StreamState.change(&members, after: VersionVector(), mayAddHeader: false) { $0.needsHeader = true }
        return members.anew
    }
}

extension KeyState {
    /// Returns the stream, which is empty if the key does not exist.
    public mutating func stream() throws(KeyError) -> StreamState {
        var stream = StreamState(try self.collection(.stream))
        stream.bytesMax = self.limits.streamBytesMax
        return stream
    }
}

extension Transaction {
    /// Changes the stream under one of the command's keys.
    public mutating func changeStream<Result>(_ key: Int = 0, _ body: (inout StreamState) -> Result) throws(KeyError)
        -> Result
    {
        let context = self[key].context
        let bytesMax = self[key].limits.streamBytesMax
        let (result, concernsReaders) = try self[key].change(.stream) { members in
            StreamState.change(&members, after: context) { stream in
                stream.bytesMax = bytesMax
                return (body(&stream), stream.concernsReaders)
            }
        }
        if concernsReaders { self[key].concernsReaders = true }
        return result
    }
}
