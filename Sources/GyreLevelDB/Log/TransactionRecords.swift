import GyreBase
import GyreStorage
import NIOCore

extension CommitWriter {
    /// Adds writes and removals of transaction records to the batch.
    mutating func keep(transactions changes: TransactionChanges) {
        changes.visit { key, value in
            if let value {
                self.transactionKeys.insert(TransactionKey(key))
                self.batch.put(raw: key, value)
                self.batchBytes += value.count
            } else {
                self.transactionKeys.remove(TransactionKey(key))
                self.batch.delete(raw: key)
            }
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

/// The hash of a transaction record's storage key, by which the records are counted. A collision could only make a
/// salvage refuse the store.
struct TransactionKey: Hashable {
    private let hash: UInt64

    init(_ storageKey: UnsafeRawBufferPointer) { self.hash = StableHash.xxh3(storageKey, seed: 0) }

    /// `key` is the key within the table of transactions.
    init(inTable key: ByteBuffer) { self = StorageKey.transaction(key).withUnsafeReadableBytes(Self.init) }

    // swift-format-ignore: NoLeadingUnderscores
    /// The hash function that `Set` calls.
    func _rawHashValue(seed: Int) -> Int { tableHash(self.hash, seed: seed) }
}
