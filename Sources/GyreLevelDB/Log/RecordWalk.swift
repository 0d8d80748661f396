import Glibc
import GyreBase
import GyreStorage
import NIOCore

/// Looks up objects that are close together in storage order, such as those of one page. One cursor advances through
/// them, whereas separate lookups would each search all tables. An absent object costs one key comparison.
///
/// A walk sees what was committed when it was created, and is not thread-safe. It gives up and returns nil if it
/// encounters corruption, if the names are too far apart, or if a move is slow. Moves are slow when LevelDB has to step
/// over many deleted entries that have not been compacted yet.
struct RecordWalk: ~Copyable {
    private let engine: LevelDBEngine
    private let cursor: LevelDBCursor
    private var key = ByteBuffer()
    /// The previous key that was looked up. No entry exists between it and the cursor's position.
    private var last = ByteBuffer()
    private var value = ByteBuffer()
    private var isPlaced = false
    private var isOver = false
    /// Whether a move was so slow that the next commits should use separate lookups.
    private(set) var wasSlow = false
    private var lookups = 0
    private var seeks = 0

    /// The number of entries that the cursor steps over before it seeks instead.
    private static let stepsMax = 4
    /// A walk may seek this often, plus once per `lookupsPerSeek` lookups. A seek costs several times as much as a
    /// separate lookup.
    private static let seeksMax = 4
    private static let lookupsPerSeek = 16
    /// A move that takes more nanoseconds is slow. A normal move takes a few microseconds, or tens if it reads a block.
    private static let moveMax: Int64 = 1_000_000

    init(_ engine: LevelDBEngine) throws(StorageFailure) {
        self.engine = engine
        do { self.cursor = try engine.database.cursor() } catch {
            throw StorageFailure("a scan of the store failed: \(error)")
        }
    }

    /// The record of `name`. Returns nil if the walk has given up, or if the record exceeds `bytesMax` bytes.
    mutating func storedRecord(_ name: ObjectName, bytesMax: Int = .max) throws(StorageFailure) -> StoredRecord? {
        self.lookups += 1
        guard !self.isOver, self.seeks <= Self.seeksMax + self.lookups / Self.lookupsPerSeek else { return nil }
        swap(&self.key, &self.last)
        RecordPlace(name).setKey(&self.key)
        do { try self.move() } catch {
            switch error {
            case .corrupt(let text):
                self.engine.counters.noteDamage(text)
                self.isOver = true
            case .unreadable(let text): throw StorageFailure("a scan of the store failed: \(text)")
            }
            return nil
        }
        guard self.cursor.isValid, self.order(of: self.key) == 0 else { return .absent }
        // The buffer is reused without an allocation if the caller has released the previous record.
        self.value.clear(minimumCapacity: self.cursor.value.count)
        self.value.writeBytes(self.cursor.value)
        guard ValuePlace.recordBytes(of: self.value) <= bytesMax else { return nil }
        return try self.engine.record(self.value, of: name, at: self.key)
    }

    /// Positions the cursor at the first entry at or after `key`.
    private mutating func move() throws(LookupError) {
        guard self.isPlaced, Self.order(self.key, self.last) >= 0 else { return try self.seek() }
        var steps = 0
        while self.cursor.isValid, self.order(of: self.key) > 0 {
            guard steps < Self.stepsMax else { return try self.seek() }
            try self.timed { $0.next() }
            steps += 1
        }
    }

    private mutating func seek() throws(LookupError) {
        self.seeks += 1
        self.isPlaced = true
        let key = self.key
        try self.timed { cursor in key.withUnsafeReadableBytes { cursor.seek($0) } }
    }

    private mutating func timed(_ move: (borrowing LevelDBCursor) -> Void) throws(LookupError) {
        let began = Mailbox.clock
        move(self.cursor)
        try self.cursor.check()
        // A slow move ends the walk, but its own result is still valid.
        guard Mailbox.clock - began > Self.moveMax else { return }
        self.isOver = true
        self.wasSlow = true
    }

    /// Compares `key` with the cursor's key. The result is negative if `key` is smaller, and positive if it is greater.
    private func order(of key: ByteBuffer) -> Int {
        key.withUnsafeReadableBytes { Self.order($0, self.cursor.key) }
    }

    private static func order(_ a: ByteBuffer, _ b: ByteBuffer) -> Int {
        a.withUnsafeReadableBytes { a in b.withUnsafeReadableBytes { b in self.order(a, b) } }
    }

    private static func order(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Int {
        guard let startOfA = a.baseAddress, let startOfB = b.baseAddress else { return a.count - b.count }
        let order = memcmp(startOfA, startOfB, min(a.count, b.count))
        return order == 0 ? a.count - b.count : Int(order)
    }
}
