public import NIOCore

extension ByteWriter {
    /// Appends text with a length prefix. Throws if it exceeds `bytesMax` UTF-8 bytes, because the receiver would
    /// refuse it.
    public mutating func writeText(_ text: String, bytesMax: Int) throws(DecodeError) {
        let bytes = text.utf8.count
        guard bytes <= bytesMax else { throw .tooLong(bytes: UInt64(bytes), bytesMax: UInt64(bytesMax)) }
        self.writeCounted(text)
    }

    /// Appends bytes with a length prefix. Throws if they exceed `bytesMax`, because the receiver would refuse them.
    public mutating func writeLimited(_ bytes: ByteBuffer, bytesMax: Int) throws(DecodeError) {
        guard bytes.readableBytes <= bytesMax else {
            throw .tooLong(bytes: UInt64(bytes.readableBytes), bytesMax: UInt64(bytesMax))
        }
        self.writeCounted(bytes)
    }

    /// Appends the length of a list. Throws if it exceeds `countMax`.
    public mutating func writeCount(_ count: Int, countMax: Int) throws(DecodeError) {
        guard count <= countMax else { throw .tooMany(count: UInt64(count), countMax: UInt64(countMax)) }
        self.writeVarint(UInt64(count))
    }

    /// Appends one byte, 1 for true and 0 for false.
    public mutating func writeFlag(_ flag: Bool) { self.writeInteger(flag ? UInt8(1) : 0) }

    /// Appends a NodeID, which is never zero.
    public mutating func writeNode(_ node: NodeID) throws(DecodeError) {
        guard node.rawValue != 0 else { throw .invalid(field: "node") }
        self.writeInteger(node.rawValue)
    }
}

extension ByteReader {
    /// Reads the length of a list whose elements take at least `elementBytesMin` bytes each. The length is checked
    /// against the remaining bytes, so that a forged one cannot cause a large allocation.
    public mutating func readCount(countMax: Int, elementBytesMin: Int) throws(DecodeError) -> Int {
        let count = try self.readVarint()
        guard count <= UInt64(countMax) else { throw .tooMany(count: count, countMax: UInt64(countMax)) }
        guard Int(count) * elementBytesMin <= self.readableBytes else { throw .truncated }
        return Int(count)
    }

    /// Reads what `writeFlag` wrote; refuses any other byte.
    public mutating func readFlag() throws(DecodeError) -> Bool {
        switch try self.readFixed(as: UInt8.self) {
        case 0: return false
        case 1: return true
        default: throw .invalid(field: "flag")
        }
    }

    /// Reads a NodeID, which is never zero.
    public mutating func readNode() throws(DecodeError) -> NodeID {
        let value = try self.readFixed(as: UInt64.self)
        guard value != 0 else { throw .invalid(field: "node") }
        return NodeID(rawValue: value)
    }
}
