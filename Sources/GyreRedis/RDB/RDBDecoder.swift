import GyreCausality
import GyreData
package import NIOCore

/// Reads values in the encodings of Redis and Valkey. One that Gyre cannot hold is passed over without being kept, so the next can be read.
struct RDBDecoder {
    var input: RDBInput
    let version: Int
    private var members = Collection(.set)
    /// What is left of `expandedBytesMax`; below zero as soon as the value is known to be too large.
    var room = 0
    /// A node takes no long list from a payload, which may expand to far more than it has room for; an import does.
    var listBytesMax = Collection.bytesMax
    /// The limit for clients, unless the file is an export of a cluster, where merges can have grown a collection beyond it.
    var collectionBytesMax = Collection.bytesMax
    private var bytesMax = Collection.bytesMax

    /// What the strings of one value may expand to. More than a collection holds, since a stream still carries deleted entries.
    private var expandedBytesMax: Int { 2 * self.collectionBytesMax }

    init(_ input: RDBInput, version: Int) { (self.input, self.version) = (input, version) }

    /// Checks the end of a payload, and reads what is before it.
    init(payload: ByteBuffer) throws {
        var footer = payload
        guard payload.readableBytes >= 10, let body = footer.readSlice(length: payload.readableBytes - 10),
            let (version, sum) = footer.readMultipleIntegers(endianness: .little, as: (UInt16, UInt64).self),
            sum == CRC64(ByteBuffer(payload.readableBytesView.dropLast(8))).value
        else { throw RDBError.checksum }
        self.init(RDBInput(body), version: Int(version))
    }

    /// The type that a byte stands for.
    func type(_ byte: UInt8) -> RDBType? {
        let fork = RDBType.valkeyExpiringHash.rawValue
        return (self.version >= RDBVersion.valkey ? byte > fork : byte == fork) ? nil : RDBType(rawValue: byte)
    }

    /// - Throws: `Unsupported` behind the value, or `RDBError`.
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

    /// Empty once the value is too large.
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

    /// An `expiry` of 0 is none.
    private mutating func add(_ name: ByteBuffer, _ value: ByteBuffer = ByteBuffer(), until expiry: UInt64 = 0) throws {
        guard self.room >= 0 else { return }
        if self.members.kind == .list {
            // With the same mark, a list that is stored twice merges into one.
            self.members.push([name], isFront: false) { 0 }
            if name.readableBytes > Segment.elementBytesMax { self.bytesMax = Collection.bytesMax }
        } else if !self.members.put(name, value, until: expiry == 0 ? nil : min(expiry, UInt64(Int64.max))) {
            throw RDBError("a collection contains a duplicate member")
        }
        if self.members.bytes > self.bytesMax { self.room = -1 }
    }

    /// Returns the name of its type: nine letters of six bits, above a version of ten.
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
    /// Reads what `DUMP` replies: type, value, version and checksum.
    /// - Throws: `Unsupported` or `RDBError`.
    package init(payload: ByteBuffer, mayBeLarge: Bool = false) throws {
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
