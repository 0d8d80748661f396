import GyreBase
import GyreStorage
import NIOCore

extension CommitWriter {
    /// Adds transaction records to the batch. A nil value removes the record.
    mutating func keep(transactions records: [(key: ByteBuffer, value: ByteBuffer?)]) {
        for (key, value) in records {
            if value == nil {
                self.transactionKeys.remove(TransactionKey(key))
            } else {
                self.transactionKeys.insert(TransactionKey(key))
            }
            self.keyScratch.clear()
            var writer = ByteWriter(taking: &self.keyScratch)
            StorageKey.writeTransaction(key, into: &writer)
            self.keyScratch = writer.finish()
            guard let value else {
                self.batch.delete(self.keyScratch)
                continue
            }
            let before = self.batch.recordBytes
            self.batch.put(self.keyScratch, value)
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

/// The key of a transaction record, as an element of a set.
struct TransactionKey: Hashable {
    let bytes: ByteBuffer

    init(_ bytes: ByteBuffer) { self.bytes = bytes }

    // swift-format-ignore: NoLeadingUnderscores
    /// The hash function that `Set` calls.
    func _rawHashValue(seed: Int) -> Int { tableHash(StableHash.xxh3(self.bytes), seed: seed) }
}
