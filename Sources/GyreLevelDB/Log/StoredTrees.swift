import GyreBase
import GyreStorage
import NIOCore

extension LevelDB {
    /// The maximum number of obsolete entries that one write removes.
    private static let removalsMax = 16_384

    /// Reads the stored Merkle trees and resumes their log. Unreadable entries, and those in `excluded`, count as missing.
    /// `marker` replaces an unreadable `NodeRecord.checkpoint`.
    func storedTreeLog(
        _ trees: inout RecoveredTrees, excluding excluded: Set<ByteBuffer> = [], marker: ByteBuffer? = nil
    ) -> TreeLog? {
        TreeLog(recovering: &trees) { key in
            (try? self.value(key)) ?? (key == NodeRecord.checkpoint.key ? marker : nil)
        } records: { prefix, start in
            var records: TreeLog.Records = []
            try? self.scan(from: start) { key, value in
                guard key.starts(with: prefix.readableBytesView) else { return .end }
                let key = ByteBuffer(bytes: key)
                if !excluded.contains(key) { records.append((key, ByteBuffer(bytes: value))) }
                return .next
            }
            return records
        }
    }

    /// Returns the log that the writer continues, or nil if `isWanted` is false. An unusable log is removed.
    ///
    /// With `mustBeIntact`, it throws if the store has shown damage, so that a salvage can preserve the log.
    func openTreeLog(_ state: inout RecoveredState, isWanted: Bool, mustBeIntact: Bool) throws(StorageFailure)
        -> TreeLog?
    {
        let stored = self.storedTreeLog(&state.trees)
        let isIntact = self.damagedTables.isEmpty
        if mustBeIntact, !isIntact { throw StorageFailure("a table of the store is corrupt") }
        // Damage may hide the end of the log.
        if let stored, isWanted, isIntact { return stored }
        state.trees = RecoveredTrees()
        var batch = try WriteBatch()
        if (try? self.value(NodeRecord.checkpoint.key) == nil) != true { batch.delete(NodeRecord.checkpoint.key) }
        for table in [StorageTable.trees, .treeLog] { try self.removeAll(in: table, with: &batch) }
        let isEmpty = !state.holdsObjects && !state.gaps.hasGaps
        var log = isWanted ? TreeLog(epoch: UInt64.random(in: 1...UInt64.max), isStoreEmpty: isEmpty) : nil
        log?.takeWrites { key, value in
            if let value { batch.put(key, value) }
        }
        state.trees.isLogged = log?.isOn ?? false
        if batch.count > 0 { try self.write(batch, isSynced: true) }
        return log
    }

    private func removeAll(in table: StorageTable, with batch: inout WriteBatch) throws(StorageFailure) {
        var start: ByteBuffer? = ByteBuffer(integer: table.rawValue)
        while let first = start.take() {
            // An entry that damage hides is never read again, because each log has its own epoch.
            try? self.scan(from: first) { key, _ in
                guard key.first == table.rawValue else { return .end }
                guard batch.count < Self.removalsMax else {
                    start = ByteBuffer(bytes: key)
                    return .end
                }
                batch.delete(ByteBuffer(bytes: key))
                return .next
            }
            guard start != nil else { return }
            try self.write(batch, isSynced: true)
            batch.clear()
        }
    }
}

extension CommitWriter {
    mutating func perform(_ request: CheckpointRequest) -> StorageOutcome {
        if case .commit(let documents) = request {
            for (document, body) in documents { self.keep(document, body) }
        }
        return self.treeLog?.perform(request) ?? .trimmed(isComplete: true)
    }

    /// Adds the current commit's changes of the Merkle trees to the batch.
    mutating func logTreeChanges() {
        guard var log = self.treeLog.take() else { return }
        log.takeWrites { key, value in
            guard let value else { return self.batch.delete(key) }
            self.batch.put(key, value)
            self.batchBytes += value.readableBytes
        }
        self.treeLog = log
    }
}
