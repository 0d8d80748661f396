import GyreCausality
import GyreExecutor
public import NIOCore

/// Decodes values in the encodings of Redis and Valkey. A value that Gyre cannot store is skipped without being
/// buffered, so that the next one can be read.
struct RDBDecoder {
    var input: RDBInput
    let version: Int
    private var members = Collection(.set)
    /// The unused part of `expandedBytesMax`. It becomes negative as soon as the value is known to be too large.
    var room = 0
    /// The size limit of a list. Only an import raises it. A node accepts no long list in a `RESTORE` payload, because
    /// it could expand far beyond the node's memory.
    var listBytesMax = Collection.bytesMax
    /// The size limit of other collections, by default the one for clients. It is raised to read an export of a
    /// cluster, in which merges can have grown a collection beyond that limit.
    var collectionBytesMax = Collection.bytesMax
    private var bytesMax = Collection.bytesMax

    /// The limit on the decompressed strings of one value. It exceeds the collection limit, because a stream can
    /// contain deleted entries.
    private var expandedBytesMax: Int { 2 * self.collectionBytesMax }

    init(_ input: RDBInput, version: Int) { (self.input, self.version) = (input, version) }

    /// Verifies the footer of a `DUMP` payload, and prepares to decode its body.
    init(payload: ByteBuffer) throws {
        var footer = payload
        guard payload.readableBytes >= 10, let body = footer.readSlice(length: payload.readableBytes - 10),
            let (version, sum) = footer.readMultipleIntegers(endianness: .little, as: (UInt16, UInt64).self),
            sum == CRC64(ByteBuffer(payload.readableBytesView.dropLast(8))).value
        else { throw RDBError.checksum }
        self.init(RDBInput(body), version: Int(version))
    }

    /// Returns the value type that `byte` denotes in this RDB version, or nil if it is unknown.
    func type(_ byte: UInt8) -> RDBType? {
        let fork = RDBType.valkeyExpiringHash.rawValue
        return (self.version >= RDBVersion.valkey ? byte > fork : byte == fork) ? nil : RDBType(rawValue: byte)
    }

    /// Decodes a value. Throws `RDBError`, or `Unsupported` after it has skipped the value.
    mutating func value(_ type: RDBType) throws -> RedisValue {
        self.room = self.expandedBytesMax
        switch type {
        case .string:
            guard let bytes = try self.input.string(bytesMax: KeyState.valueBytesMax) else {
                throw Unsupported.tooLarge
            }
            return .string(bytes)
        case .list: try self.each(.list) { try $0.add(try $0.string()) }
        case .set: try self.each(.set) { try $0.add(try $0.string()) }
        case .hash: try self.each(.hash) { try $0.add(try $0.string(), try $0.string()) }
        case .sorted:
            try self.each(.sorted) {
                try $0.add(try $0.string(), score: Double(bitPattern: try $0.input.fixed(UInt64.self)))
            }
        case .sortedWithTexts: try self.each(.sorted) { try $0.add(try $0.string(), score: try $0.textScore()) }
        case .listZiplist: try self.whole(.list, .ziplist)
        case .intset: try self.whole(.set, .intset)
        case .setListpack: try self.whole(.set, .listpack)
        case .sortedZiplist: try self.whole(.sorted, .ziplist)
        case .sortedListpack: try self.whole(.sorted, .listpack)
        case .hashZiplist: try self.whole(.hash, .ziplist)
        case .hashListpack: try self.whole(.hash, .listpack)
        case .listOfZiplists: try self.each(.list) { try $0.unpack(.ziplist) }
        case .listOfListpacks: try self.each(.list) { try $0.listNode() }
        case .valkeyExpiringHash:
            try self.each(.hash) { try $0.add(try $0.string(), try $0.string(), until: try $0.input.time()) }
        case .expiringHash:
            let earliest = try self.input.time()
            try self.each(.hash) {
                let later = min(try $0.input.number(), UInt64(Int64.max))
                try $0.add(try $0.string(), try $0.string(), until: later == 0 ? 0 : earliest + later - 1)
            }
        case .expiringHashListpack:
            try self.input.skip(8)
            try self.whole(.hash, .listpack, hasExpiries: true)
        case .stream, .streamWithCounters, .streamWithActivity, .streamWithProducers, .streamWithReleases:
            self.members = try self.stream(type)
        case .module: throw Unsupported.type("module type \(try self.skipModule())")
        case .array:
            try self.skipArray()
            throw Unsupported.type("arrays")
        }
        guard self.room >= 0,
            self.members.bytes <= (self.members.kind == .list ? self.bytesMax : self.collectionBytesMax)
        else { throw Unsupported.tooLarge }
        return .collection(self.members)
    }

    /// Reads a string. Returns an empty string once the value is too large.
    mutating func string() throws -> ByteBuffer {
        let bytes = try self.input.string(bytesMax: min(self.room, self.expandedBytesMax))
        self.room = bytes.map { self.room - $0.readableBytes } ?? -1
        return bytes ?? ByteBuffer()
    }

    private mutating func each(_ kind: Collection.Kind, _ read: (inout Self) throws -> Void) throws {
        self.members = Collection(kind)
        self.bytesMax = kind == .list ? self.listBytesMax : self.collectionBytesMax
        self.room += self.bytesMax - self.collectionBytesMax
        for _ in 0..<(try self.input.number()) { try read(&self) }
    }

    private mutating func whole(_ kind: Collection.Kind, _ layout: Packed.Layout, hasExpiries: Bool = false) throws {
        (self.members, self.bytesMax) = (Collection(kind), self.collectionBytesMax)
        try self.unpack(layout, hasExpiries: hasExpiries)
    }

    private mutating func unpack(_ layout: Packed.Layout, hasExpiries: Bool = false) throws {
        let bytes = try self.string()
        guard self.room >= 0 else { return }
        var packed = try Packed(bytes, layout)
        while self.room >= 0, try packed.hasMore() {
            let name = try packed.next()
            switch self.members.kind {
            case .hash: try self.add(name, try packed.next(), until: hasExpiries ? try packed.count() : 0)
            case .sorted: try self.add(name, score: Double(text: try packed.next()) ?? .nan)
            default: try self.add(name)
            }
        }
    }

    private mutating func listNode() throws {
        switch try self.input.number() {
        case 1: try self.add(try self.string())
        case 2: try self.unpack(.listpack)
        default: throw RDBError.damaged("a list")
        }
    }

    private mutating func textScore() throws -> Double {
        switch try self.input.byte() {
        case 255: -.infinity
        case 254: .infinity
        case 253: .nan
        case let length: Double(text: try self.input.bytes(Int(length))) ?? .nan
        }
    }

    private mutating func add(_ name: ByteBuffer, score: Double) throws {
        guard !score.isNaN else { throw RDBError.damaged("a score") }
        try self.add(name, ByteBuffer(string: score.text))
    }

    /// Adds a member. An `expiry` of 0 means that it does not expire.
    private mutating func add(_ name: ByteBuffer, _ value: ByteBuffer = ByteBuffer(), until expiry: UInt64 = 0) throws {
        guard self.room >= 0 else { return }
        if self.members.kind == .list {
            // Use a constant instead of `ListMarks`, so that two imports of the same list merge without duplicates.
            self.members.push([name], isFront: false) { 0 }
            if name.readableBytes > Segment.elementBytesMax { self.bytesMax = Collection.bytesMax }
        } else if !self.members.put(name, value, until: expiry == 0 ? nil : min(expiry, UInt64(Int64.max))) {
            throw RDBError("a collection contains a duplicate member")
        }
        if self.members.bytes > self.bytesMax { self.room = -1 }
    }

    /// Skips a module value and returns the name of its type. The type ID has nine six-bit letters, followed by a
    /// ten-bit version.
    mutating func skipModule() throws -> String {
        let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")
        let id = try self.input.number()
        try self.input.skipModuleData()
        return String(stride(from: 58, through: 10, by: -6).map { (shift: UInt64) in letters[Int(id >> shift & 63)] })
    }

    private mutating func skipArray() throws {
        let count = try self.input.number()
        if try self.input.number() == 1 { try self.input.skip(numbers: 1) }
        for _ in 0..<count {
            try self.input.skip(numbers: 1)
            switch try self.input.number() {
            case 0, 3: try self.input.skipString()
            case 1, 2: try self.input.skip(8)
            default: throw RDBError.damaged("an array")
            }
        }
    }
}

extension RedisValue {
    /// Decodes a `DUMP` payload: type, value, version and checksum. Throws `Unsupported` or `RDBError`.
    public init(payload: ByteBuffer, mayBeLarge: Bool = false) throws {
        var decoder = try RDBDecoder(payload: payload)
        if mayBeLarge { decoder.collectionBytesMax = CollectionLimits.large.bytesMax }
        let byte = try decoder.input.byte()
        guard let type = decoder.type(byte) else {
            throw Unsupported.type("type \(byte) of RDB version \(decoder.version)")
        }
        self = try decoder.value(type)
        guard try !decoder.input.has(1) else { throw RDBError("there is unexpected data after the value") }
        if case .collection(let members) = self, members.isEmpty { throw RDBError("a collection has no members") }
    }
}
