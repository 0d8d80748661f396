import GyreBase
import GyreCausality
import GyreStorage
import NIOCore

/// Records that were read in the last seconds and are too long for the `RecordSlab`. Readers share their bytes, so nothing is copied.
///
/// A full one takes no more until `age` has made room: whoever reads through more than fits would otherwise push out each record before it is
/// asked for again. A value inside the `RecordCache`.
struct LargeRecords {
    /// A record goes after so many calls of `age` without a reader.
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
        // A copy of the name, which is a slice of all that came with it.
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

    /// Lets time pass; returns what has left, which the caller frees without its lock.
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
