import GyreBase
import GyreCausality
import GyreStorage
import NIOCore

extension CommitWriter {
    /// Fewer deletes than this are looked up one by one.
    private static let deletesLeast = 16
    /// A longer record is none of a delete, or of one that is rare.
    private static let tombstoneBytesMost = 256
    /// What is looked up ahead stays in memory until the commit ends; from so many bytes on, the others are looked up one by one.
    private static let aheadBytesMost = 4 << 20

    /// Asks the disk at once for what clients' writes replace. LevelDB does not change meanwhile: this is its only writer.
    mutating func lookUpTogether(_ requests: ArraySlice<StorageRequest>) {
        var names: [ObjectName] = []
        for request in requests where !request.isBackground && request.writtenBytes < StorageRequest.largeBytes {
            if case .hint = request { continue }
            guard let name = request.written, self.ahead[name] == nil, self.engine.cache.held(name) == nil else {
                continue
            }
            names.append(name)
        }
        let found = self.lookups.map(names[...]) { [engine = self.engine] name -> HeldRecord? in
            var scratch = ByteBuffer()
            return try? engine.held(RecordPlace(name), scratch: &scratch, bytesMax: Lookups.recordBytesMax)
        }
        self.together = [:]
        for (name, held) in zip(names, found) { self.together[name] = held }
    }

    /// Looks up what a commit deletes, in storage order and along one cursor, if it deletes much.
    ///
    /// Whoever clears a bucket deletes page after page of neighbours, several pages at the same time. Looked up alone, each of them would
    /// read the block that it shares with the others.
    mutating func lookAhead(_ requests: ArraySlice<StorageRequest>) throws(StorageFailure) {
        guard requests.count >= Self.deletesLeast else { return }
        var names: [ObjectName] = []
        for request in requests {
            switch request {
            case .update(_, let name, .delete): names.append(name)
            case .update(_, let name, .put(let version, _, _, _, _, _, _, _, _)) where version.metadata.isEnding:
                names.append(name)
            case .merge(_, let name, let record, let kind, _, _)
            where kind != .background && record.readableBytes <= Self.tombstoneBytesMost && Siblings.isEnded(record):
                names.append(name)
            default: break
            }
        }
        guard names.count >= Self.deletesLeast else { return }
        names.sort()
        var walk = try RecordWalk(self.engine)
        var bytes = 0
        for name in names where bytes < Self.aheadBytesMost {
            // A record that cannot be read is judged where it is looked up alone.
            switch try walk.held(name) {
            case nil, .corrupt: continue
            case .absent: self.ahead[name] = .absent
            case .held(let record):
                bytes += record.body.readableBytes
                self.ahead[name] = .held(record)
            }
        }
    }
}
