import GyreBase
import GyreStorage
import NIOCore

extension BackupDestination {
    /// Two ranges of a file are read with one request if the gap between them is at most this size.
    private static let gapBytesMax: UInt64 = 512 << 10
    /// The maximum size of one request, unless a single range is larger.
    private static let requestBytesMax: UInt64 = 16 << 20

    /// Reads `places` of the data `files` with few requests, and returns their bytes in the same order. The caller must verify them.
    func read(_ places: [RecordPlace], in files: [Int: Manifest.File]) throws(BackupError) -> [ByteBuffer] {
        var result = [ByteBuffer](repeating: ByteBuffer(), count: places.count)
        var rest = places.indices.sorted { places[$0] < places[$1] }[...]
        while let first = rest.first.map({ places[$0] }) {
            guard let file = files[first.file] else {
                throw BackupError("an index in \(self.path) refers to a file that its manifest does not list")
            }
            var end = first.end
            var count = 1
            var wantedBytes = first.length
            for place in rest.dropFirst().lazy.map({ places[$0] }) {
                guard place.file == first.file, place.offset <= end + Self.gapBytesMax,
                    place.end - first.offset <= Self.requestBytesMax
                else { break }
                end = max(end, place.end)
                count += 1
                wantedBytes += place.length
            }
            let path = BackupNames.path(ofDataFile: file.name)
            let bytes = try self.store.read(path, range: first.offset..<end)
            // If less than half of the response is wanted, copy the wanted bytes, because a slice would keep the whole
            // response in memory.
            let isSparse = wantedBytes < bytes.readableBytes / 2
            for position in rest.prefix(count) {
                let start = bytes.readerIndex + Int(places[position].offset - first.offset)
                guard let slice = bytes.getSlice(at: start, length: places[position].length) else {
                    throw self.store.truncation(of: path)
                }
                result[position] = isSparse ? ByteBuffer(bytes: slice.readableBytesView) : slice
            }
            rest = rest.dropFirst(count)
        }
        return result
    }

    /// Reads the records of `entries` with few requests, and compares each with its digest.
    func records(of entries: [RecordEntry], in files: [Int: Manifest.File]) throws(BackupError) -> [ByteBuffer] {
        let records = try self.read(entries.map(\.place), in: files)
        for (entry, record) in zip(entries, records)
        where RecordDigest(of: record, name: entry.name).rawValue != entry.digest {
            throw self.store.damage(of: BackupNames.path(ofDataFile: files[entry.place.file]?.name ?? ""))
        }
        return records
    }
}

extension Array {
    /// Splits the elements into consecutive groups. A group ends as soon as its total size reaches `limit` bytes.
    func runs(ofBytes limit: Int, size: (Element) -> Int) -> [[Element]] {
        var runs: [[Element]] = []
        var bytes = limit
        for element in self {
            if bytes >= limit {
                runs.append([])
                bytes = 0
            }
            runs[runs.count - 1].append(element)
            bytes += size(element)
        }
        return runs
    }
}

/// The information needed to read and verify one record.
struct RecordEntry: Sendable {
    let name: ObjectName
    let digest: UInt64
    let place: RecordPlace

    /// Nil for an object whose record is omitted.
    init?(_ name: ObjectName, _ object: KeptObject) {
        guard let place = object.place else { return nil }
        self.name = name
        self.digest = object.digest
        self.place = place
    }
}
