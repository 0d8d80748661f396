package import GyreBase
import GyreCausality
package import NIOCore

/// One name in the change log. Pure value.
package struct LoggedName: Hashable, Sendable {
    /// How the change came to this node.
    package enum Origin: Hashable, Sendable {
        /// It has coordinated the write as an owner.
        case own
        /// Another region has sent it.
        case received
        /// It has coordinated the write in the place of that owner.
        case fallback(NodeID)
    }

    package let name: ObjectName
    package let origin: Origin

    /// Joins the two.
    package init(_ name: ObjectName, _ origin: Origin) { (self.name, self.origin) = (name, origin) }
}

/// Which part of a change log is on the disk. A position counts the bytes of all entries before it. Pure value.
package struct LogExtent: Hashable, Sendable {
    /// Names a time in which the log has missed no write; 0 while it is off.
    package var epoch: UInt64 = 0
    package var (start, end): (UInt64, UInt64) = (0, 0)

    /// That of a log that has never run.
    package init() {}

    /// Reads `body`.
    package init(decoding body: ByteBuffer) throws(DecodeError) {
        var reader = ByteReader(body)
        (self.epoch, self.start, self.end) = try (reader.readFixed(), reader.readFixed(), reader.readFixed())
    }

    /// The three numbers, 8 bytes each.
    package var body: ByteBuffer {
        var body = ByteBuffer()
        body.writeMultipleIntegers(self.epoch, self.start, self.end)
        return body
    }
}

/// Work on the change log. Each is answered with a `LogPage`.
package enum LogRequest: Sendable {
    /// From now on each update that changes something adds its name; none with the epoch 0.
    case turn(epoch: UInt64)
    /// Adds names, if the log is on.
    case note([LoggedName], at: WallTime)
    /// Removes up to `ChangeLog.trimMax` entries that begin before the position.
    case trim(before: UInt64)
    /// Reads whole entries from a position on, until they have so many bytes.
    case read(from: UInt64, bytes: Int)
}

/// Entries of the change log. Pure value.
package struct LogPage: Sendable {
    /// The names of one commit.
    package struct Entry: Sendable {
        package let position: UInt64
        package let time: WallTime
        package var names: [LoggedName] = []
    }

    package let extent: LogExtent
    package private(set) var entries: [Entry] = []
    /// Where the next read begins; nil where an entry is gone or damaged.
    package private(set) var next: UInt64?

    /// The answer to a write.
    package init(_ extent: LogExtent) { (self.extent, self.next) = (extent, extent.end) }

    /// The answer to a read; `entry` looks a position up.
    package init(_ extent: LogExtent, from start: UInt64, bytes: Int, entry: (UInt64) -> ByteBuffer?) {
        self.extent = extent
        var position = start
        while position < extent.end, position - start < bytes {
            guard let value = entry(position), let read = try? Entry(value, at: position) else { return }
            self.entries.append(read)
            position += UInt64(value.readableBytes)
        }
        if position <= extent.end { self.next = position }
    }
}

extension LogPage.Entry {
    fileprivate init(_ value: ByteBuffer, at position: UInt64) throws(DecodeError) {
        var reader = ByteReader(value)
        self.init(position: position, time: WallTime(milliseconds: try reader.readFixed()))
        while reader.readableBytes > 0 {
            let origin: LoggedName.Origin =
                switch try reader.readFixed(as: UInt8.self) {
                case 0: .own
                case 1: .received
                case 2: .fallback(NodeID(rawValue: try reader.readFixed()))
                default: throw .invalid(field: "origin")
                }
            self.names.append(LoggedName(try ObjectName(decoding: &reader), origin))
        }
    }
}

/// The writing end of a change log, for every engine (docs/internals/regions.md). Pure value.
package struct ChangeLog: Sendable {
    /// So many entries does one request remove.
    package static let trimMax = 1_024
    /// An entry takes no further name from so many bytes on.
    private static let entryBytes = 16 << 10

    package private(set) var extent: LogExtent
    private var open = ByteBuffer()
    private var closed: [(position: UInt64, value: ByteBuffer)] = []

    /// Goes on where the disk says.
    package init(_ extent: LogExtent) { self.extent = extent }

    /// Where the entry at a position is kept: table, position (8 bytes, big-endian).
    package static func key(_ position: UInt64) -> ByteBuffer {
        var key = ByteBuffer()
        key.writeMultipleIntegers(StorageTable.changes.rawValue, position)
        return key
    }

    /// A request of the commit under way was done.
    package mutating func follow(_ request: StorageRequest, _ outcome: StorageOutcome) {
        guard self.extent.epoch != 0 else { return }
        if case .merge(_, let name, _, _, let now?, _) = request, case .merged = outcome {
            self.add(LoggedName(name, .received), at: now)
        }
        guard case .updated(_, _, _, .some) = outcome else { return }
        switch request {
        case .update(_, let name, .put(let version, _, _, let now, _, _, _, _, _, _)):
            let isReplay = version.metadata.intent?.has(.replays) ?? false
            self.add(LoggedName(name, isReplay ? .received : .own), at: now)
        case .update(_, let name, .delete(_, let now)): self.add(LoggedName(name, .own), at: now)
        case .hint(_, .update(let target, let name, _, let now)): self.add(LoggedName(name, .fallback(target)), at: now)
        default: break
        }
    }

    /// Does a write. `trim` removes the stored entries that begin in a range, and says where the last one ended.
    package mutating func write(_ request: LogRequest, trim: (Range<UInt64>) -> UInt64) -> LogPage {
        switch request {
        case .turn(let epoch): self.extent.epoch = epoch
        case .note(let names, let now): for name in names where self.extent.epoch != 0 { self.add(name, at: now) }
        case .trim(let position):
            if position > self.extent.start { self.extent.start = trim(self.extent.start..<position) }
        case .read: break
        }
        self.close()
        return LogPage(self.extent)
    }

    /// The entries that go to the disk with the commit under way.
    package mutating func takeEntries() -> [(position: UInt64, value: ByteBuffer)] {
        self.close()
        defer { self.closed = [] }
        return self.closed
    }

    private mutating func add(_ logged: LoggedName, at now: WallTime) {
        var writer = ByteWriter(taking: &self.open)
        if writer.writerIndex == 0 { writer.writeInteger(now.milliseconds) }
        switch logged.origin {
        case .own: writer.writeInteger(UInt8(0))
        case .received: writer.writeInteger(UInt8(1))
        case .fallback(let owner):
            writer.writeInteger(UInt8(2))
            writer.writeInteger(owner.rawValue)
        }
        logged.name.encode(into: &writer)
        self.open = writer.finish()
        if self.open.readableBytes >= Self.entryBytes { self.close() }
    }

    private mutating func close() {
        guard self.open.readableBytes > 0 else { return }
        self.closed.append((self.extent.end, self.open))
        self.extent.end += UInt64(self.open.readableBytes)
        self.open = ByteBuffer()
    }
}
