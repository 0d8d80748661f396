import GyreBase
import GyreMessages

extension LocationReport {
    /// Appends token, partition, owners.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        buffer.writeInteger(self.token.rawValue)
        buffer.writeInteger(self.partition)
        try buffer.writeCount(self.owners.count, countMax: WireLimits.ownersMax)
        for owner in self.owners { try buffer.writeNode(owner) }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let token = Token(rawValue: try buffer.readFixed(as: UInt64.self))
        let partition = try buffer.readFixed(as: UInt32.self)
        let count = try buffer.readCount(countMax: WireLimits.ownersMax, elementBytesMin: 8)
        var owners: [NodeID] = []
        owners.reserveCapacity(count)
        for _ in 0..<count { owners.append(try buffer.readNode()) }
        self.init(token: token, partition: partition, owners: owners)
    }
}

/// On the wire:
///
/// 1. u64 token, u32 partition, u16 leaf
/// 2. list (≤ 255) of (node, optional u8 position among the owners, optional inspection)
/// 3. list (≤ 255) of the nodes that a read would query
extension ExplainReport {
    /// Appends token, partition, leaf, entries, readers.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        buffer.writeInteger(self.token.rawValue)
        buffer.writeInteger(self.partition)
        buffer.writeInteger(self.leaf)
        try buffer.writeCount(self.entries.count, countMax: WireLimits.ownersMax)
        for entry in self.entries {
            try buffer.writeNode(entry.node)
            buffer.writeFlag(entry.place != nil)
            if let place = entry.place { buffer.writeInteger(place) }
            buffer.writeFlag(entry.inspection != nil)
            try entry.inspection?.encode(into: &buffer)
        }
        try buffer.writeCount(self.readers.count, countMax: WireLimits.ownersMax)
        for reader in self.readers { try buffer.writeNode(reader) }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let token = Token(rawValue: try buffer.readFixed(as: UInt64.self))
        let partition = try buffer.readFixed(as: UInt32.self)
        let leaf = try buffer.readFixed(as: UInt16.self)
        var entries: [Entry] = []
        for _ in 0..<(try buffer.readCount(countMax: WireLimits.ownersMax, elementBytesMin: 10)) {
            let node = try buffer.readNode()
            let place = try buffer.readFlag() ? try buffer.readFixed(as: UInt8.self) : nil
            let inspection = try buffer.readFlag() ? try Inspection(decoding: &buffer) : nil
            entries.append(Entry(node: node, place: place, inspection: inspection))
        }
        var readers: [NodeID] = []
        for _ in 0..<(try buffer.readCount(countMax: WireLimits.ownersMax, elementBytesMin: 8)) {
            readers.append(try buffer.readNode())
        }
        self.init(token: token, partition: partition, leaf: leaf, entries: entries, readers: readers)
    }
}
