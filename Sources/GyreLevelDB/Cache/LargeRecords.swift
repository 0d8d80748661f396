import GyreBase
import GyreCausality
import GyreStorage
import NIOCore

/// The part of the `RecordCache` for recently read records that are too large for the `RecordSlab`. Readers share the
/// buffers, so nothing is copied.
///
/// When this cache is full, it accepts no more records until `age` has made room. Otherwise a client that cycles
/// through more data than fits would evict each record before reading it again.
struct LargeRecords {
    /// A record is evicted after this many calls of `age` without a read.
    static let agesMost = 5

    private let bytesMax: Int
    private var entries: [ObjectName: (record: ObjectRecord, age: Int)] = [:]
    private var bytes = 0

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    private static func bytes(_ name: ObjectName, _ record: ObjectRecord) -> Int {
        record.body.storageCapacity + name.key.readableBytes
    }

    mutating func record(_ name: ObjectName) -> ObjectRecord? {
        guard let index = self.entries.index(forKey: name) else { return nil }
        self.entries.values[index].age = 0
        return self.entries.values[index].record
    }

    mutating func keep(_ name: ObjectName, _ record: ObjectRecord) {
        self.forget(name)
        let bytes = Self.bytes(name, record)
        // The name is copied, because it is a slice that would retain the whole buffer in which it arrived.
        guard bytes <= min(self.bytesMax / 64, self.bytesMax - self.bytes), !Siblings.isJournal(record.body),
            let copiedName = try? ObjectName(
                bucket: ByteBuffer(bytes: name.bucket.readableBytesView),
                key: ByteBuffer(bytes: name.key.readableBytesView))
        else { return }
        self.entries[copiedName] = (record, 0)
        self.bytes += bytes
    }

    mutating func forget(_ name: ObjectName) {
        guard !self.entries.isEmpty, let old = self.entries.removeValue(forKey: name) else { return }
        self.bytes -= Self.bytes(name, old.record)
    }

    /// Ages all entries and returns the evicted records, so that the caller can free them outside its lock.
    mutating func age() -> [ObjectRecord] {
        var old: [(name: ObjectName, record: ObjectRecord)] = []
        var index = self.entries.startIndex
        while index != self.entries.endIndex {
            self.entries.values[index].age += 1
            if self.entries.values[index].age >= Self.agesMost {
                old.append((self.entries.keys[index], self.entries.values[index].record))
            }
            self.entries.formIndex(after: &index)
        }
        for (name, _) in old { self.forget(name) }
        return old.map(\.record)
    }
}
