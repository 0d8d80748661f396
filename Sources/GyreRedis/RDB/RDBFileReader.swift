import GyreBase
import GyreCausality
public import NIOCore

/// The name of a key on a Redis server. Its length or database number may exceed Gyre's limits.
public struct SourceKey: Hashable, Sendable {
    public let database: Int
    public let key: ByteBuffer

    public init(_ database: Int, _ key: ByteBuffer) { (self.database, self.key) = (database, key) }
}

/// A key with its value in a file or on a server.
public struct SourceEntry: Sendable {
    /// Why a key's value is not available.
    public enum Problem: Error, Sendable {
        case unsupported(Unsupported)
        /// The server did not return the value intact, for the given reason.
        case unreadable(String)
    }

    public let key: SourceKey
    /// The value, which is nil if the key does not exist, or the reason why it is not available.
    public let value: Result<RedisValue?, Problem>
    /// When the key expires, in milliseconds since 1970.
    public let expiry: UInt64?

    /// Creates an entry with the value that `read` returns. An `Unsupported` error is stored instead of being thrown.
    public init(_ key: SourceKey, expiry: UInt64? = nil, read: () throws -> RedisValue?) rethrows {
        (self.key, self.expiry) = (key, expiry)
        var result: Result<RedisValue?, Unsupported>
        do { result = .success(try read()) } catch let reason as Unsupported { result = .failure(reason) }
        if case .success(.some) = result {
            if key.database >= Database.count { result = .failure(.database) }
            if !(1...ObjectName.keyBytesMax).contains(key.key.readableBytes) { result = .failure(.key) }
        }
        self.value = result.mapError(Problem.unsupported)
    }

    /// A key that could not be read.
    public init(_ key: SourceKey, unreadable reason: String) {
        self.key = key
        self.value = .failure(.unreadable(reason))
        self.expiry = nil
    }
}

/// Reads an RDB file key by key. The checksum is verified only at the end of the file.
public struct RDBFileReader {
    /// What a file holds.
    public enum Item {
        case entry(SourceEntry)
        /// The source of a function library.
        case library(ByteBuffer)
    }

    /// A key name or library longer than this is skipped, and read as empty.
    private static let textBytesMax = 16 << 20
    /// A property name or value longer than this is skipped, and read as empty.
    private static let propertyBytesMax = 256
    /// A server that streams a snapshot ends it with this many hexadecimal digits, and `redis-cli --rdb -` passes them on.
    private static let endMarkBytes = 40

    /// What is known about the file's origin so far. It is complete at the end of the file.
    public private(set) var origin = RDBOrigin()
    /// The databases in which collections may grow up to `CollectionLimits.large` instead of the ordinary limit.
    public var largeDatabases: Set<Int> = []
    /// Whether the file comes from `gyre export`. Its collections are then accepted up to `Siblings.restoredBytesMax`.
    private var isUnlimited = false
    private var decoder: RDBDecoder
    private var version: Int { self.decoder.version }
    private var database = 0
    /// The counters of the next key.
    private var counters: RDBCounters?
    private var isOver = false

    /// Reads the header. `more` returns the next piece of the file, and an empty one at its end.
    public init(takesLongLists: Bool = false, more: @escaping () throws -> ByteBuffer) throws {
        var input = RDBInput(more: more)
        let header = try input.has(9) ? String(buffer: try input.bytes(9)) : ""
        guard let name = ["REDIS", "VALKEY"].first(where: header.hasPrefix),
            let version = UInt16(header.dropFirst(name.count))
        else { throw RDBError("it is not an RDB file (it does not begin with REDIS or VALKEY and a version number)") }
        self.decoder = RDBDecoder(input, version: Int(version))
        if takesLongLists { self.decoder.listBytesMax = Collection.listBytesMax }
        // Redis and Valkey begin a file with properties such as their version, and `gyre export` does not.
        if takesLongLists, try self.decoder.input.peek() != RDBOpcode.property.rawValue {
            self.isUnlimited = true
        }
    }

    /// Returns the next item, or nil at the end of the file.
    public mutating func next() throws -> Item? {
        do { return try self.read() } catch let error as RDBError {
            throw RDBError("\(error) (at byte \(self.decoder.input.offset))")
        }
    }

    private mutating func read() throws -> Item? {
        var (expiry, hasMetadata) = (UInt64?.none, false)
        while !self.isOver {
            let byte = try self.decoder.input.byte()
            switch RDBOpcode(rawValue: byte) {
            case .end: try self.finish()
            case .database:
                self.database = Int(clamping: try self.decoder.input.number())
                self.origin.note(database: self.database)
            case .expiry: expiry = try self.decoder.input.time()
            case .expirySeconds: expiry = UInt64(try self.decoder.input.fixed(UInt32.self)) * 1_000
            case .idleTime: try self.decoder.input.skip(numbers: 1)
            case .tableSizes: try self.decoder.input.skip(numbers: 2)
            case .slotSizes:
                try self.decoder.input.skip(numbers: 3)
                self.origin.noteSlot()
            case .frequency: try self.decoder.input.skip(1)
            case .property: try self.property()
            case .moduleData: _ = try self.decoder.skipModule()
            case .library: return .library(try self.text())
            case .keyMetadata where self.version >= RDBVersion.valkey:
                throw RDBError("it was saved during a slot migration; save it again after the migration has finished")
            case .keyMetadata:
                hasMetadata = true
                for _ in 0..<(try self.decoder.input.number()) {
                    try self.decoder.input.skip(4)
                    try self.decoder.input.skipModuleData()
                }
            case nil:
                guard let type = self.decoder.type(byte) else {
                    throw RDBError(
                        "unknown value type \(byte) in RDB version \(self.version); the file is damaged, "
                            + "or its format is too new")
                }
                return .entry(try self.entry(type, expiry: expiry, hasMetadata: hasMetadata))
            }
        }
        return nil
    }

    private mutating func entry(_ type: RDBType, expiry: UInt64?, hasMetadata: Bool) throws -> SourceEntry {
        let key = try self.text()
        let counters = self.counters.take()
        let limits: CollectionLimits = self.largeDatabases.contains(self.database) ? .large : .ordinary
        self.decoder.collectionBytesMax = self.isUnlimited ? Siblings.restoredBytesMax : limits.bytesMax
        do {
            return try SourceEntry(SourceKey(self.database, key), expiry: expiry) {
                let value = try self.decoder.value(type)
                guard !hasMetadata else { throw Unsupported.type("module metadata") }
                return try counters?.applied(to: value) ?? value
            }
        } catch let error as RDBError {
            let name = String(decoding: key.readableBytesView.prefix(200), as: UTF8.self)
            throw RDBError("\(error), in the key \(name.debugDescription) of database \(self.database)")
        }
    }

    private mutating func property() throws {
        let name = try self.decoder.input.string(bytesMax: Self.propertyBytesMax) ?? ByteBuffer()
        guard name != RDBCounters.property else {
            guard let bitmap = try self.decoder.input.string(bytesMax: RDBCounters.bytesMax) else {
                throw RDBError.damaged("a list of counters")
            }
            self.counters = RDBCounters(bitmap: Array(bitmap.readableBytesView))
            return
        }
        let value = try self.decoder.input.string(bytesMax: Self.propertyBytesMax) ?? ByteBuffer()
        self.origin.note(property: String(buffer: name), value: String(buffer: value))
        if self.origin.isAppendOnlyBase { throw RDBError.appendOnly }
    }

    private mutating func text() throws -> ByteBuffer {
        try self.decoder.input.string(bytesMax: Self.textBytesMax) ?? ByteBuffer()
    }

    private mutating func finish() throws {
        let sum = self.decoder.input.checksum.value
        // The checksum is zero with `rdbchecksum no`, and absent before version 5.
        if self.version >= 5, ![0, sum].contains(try self.decoder.input.fixed(UInt64.self)) { throw RDBError.checksum }
        if try self.decoder.input.has(1), try !self.readEndMark() {
            throw RDBError("there is more data after the end of the snapshot, so this may be an append-only file")
        }
        self.isOver = true
    }

    /// Whether only the hexadecimal delimiter of a streamed snapshot remains in the file.
    private mutating func readEndMark() throws -> Bool {
        guard try self.decoder.input.has(Self.endMarkBytes) else { return false }
        let mark = try self.decoder.input.bytes(Self.endMarkBytes)
        guard mark.readableBytesView.allSatisfy({ "0123456789abcdef".utf8.contains($0) }) else { return false }
        return try !self.decoder.input.has(1)
    }
}
