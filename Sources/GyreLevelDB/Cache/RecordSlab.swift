import CLevelDBEnvironment
import Glibc
import GyreBase
import GyreStorage
import NIOCore

/// Stores records by name in a single allocation: a ring buffer of entries, indexed by an open-addressing hash table on
/// the token. Not thread-safe.
///
/// Evicting a separately allocated record would touch an object, a reference count and a free block, none of which is
/// in the CPU cache. Here, eviction only advances the tail. Eviction is FIFO, except that an entry that has been read
/// moves to the front once more (CLOCK, Corbató 1968). Entries of the current commit are never evicted, so a commit
/// sees its own writes.
///
/// Invariants: `tail <= head <= tail + capacity`. Entries are contiguous between `tail` and `head`, each `bytes` long,
/// except for a skipped remainder at the end of the memory. The table contains exactly the live entries.
struct RecordSlab: ~Copyable {
    /// The header of an entry. The bucket, the key and the body follow it.
    private struct Head {
        /// The size of the entry, including this header.
        var bytes: UInt32
        var bodyBytes: UInt32
        var token: UInt64
        var digest: UInt64
        var versionCount: UInt32
        /// The number of the commit that wrote the entry.
        var commit: UInt32
        var keyBytes: UInt16
        var bucketBytes: UInt8
        var flags: UInt8

        static let live: UInt8 = 1
        static let expires: UInt8 = 2
        /// The entry has been read since it last moved to the front.
        static let wanted: UInt8 = 4
        static let mayHaveIndexedMetadata: UInt8 = 8
    }

    /// Entries above this size are not cached, because each would evict about a hundred typical entries.
    static let entryBytesMax = 16 << 10
    /// Limits the number of entries, so that the table of a small slab can index all of them.
    private static let entryBytesMin = 96
    /// The maximum number of entries that one insertion moves to the front instead of evicting them. After that, even
    /// `wanted` entries are evicted.
    private static let sparedMax = 16
    private static var headBytes: Int { MemoryLayout<Head>.stride }

    /// The size of the ring in bytes. Zero disables the slab.
    let capacity: Int
    private let memory: UnsafeMutableRawPointer
    /// The hash table. The lower half of a slot is the lower half of the token. The upper half is the entry's offset
    /// divided by eight, plus one.
    private let table: UnsafeMutablePointer<UInt64>
    private let mask: Int
    /// A random odd multiplier, so that clients cannot choose names that collide in the table.
    private let spread: UInt64
    private var lent: ByteBuffer?
    private static let lentBytesMax = 1 << 10
    private var head = 0
    private var tail = 0
    /// The number of the current commit.
    private(set) var commit: UInt32 = 1
    /// The number of live entries.
    private(set) var count = 0

    /// Creates a slab of `bytesMax` bytes including its table, up to 16 GiB. A slab below 4 KiB stores nothing.
    init(bytesMax: Int) {
        let bytesMax = min(bytesMax, 16 << 30)
        var places = 1
        // The whole table uses memory from the start, so a large cache gets fewer slots per byte than a small one.
        while places < max(min(bytesMax / 64, 1 << 20), bytesMax / 512) { places *= 2 }
        let capacity = bytesMax < 4 << 10 ? 0 : (bytesMax - places * 8) & ~7
        self.capacity = capacity
        self.mask = places - 1
        self.memory = .allocate(byteCount: max(capacity, 8), alignment: 4_096)
        self.spread = UInt64.random(in: 0...UInt64.max) | 1
        self.table = UnsafeMutableRawPointer.allocate(byteCount: places * 8, alignment: 4_096).bindMemory(
            to: UInt64.self, capacity: places)
        // Accesses are random, so with small pages each would also miss the TLB. A failure of `madvise` is harmless.
        madvise(self.memory, capacity, MADV_HUGEPAGE)
        madvise(self.table, places * 8, MADV_HUGEPAGE)
        self.table.initialize(repeating: 0, count: places)
    }

    deinit {
        self.memory.deallocate()
        self.table.deallocate()
    }

    // MARK: - Looking up

    /// Prefetches the slots and entries of all `tokens` together. Otherwise each lookup would wait for memory twice.
    func expect(_ tokens: [Token]) {
        for token in tokens { gyre_prefetch(self.table + self.home(token.rawValue)) }
        for token in tokens {
            let found = self.table[self.home(token.rawValue)]
            guard found != 0 else { continue }
            for line in 0..<4 { gyre_prefetch(self.memory + min(self.offset(found) + line * 64, self.capacity)) }
        }
    }

    /// The record of `name`. With `isCommitted`, entries of the current commit are ignored.
    mutating func record(_ name: ObjectName, isCommitted: Bool) -> ObjectRecord? {
        guard let offset = self.found(name, isCommitted: isCommitted) else { return nil }
        let head = self.entry(offset)
        // The writer releases each record before it requests the next, so one buffer can be reused.
        var body = (isCommitted ? nil : self.lent.take()) ?? ByteBufferAllocator().buffer(capacity: Int(head.bodyBytes))
        if !isCommitted { body.clear() }
        body.writeBytes(self.body(offset))
        if !isCommitted, body.capacity <= Self.lentBytesMax { self.lent = body }
        return ObjectRecord(
            body: body, digest: RecordDigest(rawValue: head.digest), versionCount: Int(head.versionCount),
            hasExpiry: head.flags & Head.expires != 0,
            mayHaveIndexedMetadata: head.flags & Head.mayHaveIndexedMetadata != 0)
    }

    private func body(_ offset: Int) -> UnsafeRawBufferPointer {
        let head = self.entry(offset)
        return UnsafeRawBufferPointer(
            start: self.memory + offset + Self.headBytes + Int(head.bucketBytes) + Int(head.keyBytes),
            count: Int(head.bodyBytes))
    }

    /// The digest of the committed record of `name`, if cached.
    mutating func committedDigest(_ name: ObjectName) -> RecordDigest? {
        self.found(name, isCommitted: true).map { RecordDigest(rawValue: self.entry($0).digest) }
    }

    /// Whether there is an entry, committed or not.
    func contains(_ name: ObjectName) -> Bool { self.place(of: name) != nil }

    private mutating func found(_ name: ObjectName, isCommitted: Bool) -> Int? {
        guard let place = self.place(of: name) else { return nil }
        let offset = self.offset(self.table[place])
        var head = self.entry(offset)
        if isCommitted, head.commit == self.commit { return nil }
        if head.flags & Head.wanted == 0 {
            head.flags |= Head.wanted
            self.setEntry(offset, head)
        }
        return offset
    }

    // MARK: - Changing

    /// Caches a record that the current or an earlier commit wrote. Returns false if it was not cached, in which case
    /// the slab has no entry for `name`.
    mutating func keep(_ name: ObjectName, _ record: ObjectRecord, isCommitted: Bool) -> Bool {
        let (bucket, key) = (name.bucket, name.key)
        let nameBytes = bucket.readableBytes + key.readableBytes
        let needed = Self.headBytes + nameBytes + record.body.readableBytes
        var head = Head(
            bytes: 0, bodyBytes: UInt32(clamping: record.body.readableBytes), token: name.token.rawValue,
            digest: record.digest.rawValue, versionCount: UInt32(clamping: record.versionCount),
            commit: isCommitted ? self.commit &- 1 : self.commit, keyBytes: UInt16(clamping: key.readableBytes),
            bucketBytes: UInt8(clamping: bucket.readableBytes),
            flags: Head.live | (record.hasExpiry ? Head.expires : 0)
                | (record.mayHaveIndexedMetadata ? Head.mayHaveIndexedMetadata : 0))
        if let place = self.place(of: name) {
            let offset = self.offset(self.table[place])
            let old = self.entry(offset)
            if needed <= Int(old.bytes) {
                head.bytes = old.bytes
                head.flags |= old.flags & Head.wanted
                self.setEntry(offset, head)
                self.copy(record.body, to: offset + Self.headBytes + nameBytes)
                return true
            }
            self.remove(place)
        }
        // Leave some slack, because causal contexts grow by a few bytes when other nodes coordinate writes.
        let bytes = max((needed + 16 + 7) & ~7, Self.entryBytesMin)
        guard bytes <= min(Self.entryBytesMax, self.capacity / 4), let offset = self.room(for: bytes)
        else { return false }
        head.bytes = UInt32(bytes)
        self.setEntry(offset, head)
        self.copy(bucket, to: offset + Self.headBytes)
        self.copy(key, to: offset + Self.headBytes + bucket.readableBytes)
        self.copy(record.body, to: offset + Self.headBytes + nameBytes)
        self.enter(name.token.rawValue, offset)
        return true
    }

    /// Removes the entry for `name`, if there is one.
    mutating func forget(_ name: ObjectName) {
        if let place = self.place(of: name) { self.remove(place) }
    }

    /// Marks the entries of the current commit as committed.
    mutating func endCommit() { self.commit &+= 1 }

    // MARK: - The ring

    /// Makes room for an entry and returns its offset. Returns nil if too many of the oldest entries belong to the
    /// current commit.
    private mutating func room(for bytes: Int) -> Int? {
        var spared = Self.sparedMax
        while true {
            let left = self.capacity - self.head % self.capacity
            let wanted = bytes <= left ? bytes : left + bytes
            if self.capacity - (self.head - self.tail) >= wanted, self.count < self.mask / 4 * 3 { break }
            guard self.dropOldest(&spared) else { return nil }
        }
        let left = self.capacity - self.head % self.capacity
        if bytes > left { self.skip(left) }
        defer { self.head += bytes }
        return self.head % self.capacity
    }

    /// The header of a padding entry.
    private static func gap(_ bytes: Int) -> Head {
        Head(
            bytes: UInt32(bytes), bodyBytes: 0, token: 0, digest: 0, versionCount: 0, commit: 0, keyBytes: 0,
            bucketBytes: 0, flags: 0)
    }

    private mutating func dropOldest(_ spared: inout Int) -> Bool {
        let offset = self.tail % self.capacity
        guard self.capacity - offset >= Self.headBytes else {
            self.tail += self.capacity - offset
            return true
        }
        var head = self.entry(offset)
        let bytes = Int(head.bytes)
        guard head.flags & Head.live != 0 else {
            self.tail += bytes
            return true
        }
        let isPending = head.commit == self.commit
        if isPending || head.flags & Head.wanted != 0, spared > 0 {
            spared -= 1
            if !isPending { head.flags &= ~Head.wanted }
            if self.moveToFront(offset, head) { return true }
        }
        if isPending { return false }
        self.remove(self.place(of: offset, head.token))
        self.tail += bytes
        return true
    }

    /// Moves the oldest entry, at `offset`, to the front and gives it the header `head`. The space that it vacates
    /// normally suffices. Returns false, without moving it, if the ring must wrap and the padding would overwrite the
    /// entry.
    private mutating func moveToFront(_ offset: Int, _ head: Head) -> Bool {
        let bytes = Int(head.bytes)
        let left = self.capacity - self.head % self.capacity
        if bytes > left {
            guard left <= self.capacity - (self.head - self.tail) else { return false }
            self.skip(left)
        }
        let front = self.head % self.capacity
        let place = self.place(of: offset, head.token)
        // Source and destination may overlap when the ring is full.
        (self.memory + front).copyMemory(from: self.memory + offset, byteCount: bytes)
        self.setEntry(front, head)
        self.table[place] = self.tableEntry(head.token, front)
        self.tail += bytes
        self.head += bytes
        return true
    }

    /// Skips the last `rest` bytes of the memory, so that the ring wraps around.
    private mutating func skip(_ rest: Int) {
        if rest >= Self.headBytes { self.setEntry(self.head % self.capacity, Self.gap(rest)) }
        self.head += rest
    }

    private func entry(_ offset: Int) -> Head { self.memory.load(fromByteOffset: offset, as: Head.self) }

    private func setEntry(_ offset: Int, _ head: Head) {
        self.memory.storeBytes(of: head, toByteOffset: offset, as: Head.self)
    }

    private func copy(_ bytes: ByteBuffer, to offset: Int) {
        bytes.withUnsafeReadableBytes { bytes in
            guard let start = bytes.baseAddress else { return }
            (self.memory + offset).copyMemory(from: start, byteCount: bytes.count)
        }
    }

    // MARK: - The table

    private func offset(_ tableEntry: UInt64) -> Int { (Int(tableEntry >> 32) - 1) * 8 }

    private func tableEntry(_ token: UInt64, _ offset: Int) -> UInt64 {
        UInt64(offset / 8 + 1) << 32 | token & 0xFFFF_FFFF
    }

    /// The slot at which probing starts. Only the lower half of `token` is used, so a table entry can be passed too.
    private func home(_ token: UInt64) -> Int { Int(((token & 0xFFFF_FFFF) &* self.spread) >> 32) & self.mask }

    private func place(of name: ObjectName) -> Int? {
        let low = name.token.rawValue & 0xFFFF_FFFF
        var place = self.home(low)
        while self.table[place] != 0 {
            if self.table[place] & 0xFFFF_FFFF == low, self.isEntry(self.offset(self.table[place]), of: name) {
                return place
            }
            place = (place + 1) & self.mask
        }
        return nil
    }

    /// The table slot of the live entry at `offset`, which has `token`.
    private func place(of offset: Int, _ token: UInt64) -> Int {
        var place = self.home(token)
        while self.offset(self.table[place]) != offset {
            precondition(self.table[place] != 0, "an entry that the table does not hold")
            place = (place + 1) & self.mask
        }
        return place
    }

    private func isEntry(_ offset: Int, of name: ObjectName) -> Bool {
        let (head, bucket, key) = (self.entry(offset), name.bucket, name.key)
        guard head.token == name.token.rawValue, Int(head.bucketBytes) == bucket.readableBytes,
            Int(head.keyBytes) == key.readableBytes
        else { return false }
        let start = offset + Self.headBytes
        return self.isEqual(start, bucket) && self.isEqual(start + Int(head.bucketBytes), key)
    }

    private func isEqual(_ offset: Int, _ bytes: ByteBuffer) -> Bool {
        bytes.withUnsafeReadableBytes { bytes in
            guard let start = bytes.baseAddress else { return true }
            return memcmp(self.memory + offset, start, bytes.count) == 0
        }
    }

    private mutating func enter(_ token: UInt64, _ offset: Int) {
        var place = self.home(token)
        while self.table[place] != 0 { place = (place + 1) & self.mask }
        self.table[place] = self.tableEntry(token, offset)
        self.count += 1
    }

    /// Takes an entry out of the table and closes the gap, so that no search ends early (Knuth, TAOCP 3, 6.4, algorithm R).
    private mutating func remove(_ place: Int) {
        let offset = self.offset(self.table[place])
        var head = self.entry(offset)
        head.flags &= ~Head.live
        self.setEntry(offset, head)
        var hole = place
        var next = (place + 1) & self.mask
        while self.table[next] != 0 {
            let fromHome = (next - self.home(self.table[next])) & self.mask
            if fromHome >= (next - hole) & self.mask {
                self.table[hole] = self.table[next]
                hole = next
            }
            next = (next + 1) & self.mask
        }
        self.table[hole] = 0
        self.count -= 1
    }
}
