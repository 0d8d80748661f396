public import GyreBase
import GyreCausality
public import NIOCore

/// The name of a changed object in the change log.
public struct LoggedName: Hashable, Sendable {
    /// How the change came to this node.
    public enum Origin: Hashable, Sendable {
        /// This node coordinated the write as an owner.
        case own
        /// Another region sent the write.
        case received
        /// This node coordinated the write as a fallback for the given owner.
        case fallback(NodeID)
    }

    public let name: ObjectName
    public let origin: Origin

    public init(_ name: ObjectName, _ origin: Origin) { (self.name, self.origin) = (name, origin) }
}

/// The range of the change log that is on disk. A position is a byte offset from the beginning of the log.
public struct LogExtent: Hashable, Sendable {
    /// Identifies a period during which the log has recorded every write. It is 0 while the log is off.
    public var epoch: UInt64 = 0
    public var (start, end): (UInt64, UInt64) = (0, 0)

    /// The extent of a log that has never been enabled.
    public init() {}

    /// Decodes the encoding that `body` returns.
    public init(decoding body: ByteBuffer) throws(DecodeError) {
        var reader = ByteReader(body)
        (self.epoch, self.start, self.end) = try (reader.readFixed(), reader.readFixed(), reader.readFixed())
    }

    /// The encoding: epoch, start and end, 8 bytes each.
    public var body: ByteBuffer {
        var body = ByteBuffer()
        body.writeMultipleIntegers(self.epoch, self.start, self.end)
        return body
    }
}

/// A request to the change log. The reply is always a `LogPage`.
public enum LogRequest: Sendable {
    /// Sets the epoch. A nonzero epoch turns on the logging of changed objects, and 0 turns it off.
    case turn(epoch: UInt64)
    /// Adds names, if the log is on.
    case note([LoggedName], at: WallTime)
    /// Removes up to `ChangeLog.trimMax` entries that begin before the position.
    case trim(before: UInt64)
    /// Reads whole entries from a position until they total at least `bytes` bytes.
    case read(from: UInt64, bytes: Int)
}

/// A page of change log entries.
public struct LogPage: Sendable {
    /// The names of the objects that one commit changed.
    public struct Entry: Sendable {
        public let position: UInt64
        public let time: WallTime
        public var names: [LoggedName] = []
    }

    public let extent: LogExtent
    public private(set) var entries: [Entry] = []
    /// The position for the next read, or nil if an entry is missing or damaged.
    public private(set) var next: UInt64?

    /// The reply to a write request, which has no entries.
    public init(_ extent: LogExtent) { (self.extent, self.next) = (extent, extent.end) }

    /// The reply to a read. `entry` returns the stored entry at a position.
    public init(_ extent: LogExtent, from start: UInt64, bytes: Int, entry: (UInt64) -> ByteBuffer?) {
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

/// The writer of the change log, shared by all storage engines (docs/internals/regions.md).
public struct ChangeLog: Sendable {
    /// The maximum number of entries that one request removes.
    public static let trimMax = 1_024
    /// When an entry reaches this size, further names go into a new entry.
    private static let entryBytes = 16 << 10

    public private(set) var extent: LogExtent
    private var open = ByteBuffer()
    private var closed: [(position: UInt64, value: ByteBuffer)] = []

    /// Resumes the log from the extent stored on disk.
    public init(_ extent: LogExtent) { self.extent = extent }

    /// The storage key of the entry at `position`: table, position (8 bytes, big-endian).
    public static func key(_ position: UInt64) -> ByteBuffer {
        var key = ByteBuffer()
        key.writeMultipleIntegers(StorageTable.changes.rawValue, position)
        return key
    }

    /// Logs the object that `request` changed in the current commit, if any.
    public mutating func follow(_ request: StorageRequest, _ outcome: StorageOutcome) {
        guard self.extent.epoch != 0 else { return }
        if case .merge(_, let name, _, _, let now?, _) = request, case .merged = outcome {
            self.add(LoggedName(name, .received), at: now)
        }
        guard case .updated(_, _, _, .some) = outcome else { return }
        switch request {
        case .update(_, let name, .put(let version, _, _, let now, _, _, _, _, _, _)):
            let isReplay = version.metadata.intent?.has(.replays) ?? false
            self.add(LoggedName(name, isReplay ? .received : .own), at: now)
        case .update(_, let name, .delete(_, let now, _)): self.add(LoggedName(name, .own), at: now)
        case .hint(_, .update(let target, let name, _, let now)): self.add(LoggedName(name, .fallback(target)), at: now)
        default: break
        }
    }

    /// Performs a write request. `trim` must remove stored entries that begin in the given range, and return the end
    /// position of the last removed entry.
    public mutating func write(_ request: LogRequest, trim: (Range<UInt64>) -> UInt64) -> LogPage {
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

    /// Returns the entries to write with the current commit.
    public mutating func takeEntries() -> [(position: UInt64, value: ByteBuffer)] {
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
