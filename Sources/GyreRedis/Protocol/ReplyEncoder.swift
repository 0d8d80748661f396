import GyreCausality
public import NIOCore

/// The version of the Redis protocol that a client uses. It is RESP2 until the client sends `HELLO 3`.
public enum ProtocolVersion: Int, Sendable {
    // The raw values are the arguments of `HELLO`, so never change them.
    /// RESP2, which every client understands.
    case two = 2
    /// RESP3, which adds maps, nulls and other types.
    case three = 3
}

/// Encodes replies in the Redis protocol directly into the output buffer of a connection.
public enum ReplyEncoder {
    /// Writes `+text`.
    public static func simple(_ text: StaticString, into out: inout ByteBuffer) {
        text.withUTF8Buffer { text in
            _ = out.writeWithUnsafeMutableBytes(minimumWritableBytes: text.count + 3) { room in
                room[0] = UInt8(ascii: "+")
                return self.line(UnsafeRawBufferPointer(text), in: room, at: 1)
            }
        }
    }

    /// Writes `-text`. Line breaks are replaced by spaces, because they would end the reply.
    public static func error(_ text: String, into out: inout ByteBuffer) {
        out.writeInteger(UInt8(ascii: "-"))
        for byte in text.utf8 { out.writeInteger(byte == 13 || byte == 10 ? 32 : byte) }
        self.endLine(&out)
    }

    /// Writes `:number`.
    public static func integer(_ value: Int64, into out: inout ByteBuffer) {
        self.header(UInt8(ascii: ":"), value, &out)
    }

    /// Writes `$length`, followed by the bytes.
    public static func bulk(_ bytes: ByteBuffer, into out: inout ByteBuffer) {
        bytes.withUnsafeReadableBytes { bytes in
            _ = out.writeWithUnsafeMutableBytes(minimumWritableBytes: Self.headerBytesMax + bytes.count + 2) { room in
                self.line(bytes, in: room, at: self.header(UInt8(ascii: "$"), Int64(bytes.count), in: room))
            }
        }
    }

    /// Writes `$count`. The caller must then write that many bytes and CR LF.
    public static func beginBulk(count: Int, into out: inout ByteBuffer) {
        self.header(UInt8(ascii: "$"), Int64(count), &out)
    }

    /// Writes a null: `$-1` in RESP2, or `_` in RESP3.
    public static func null(_ version: ProtocolVersion, into out: inout ByteBuffer) {
        switch version {
        case .two: out.writeStaticString("$-1\r\n")
        case .three: out.writeStaticString("_\r\n")
        }
    }

    /// Writes `*count`. The caller must then write that many replies.
    public static func array(count: Int, into out: inout ByteBuffer) {
        self.header(UInt8(ascii: "*"), Int64(count), &out)
    }

    /// Writes any reply.
    public static func write(_ reply: Reply, _ version: ProtocolVersion, into out: inout ByteBuffer) {
        switch reply {
        case .simple(let text): self.simple(text, into: &out)
        case .error(let text): self.error(text, into: &out)
        case .integer(let value): self.integer(value, into: &out)
        case .bulk(let bytes): self.bulk(bytes, into: &out)
        case .null: self.null(version, into: &out)
        case .nullArray: if version == .two { out.writeStaticString("*-1\r\n") } else { self.null(version, into: &out) }
        case .push(let parts):
            switch version {
            case .two: self.array(count: parts.count, into: &out)
            case .three: self.header(UInt8(ascii: ">"), Int64(parts.count), &out)
            }
            for part in parts { self.write(part, version, into: &out) }
        case .set(let members):
            switch version {
            case .two: self.array(count: members.count, into: &out)
            case .three: self.header(UInt8(ascii: "~"), Int64(members.count), &out)
            }
            for member in members { self.write(member, version, into: &out) }
        case .double(let value):
            let text = value.text
            switch version {
            case .two: self.bulk(ByteBuffer(string: text), into: &out)
            case .three: out.writeString(",\(text)\r\n")
            }
        case .raw(let bytes): out.writeImmutableBuffer(bytes)
        case .header(let count): self.array(count: count, into: &out)
        case .array(let replies):
            self.array(count: replies.count, into: &out)
            for reply in replies { self.write(reply, version, into: &out) }
        case .keyed(let pairs):
            self.write(version == .two ? .array(pairs.map { .array([$0, $1]) }) : .map(pairs), version, into: &out)
        case .pairs(let pairs):
            self.array(count: version == .two ? pairs.count * 2 : pairs.count, into: &out)
            for (first, second) in pairs {
                if version == .three { self.array(count: 2, into: &out) }
                self.write(first, version, into: &out)
                self.write(second, version, into: &out)
            }
        case .map(let pairs):
            switch version {
            case .two: self.array(count: pairs.count * 2, into: &out)
            case .three: self.header(UInt8(ascii: "%"), Int64(pairs.count), &out)
            }
            for (key, value) in pairs {
                self.write(key, version, into: &out)
                self.write(value, version, into: &out)
            }
        }
    }

    /// Writes CR LF.
    public static func endLine(_ out: inout ByteBuffer) { out.writeInteger(0x0D0A as UInt16) }

    /// The size of a type byte, a sign, 19 digits and CR LF.
    private static let headerBytesMax = 23

    private static func header(_ mark: UInt8, _ value: Int64, _ out: inout ByteBuffer) {
        out.writeWithUnsafeMutableBytes(minimumWritableBytes: Self.headerBytesMax) { self.header(mark, value, in: $0) }
    }

    /// Writes a type byte, a decimal number and CR LF at the start of `room`, without creating a string. Returns the
    /// end offset.
    private static func header(_ mark: UInt8, _ value: Int64, in room: UnsafeMutableRawBufferPointer) -> Int {
        (room[0], room[1]) = (mark, UInt8(ascii: "-"))
        let first = value < 0 ? 2 : 1
        var (end, rest) = (first + 1, value.magnitude)
        while rest >= 10 { (end, rest) = (end + 1, rest / 10) }
        rest = value.magnitude
        for index in (first..<end).reversed() {
            room[index] = UInt8(ascii: "0") + UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
        }
        (room[end], room[end + 1]) = (13, 10)
        return end + 2
    }

    /// Writes `bytes` and CR LF at `start`. Returns the end offset.
    private static func line(_ bytes: UnsafeRawBufferPointer, in room: UnsafeMutableRawBufferPointer, at start: Int)
        -> Int
    {
        let end = start + bytes.count
        UnsafeMutableRawBufferPointer(rebasing: room[start..<end]).copyMemory(from: bytes)
        (room[end], room[end + 1]) = (13, 10)
        return end + 2
    }
}
