/// A valid copy of a damaged table, without its unreadable blocks. It has the size of the original, so that the manifest
/// stays correct. LevelDB describes the format in `doc/table_format.md`.
struct PatchedTable {
    struct Block {
        let offset: Int
        let size: Int

        var end: Int { self.offset + self.size }
    }

    static let footerBytes = 48
    /// Each block is followed by its compression type and its checksum.
    static let trailerBytes = 5
    private static let magic: [UInt8] = [0x57, 0xFB, 0x80, 0x8B, 0x24, 0x75, 0x47, 0xDB]

    private(set) var bytes: [UInt8]
    /// The ranges from which entries are missing in the copy.
    private(set) var lostRanges: [KeyRange] = []

    /// Returns nil if `original` is intact, or if its index is compressed. Gyre's server writes no such tables.
    init?(_ original: [UInt8], _ table: Manifest.Table) {
        self.bytes = Array(original.prefix(table.bytes))
        self.bytes += repeatElement(0, count: table.bytes - self.bytes.count)
        var footer = LevelDBReader(self.bytes.suffix(Self.footerBytes))
        var metaindex = Self.block(&footer)
        var index = Self.block(&footer)
        if let index, self.isIntact(index), self.bytes[index.end] != 0 { return nil }
        if index.flatMap(self.entries(of:)) == nil, let rebuilt = self.rebuiltIndex() {
            let block = Block(offset: rebuilt.metaindex.end + Self.trailerBytes, size: rebuilt.contents.count)
            self.write(rebuilt.contents, to: block)
            metaindex = rebuilt.metaindex
            index = block
        }
        guard let index, let blocks = self.entries(of: index) else {
            self.makeEmpty()
            self.lostRanges = [table.keys]
            return
        }
        var previous = table.keys.first
        for (key, block) in blocks {
            let separator = LevelDBReader.userKey(key)
            let last = separator.lexicographicallyPrecedes(table.keys.last) ? separator : table.keys.last
            if !self.isIntact(block) {
                self.blank(block)
                self.addLostRange(KeyRange(first: previous, last: last))
            }
            previous = last
        }
        // Without a valid filter, the index serves as the metaindex. It names no filter, so LevelDB uses none.
        let filters = metaindex.flatMap { $0.offset == index.offset ? nil : self.entries(of: $0) }
        let hasFilter = filters?.allSatisfy { self.isIntact($0.block) } ?? false
        self.writeFooter(metaindex: hasFilter ? metaindex ?? index : index, index: index)
        if self.bytes == original { return nil }
    }

    private mutating func addLostRange(_ range: KeyRange) {
        guard let previous = self.lostRanges.last, previous.last == range.first else {
            return self.lostRanges.append(range)
        }
        self.lostRanges[self.lostRanges.count - 1] = KeyRange(first: previous.first, last: range.last)
    }

    static func block(_ reader: inout LevelDBReader) -> Block? {
        guard let offset = reader.size(), let size = reader.size() else { return nil }
        return Block(offset: offset, size: size)
    }

    private func checksum(of block: Block) -> [UInt8] {
        let crc = self.bytes[block.offset...block.end].withUnsafeBytes { CRC32C.masked(CRC32C.of($0)) }
        return withUnsafeBytes(of: crc.littleEndian) { Array($0) }
    }

    func isIntact(_ block: Block) -> Bool {
        block.end + Self.trailerBytes <= self.bytes.count
            && self.bytes[block.end + 1..<block.end + Self.trailerBytes].elementsEqual(self.checksum(of: block))
    }

    /// The entries of an index or metaindex; nil if it is damaged.
    private func entries(of block: Block) -> [(key: [UInt8], block: Block)]? {
        var entries: [(key: [UInt8], block: Block)] = []
        guard let pairs = self.pairs(in: block) else { return nil }
        for (key, value) in pairs {
            var reader = LevelDBReader(value)
            guard let target = Self.block(&reader), target.end + Self.trailerBytes <= self.bytes.count else {
                return nil
            }
            entries.append((key, target))
        }
        return entries
    }

    /// The keys and values of a block; nil if it is damaged.
    func pairs(in block: Block) -> [(key: [UInt8], value: ArraySlice<UInt8>)]? {
        guard block.size >= 4, self.isIntact(block) else { return nil }
        let restarts = self.bytes[block.end - 4..<block.end].reversed().reduce(0) { $0 << 8 | Int($1) }
        guard 4 * restarts + 4 <= block.size else { return nil }
        var reader = LevelDBReader(self.bytes[block.offset..<block.end - 4 * restarts - 4])
        var pairs: [(key: [UInt8], value: ArraySlice<UInt8>)] = []
        while !reader.isAtEnd {
            guard let shared = reader.size(), let unshared = reader.size(), let valueBytes = reader.size(),
                let suffix = reader.bytes(unshared), let value = reader.bytes(valueBytes)
            else { return nil }
            pairs.append((Array((pairs.last?.key ?? []).prefix(shared) + suffix), value))
        }
        return pairs
    }

    /// Replaces a block by zeros with a valid checksum, which LevelDB reads as a block without entries.
    private mutating func blank(_ block: Block) { self.write([UInt8](repeating: 0, count: block.size), to: block) }

    private mutating func write(_ contents: [UInt8], to block: Block) {
        self.bytes.replaceSubrange(block.offset...block.end, with: contents + [0])
        self.bytes.replaceSubrange(block.end + 1..<block.end + Self.trailerBytes, with: self.checksum(of: block))
    }

    private mutating func makeEmpty() {
        let empty = Block(offset: 0, size: 4)
        self.bytes = [UInt8](
            repeating: 0, count: max(self.bytes.count, empty.end + Self.trailerBytes + Self.footerBytes))
        self.blank(empty)
        self.writeFooter(metaindex: empty, index: empty)
    }

    static func varints(_ numbers: Int...) -> [UInt8] {
        var bytes: [UInt8] = []
        for var number in numbers {
            while number >= 0x80 {
                bytes.append(UInt8(number & 0x7F) | 0x80)
                number >>= 7
            }
            bytes.append(UInt8(number))
        }
        return bytes
    }

    private mutating func writeFooter(metaindex: Block, index: Block) {
        var footer = Self.varints(metaindex.offset, metaindex.size, index.offset, index.size)
        footer += repeatElement(0, count: Self.footerBytes - Self.magic.count - footer.count)
        self.bytes.replaceSubrange((self.bytes.count - Self.footerBytes)..., with: footer + Self.magic)
    }
}
