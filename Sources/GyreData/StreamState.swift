import GyreBase
package import GyreCausality
package import NIOCore

/// The collection of a stream as entries, groups, consumers and pending entries
/// (docs/internals/collections.md#streams). Pure value.
package struct StreamState: Sendable {
    /// The size up to which consumer groups may fill it.
    package internal(set) var bytesMax = CollectionLimits.ordinary.streamBytesMax
    var members: Collection
    /// How many entries it has.
    package private(set) var count: Int
    /// Of concurrent headers the highest of each figure.
    package var header = StreamHeader() { didSet { self.needsHeader = true } }
    /// Whether one writer has seen all entries and cursors.
    var isReconciled: Bool
    /// Each change of an entry or a cursor writes the header, so that concurrent changes leave several.
    var needsHeader = false
    /// Whether a blocked reader may now get another reply.
    var concernsReaders = false

    /// Reads a collection of the kind `stream`.
    package init(_ members: consuming Collection) {
        members.settle()
        let count = members.shownCount(at: 0)
        let headers = members.writes(of: StreamKey.header).map { StreamHeader($0.value) }
        var header = StreamHeader()
        header.lastID =
            (headers.map(\.lastID) + [count > 0 ? EntryID(key: members[count - 1].key) : .zero]).max() ?? .zero
        header.maxDeletedID = headers.map(\.maxDeletedID).max() ?? .zero
        header.entriesAdded = max(headers.map(\.entriesAdded).max() ?? 0, UInt64(count))
        // A node adds entries without a header until its own disk has the format.
        self.isReconciled = headers.isEmpty || headers.count == 1 && headers[0].count == count
        (self.members, self.count) = (members, count)
        self.header = header
        self.needsHeader = false
    }

    /// Changes the members for a write that has seen `context`. Without `mayAddHeader`, a stream of the format before groups keeps that format.
    static func change<Result>(
        _ members: inout Collection, after context: VersionVector, mayAddHeader: Bool = true,
        _ body: (inout StreamState) -> Result
    ) -> Result {
        // No other copy, or each change would make one.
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

    /// About how many bytes it is stored in.
    package var bytes: Int { self.members.bytes }

    // MARK: - Entries

    /// The entry at a place below `count`.
    package subscript(place: Int) -> StreamValue.Entry {
        let (key, value) = self.members[place]
        return StreamValue.Entry(id: EntryID(key: key), fields: entryFields(value))
    }

    /// The ID alone.
    package func id(at place: Int) -> EntryID { EntryID(key: self.members[place].key) }
    /// How many entries have a lower ID.
    package func place(of id: EntryID) -> Int { self.members.place(of: id.key) }
    /// How many entries have that ID or a lower one.
    package func place(after id: EntryID) -> Int { id.next.map(self.place(of:)) ?? self.count }
    /// Whether it has that entry.
    package func contains(_ id: EntryID) -> Bool { self.members.value(of: id.key, at: 0) != nil }
    /// Nil where there is no such entry.
    package func fields(of id: EntryID) -> [ByteBuffer]? { self.members.value(of: id.key, at: 0).map(entryFields) }

    /// Adds an entry.
    package mutating func add(_ entry: StreamValue.Entry) {
        var fields = ByteWriter()
        for field in entry.fields { fields.writeCounted(field) }
        if self.members.put(entry.id.key, fields.finish()) { self.count += 1 }
        self.header.lastID = max(self.header.lastID, entry.id)
        self.header.entriesAdded &+= 1
        self.concernsReaders = true
    }

    /// `XDEL`; false where there is no such entry.
    package mutating func delete(_ id: EntryID) -> Bool {
        guard self.members.remove(id.key, at: 0) else { return false }
        self.count -= 1
        self.header.maxDeletedID = max(self.header.maxDeletedID, id)
        return true
    }

    /// Removes the first entries.
    package mutating func trim(_ count: Int) {
        guard count > 0 else { return }
        self.remove(0..<count)
        (self.count, self.needsHeader) = (self.count - count, true)
    }

    // MARK: - Other members

    /// The places of the members under a prefix of `StreamKey`, from the one that goes on with `first`.
    func places(_ prefix: ByteBuffer, from first: ByteBuffer = ByteBuffer()) -> Range<Int> {
        self.members.place(of: prefix.followed(by: first))..<self.members.place(of: StreamKey.end(of: prefix))
    }

    /// Those members, each read from the rest of its key and its value when it is looked at.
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
    /// How many members clients see. Of a stream these are the entries, which come first.
    package func shownCount(at now: UInt64) -> Int {
        self.kind == .stream ? self.place(of: StreamKey.header) : self.isLong ? self.length : self.count(at: now)
    }

    /// A copy for another key or a restore. That forgets who wrote what, so the late entries of a stream are noted first.
    package var copied: Collection {
        guard self.kind == .stream else { return self.anew }
        var members = self
        StreamState.change(&members, after: VersionVector(), mayAddHeader: false) { $0.needsHeader = true }
        return members.anew
    }
}

extension KeyState {
    /// Its stream, which is empty where there is nothing.
    package mutating func stream() throws(KeyError) -> StreamState {
        var stream = StreamState(try self.collection(.stream))
        stream.bytesMax = self.limits.streamBytesMax
        return stream
    }
}

extension Transaction {
    /// Changes the stream under one of the command's keys.
    package mutating func changeStream<Result>(_ key: Int = 0, _ body: (inout StreamState) -> Result) throws(KeyError)
        -> Result
    {
        let (context, mayAddHeader) = (self[key].context, self.format >= .streams)
        let bytesMax = self[key].limits.streamBytesMax
        let (result, concernsReaders) = try self[key].change(.stream) { members in
            StreamState.change(&members, after: context, mayAddHeader: mayAddHeader) { stream in
                stream.bytesMax = bytesMax
                return (body(&stream), stream.concernsReaders)
            }
        }
        if concernsReaders { self[key].concernsReaders = true }
        return result
    }
}
