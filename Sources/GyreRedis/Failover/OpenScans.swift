/// The blocks of slots that unfinished scans list, by the cursors at which they continue. A cursor cannot contain them,
/// because its position needs all 53 bits that every client can represent.
struct OpenScans {
    private struct Entry {
        var blocks: Set<Int>
        /// The number of scans that have received the cursor.
        var count: Int
    }

    /// When `current` has this many cursors, it replaces `previous`. Clients abandon scans without notice.
    private static let generationMax = 1_024

    private var current: [UInt64: Entry] = [:]
    private var previous: [UInt64: Entry] = [:]

    mutating func add(_ cursor: UInt64, _ blocks: Set<Int>) {
        let known = self.remove(cursor)
        self.insert(Entry(blocks: known?.blocks.union(blocks) ?? blocks, count: (known?.count ?? 0) + 1), at: cursor)
    }

    /// Returns nil if the cursor is unknown.
    mutating func take(_ cursor: UInt64) -> Set<Int>? {
        guard var entry = self.remove(cursor) else { return nil }
        entry.count -= 1
        if entry.count > 0 { self.insert(entry, at: cursor) }
        return entry.blocks
    }

    private mutating func remove(_ cursor: UInt64) -> Entry? {
        self.current.removeValue(forKey: cursor) ?? self.previous.removeValue(forKey: cursor)
    }

    private mutating func insert(_ entry: Entry, at cursor: UInt64) {
        if self.current.count >= Self.generationMax {
            self.previous = self.current
            self.current = [:]
        }
        self.current[cursor] = entry
    }
}
