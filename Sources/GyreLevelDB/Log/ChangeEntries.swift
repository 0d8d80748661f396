import GyreStorage
import NIOCore

extension CommitWriter {
    mutating func write(_ request: LogRequest) -> LogPage {
        if case .read(let start, let bytes) = request { return self.engine.changes(from: start, bytes: bytes) }
        var log = self.changes
        defer { self.changes = log }
        return log.write(request) { self.removeChanges(in: $0) }
    }

    /// Removes up to `ChangeLog.trimMax` change log entries in `range`, and returns the position up to which the log is
    /// now removed. It uses a scan, which also finds the entries after a damaged one.
    private mutating func removeChanges(in range: Range<UInt64>) -> UInt64 {
        var (count, end) = (0, range.lowerBound)
        // Every entry in the range is obsolete, so a failed scan can only leave some of them on the disk.
        _ = try? self.engine.scan(from: ChangeLog.key(range.lowerBound)) { key, value in
            let key = ByteBuffer(bytes: key)
            guard key.readableBytesView.first == StorageTable.changes.rawValue,
                let position: UInt64 = key.getInteger(at: 1), range.contains(position)
            else { return .end }
            self.batch.delete(key)
            self.batch.garbageBytes += key.readableBytes + value.count
            (count, end) = (count + 1, position + UInt64(value.count))
            return count < ChangeLog.trimMax ? .next : .end
        }
        return count < ChangeLog.trimMax ? max(end, range.upperBound) : end
    }
}

extension LevelDBEngine {
    /// Reads a page of the change log. An unreadable entry appears as a gap, from which the log's reader recovers.
    func changes(from start: UInt64, bytes: Int) -> LogPage {
        func value(_ key: ByteBuffer) -> ByteBuffer? {
            guard case .value(let found)? = try? self.stored(key) else { return nil }
            return found
        }
        let extent = value(NodeRecord.changes.key).flatMap { try? LogExtent(decoding: NodeRecord.changes.body($0)) }
        return LogPage(extent ?? LogExtent(), from: start, bytes: bytes) { value(ChangeLog.key($0)) }
    }
}
