import CLevelDBEnvironment

/// Rebuilds a damaged index from the table's other blocks, which are found by their checksums.
extension PatchedTable {
    /// The sequence number and type with which a shortened key sorts before all entries of that key.
    private static let separatorTag: [UInt8] = [0x01] + repeatElement(0xFF, count: 7)

    /// Returns the contents of the index, which belongs behind the metaindex. Returns nil if another block is damaged
    /// too, or is compressed.
    func rebuiltIndex() -> (metaindex: Block, contents: [UInt8])? {
        var blocks: [Block] = []
        while let block = self.uncompressedBlock(at: blocks.last.map { $0.end + Self.trailerBytes } ?? 0) {
            if let count = self.dataBlockCount(among: blocks, ifMetaindexIs: block) {
                guard let contents = self.index(of: blocks.prefix(count)),
                    block.end + contents.count + 2 * Self.trailerBytes + Self.footerBytes == self.bytes.count
                else { return nil }
                return (block, contents)
            }
            blocks.append(block)
        }
        return nil
    }

    /// The shortest run of bytes from `offset` that is followed by its own trailer.
    private func uncompressedBlock(at offset: Int) -> Block? {
        self.bytes.withUnsafeBytes { bytes in
            var crc: UInt32 = 0
            var checked = offset
            for end in stride(from: offset, through: bytes.count - Self.trailerBytes, by: 1) where bytes[end] == 0 {
                crc = gyre_crc32c(crc, bytes.baseAddress?.advanced(by: checked), end + 1 - checked)
                checked = end + 1
                let noted = UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: checked, as: UInt32.self))
                if noted == CRC32C.masked(crc) { return Block(offset: offset, size: end - offset) }
            }
            return nil
        }
    }

    /// A metaindex is empty, or names the preceding block as the filter.
    private func dataBlockCount(among blocks: [Block], ifMetaindexIs block: Block) -> Int? {
        guard let last = blocks.last, let pairs = self.pairs(in: block), pairs.count <= 1 else { return nil }
        guard let (key, value) = pairs.first else { return block.size == 8 ? blocks.count : nil }
        let isFilter = key.starts(with: "filter.".utf8) && value.elementsEqual(Self.varints(last.offset, last.size))
        return isFilter ? blocks.count - 1 : nil
    }

    /// An index in which every entry is a restart point, as LevelDB writes it.
    private func index(of blocks: ArraySlice<Block>) -> [UInt8]? {
        let bounds = blocks.compactMap { block -> (first: [UInt8], last: [UInt8])? in
            guard let pairs = self.pairs(in: block), let first = pairs.first, let last = pairs.last else { return nil }
            return (first.key, last.key)
        }
        guard bounds.count == blocks.count else { return nil }
        var entries: [UInt8] = []
        var restarts: [Int] = []
        for (position, block) in blocks.enumerated() {
            let key = Self.separator(after: bounds[position].last, before: bounds.dropFirst(position + 1).first?.first)
            let value = Self.varints(block.offset, block.size)
            restarts.append(entries.count)
            entries += Self.varints(0, key.count, value.count) + key + value
        }
        return entries
            + (restarts + [restarts.count]).flatMap { withUnsafeBytes(of: UInt32($0).littleEndian, Array.init) }
    }

    /// A short key between two blocks. Only LevelDB's own choice makes the index fit into its place.
    private static func separator(after last: [UInt8], before next: [UInt8]?) -> [UInt8] {
        let key = LevelDBReader.userKey(last[...])
        var position = key.firstIndex { $0 != 0xFF } ?? key.count
        if let limit = next.map({ LevelDBReader.userKey($0[...]) }) {
            position = zip(key, limit).prefix { $0 == $1 }.count
            guard position < min(key.count, limit.count), Int(key[position]) + 1 < Int(limit[position]) else {
                return last
            }
        }
        guard position + 1 < key.count else { return last }
        return key[..<position] + [key[position] + 1] + Self.separatorTag
    }
}
