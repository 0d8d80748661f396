import GyreStorage
import NIOCore

extension CommitWriter {
    /// Adds transaction records to the batch. A nil value removes the record.
    mutating func keep(transactions records: [(key: ByteBuffer, value: ByteBuffer?)]) {
        let countBefore = self.transactionKeys.count
        defer {
            let count = self.transactionKeys.count
            if count != countBefore { self.put(.transactionCount, ByteBuffer(integer: UInt64(count))) }
        }
        for (key, value) in records {
            if value == nil { self.transactionKeys.remove(key) } else { self.transactionKeys.insert(key) }
            let key = StorageKey.transaction(key)
            guard let value else {
                self.batch.delete(key)
                continue
            }
            let before = self.batch.recordBytes
            self.batch.put(key, value)
            // Count the record as garbage now, because it will soon be removed and its length is unknown then.
            self.batch.garbageBytes += self.batch.recordBytes - before
            self.batchBytes += value.readableBytes
        }
    }
}

extension LevelDB {
    /// Reads all transaction records. Corruption is an error, because a node that has lost a promise must not vote
    /// again.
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
