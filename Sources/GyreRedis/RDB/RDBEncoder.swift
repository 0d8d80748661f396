import GyreCausality
public import NIOCore

/// Encodes values in the unpacked encodings of the oldest RDB version that can represent them. A server packs them when
/// it loads them.
public struct RDBEncoder {
    /// Redis keeps the expiry of a field in 48 bits.
    private static let fieldExpiryMax: UInt64 = 1 << 48 - 1

    /// The encoded bytes that the caller has not removed yet.
    public var bytes = ByteBuffer()
    /// The lowest RDB version that can represent everything written so far.
    public private(set) var version = RDBVersion.oldest
    /// Whether the output depends on the target server, because a stream written so far has an element whose length
    /// older and newer servers encode differently (see `ListpackWriter`).
    public internal(set) var isAmbiguous = false
    /// The RDB version of the target server. Stream counters are omitted if it does not support them. TTLs are never
    /// omitted.
    let reader: Int

    public init(for reader: Int = RDBVersion.fieldExpiry) { self.reader = reader }

    /// The file header, with the lowest version that can represent the output so far. It is always nine bytes long.
    public var header: ByteBuffer {
        let name = self.version >= RDBVersion.valkey ? "VALKEY" : "REDIS"
        return ByteBuffer(string: name + String(10_000 + self.version).suffix(9 - name.count))
    }

    /// The encoded bytes, followed by the version and the checksum.
    var payload: ByteBuffer {
        var bytes = self.bytes
        bytes.writeInteger(UInt16(self.version), endianness: .little)
        bytes.writeInteger(CRC64(bytes).value, endianness: .little)
        return bytes
    }

    /// Writes the source of a function library.
    public mutating func add(library code: ByteBuffer) {
        self.version = max(self.version, RDBVersion.streamCounters)
        self.bytes.writeInteger(RDBOpcode.library.rawValue)
        self.string(code)
    }

    /// Selects the database of the keys that follow.
    public mutating func select(_ database: Int) {
        self.bytes.writeInteger(RDBOpcode.database.rawValue)
        self.number(database)
    }

    /// Writes a key to a file, omitting the fields that have expired by `now`.
    public mutating func add(_ key: ByteBuffer, _ value: RedisValue, expiry: UInt64?, at now: UInt64) {
        if let counters = RDBCounters(of: value, at: now) {
            self.version = max(self.version, RDBVersion.properties)
            self.bytes.writeInteger(RDBOpcode.property.rawValue)
            self.string(RDBCounters.property)
            self.string(ByteBuffer(bytes: counters.bitmap))
        }
        if let expiry {
            self.bytes.writeInteger(RDBOpcode.expiry.rawValue)
            self.time(expiry)
        }
        self.write(value, key: key, at: now)
    }

    /// Writes the end marker of a file. The caller appends the checksum.
    public mutating func end() { self.bytes.writeInteger(RDBOpcode.end.rawValue) }

    /// Writes a value. Equal values produce equal bytes.
    public mutating func write(_ value: RedisValue, key: ByteBuffer? = nil, at now: UInt64) {
        switch value {
        case .string(let bytes):
            self.begin(.string, key)
            self.string(bytes)
        case .collection(let all):
            switch all.kind {
            case .stream: self.stream(all, key)
            case .list:
                self.begin(.list, key)
                self.each(all, now) { encoder, _, element in encoder.string(element) }
            case .set:
                self.begin(.set, key)
                self.each(all, now) { encoder, member, _ in encoder.string(member) }
            case .sorted:
                self.begin(.sorted, key, since: RDBVersion.scores)
                self.each(all, now) { encoder, member, score in
                    encoder.string(member)
                    encoder.bytes.writeInteger((Double(text: score) ?? 0).bitPattern, endianness: .little)
                }
            case .hash: self.hash(all, key, earliest: value.fieldExpiries(after: now).min(), now)
            }
        }
    }

    private mutating func hash(_ all: Collection, _ key: ByteBuffer?, earliest: UInt64?, _ now: UInt64) {
        let type: RDBType =
            earliest == nil ? .hash : self.reader < RDBVersion.valkey ? .expiringHash : .valkeyExpiringHash
        self.begin(
            type, key,
            since: type == .hash
                ? RDBVersion.oldest : type == .expiringHash ? RDBVersion.fieldExpiry : RDBVersion.valkey)
        let base = min(earliest ?? 0, Self.fieldExpiryMax)
        if type == .expiringHash { self.time(base) }
        self.each(all, now) { encoder, field, value in
            if type == .expiringHash {
                encoder.number(all.end(of: field).map { min($0, Self.fieldExpiryMax) - base + 1 } ?? 0)
            }
            encoder.string(field)
            encoder.string(value)
            if type == .valkeyExpiringHash { encoder.time(all.end(of: field)) }
        }
    }

    private mutating func each(_ all: Collection, _ now: UInt64, _ write: (inout Self, ByteBuffer, ByteBuffer) -> Void)
    {
        self.number(all.count(at: now))
        all.forEach(at: now) { key, value in
            write(&self, key, value)
            return true
        }
    }

    mutating func begin(_ type: RDBType, _ key: ByteBuffer?, since version: Int = RDBVersion.oldest) {
        self.version = max(self.version, version)
        self.bytes.writeInteger(type.rawValue)
        if let key { self.string(key) }
    }

    mutating func number(_ number: some BinaryInteger) {
        switch UInt64(number) {
        case ..<0x40: self.bytes.writeInteger(UInt8(number))
        case ..<0x4000: self.bytes.writeInteger(0x4000 | UInt16(number))
        case ...0xFFFF_FFFF: self.bytes.writeMultipleIntegers(UInt8(0x80), UInt32(number))
        default: self.bytes.writeMultipleIntegers(UInt8(0x81), UInt64(number))
        }
    }

    mutating func string(_ bytes: ByteBuffer) {
        self.number(bytes.readableBytes)
        self.bytes.writeImmutableBuffer(bytes)
    }

    mutating func time(_ milliseconds: UInt64?) {
        self.bytes.writeInteger(milliseconds.map { Int64(clamping: $0) } ?? -1, endianness: .little)
    }
}

extension RedisValue {
    /// Returns the value as a `DUMP` payload.
    public func payload(at now: UInt64) -> ByteBuffer {
        var encoder = RDBEncoder()
        encoder.write(self, at: now)
        return encoder.payload
    }
}
