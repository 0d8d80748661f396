import GyreStorage
import NIOCore

extension CommitWriter {
    /// Puts records of transactions into the batch, or their removal.
    mutating func keep(transactions records: [(key: ByteBuffer, value: ByteBuffer?)]) {
        for (key, value) in records {
            let key = StorageKey.transaction(key)
            guard let value else {
                self.batch.delete(key)
                continue
            }
            let before = self.batch.recordBytes
            self.batch.put(key, value)
            // It is removed in a moment, and its length is not known then.
            self.batch.garbageBytes += self.batch.recordBytes - before
            self.batchBytes += value.readableBytes
        }
    }
}

extension LevelDB {
    /// All records of transactions. Damage is an error: a node that has forgotten a promise must not vote again.
    func transactions() throws(StoreOpenError) -> [(key: ByteBuffer, value: ByteBuffer)] {
        var records: [(key: ByteBuffer, value: ByteBuffer)] = []
        do {
            try self.scan(from: StorageKey.transaction(ByteBuffer())) { key, value in
                guard key.first == StorageTable.transactions.rawValue else { return .end }
                records.append((ByteBuffer(bytes: key.dropFirst()), ByteBuffer(bytes: value)))
                return .next
            }
        } catch { throw .record("open transactions") }
        return records
    }
}
