import CLevelDB

/// A Swift wrapper around a LevelDB iterator. It sees the database as it was when the cursor was created.
///
/// Corruption is reported only after the move that encounters it, and the entries after that point may be stale. A
/// cursor keeps its database open and is not thread-safe.
struct LevelDBCursor: ~Copyable {
    private let raw: OpaquePointer
    private let database: LevelDB

    /// Takes ownership of `raw`, an iterator of `database`. The cursor is not positioned yet.
    init(_ raw: OpaquePointer, of database: LevelDB) {
        self.raw = raw
        self.database = database
    }

    deinit { leveldb_iter_destroy(self.raw) }

    /// Whether the cursor is positioned at an entry.
    var isValid: Bool { leveldb_iter_valid(self.raw) != 0 }

    /// The current key, which is valid until the next move. Requires `isValid`.
    var key: UnsafeRawBufferPointer {
        var count = 0
        let start = leveldb_iter_key(self.raw, &count)
        return UnsafeRawBufferPointer(start: start, count: count)
    }

    /// The current value, which is valid until the next move. Requires `isValid`.
    var value: UnsafeRawBufferPointer {
        var count = 0
        let start = leveldb_iter_value(self.raw, &count)
        return UnsafeRawBufferPointer(start: start, count: count)
    }

    /// Moves to the first entry with `key` or a later one.
    func seek(_ key: UnsafeRawBufferPointer) {
        leveldb_iter_seek(self.raw, LevelDB.chars(key), key.count)
    }

    /// Moves to the next entry. Requires `isValid`.
    func next() { leveldb_iter_next(self.raw) }

    /// Moves to the last entry before `key`.
    func seek(before key: UnsafeRawBufferPointer) {
        self.seek(key)
        if self.isValid { self.previous() } else { leveldb_iter_seek_to_last(self.raw) }
    }

    /// Moves to the previous entry. Requires `isValid`.
    func previous() { leveldb_iter_prev(self.raw) }

    /// Throws if any move so far has encountered an error.
    func check() throws(LookupError) {
        var error: UnsafeMutablePointer<CChar>?
        leveldb_iter_get_error(self.raw, &error)
        if let text = LevelDB.taken(&error) { throw LookupError(text) }
    }
}
