import Glibc
import GyreBase
import GyreStorage
import GyreSystem
import NIOCore

/// Finds the indexed records that begin beyond the end of their value file, for `StoreWatch`.
struct ValueWatch {
    /// How many milliseconds a deleted file is given for its author's last append.
    private static let lentMillisecondsMax = 1_000

    private let engine: LevelDBEngine
    /// For each lost value file, the offset from which its records have not been reported.
    private var reportedOffsets: [UInt64: UInt64] = [:]

    init(_ engine: LevelDBEngine) { self.engine = engine }

    /// Adds the lost files that are still open to `deleted`, and reports the others.
    mutating func check(keeping deleted: inout DeletedFiles) -> [StoreAlarm] {
        let values = self.engine.values
        guard values.isUsed else { return [] }
        return self.lostTokens().sorted { $0.key < $1.key }.compactMap { number, tokens in
            // The author closes its descriptor once the file is retired.
            let isKept = deleted.keep(ValueFiles.prefix + String(number), of: self.engine.database.path)
            values.retire(number)
            guard isKept else { return .lostValues(file: PinnedDirectory.realPaths(in: values.name(number)), tokens) }
            for _ in 0..<Self.lentMillisecondsMax where values.isLent(number) { usleep(1_000) }
            self.reportedOffsets[number] = nil
            return nil
        }
    }

    private mutating func lostTokens() -> [UInt64: [Token]] {
        var tokens: [UInt64: [Token]] = [:]
        var file: (number: UInt64, lostFrom: UInt64)?
        // The scan sees no entry that is newer than the sizes. Errors are reported by the requests that meet them.
        _ = try? self.engine.scan(from: ByteBuffer(integer: StorageTable.values.rawValue)) { key, value in
            guard let (place, token) = ValuePlace.entry(ByteBuffer(bytes: key), ByteBuffer(bytes: value)) else {
                return .end
            }
            if file?.number != place.file {
                let size = Files.size(self.engine.values.name(place.file)) ?? 0
                file = (place.file, max(size, self.reportedOffsets[place.file] ?? 0))
            }
            if let lostFrom = file?.lostFrom, place.offset < lostFrom {
                return .skip(to: ValuePlace(file: place.file, offset: lostFrom, length: 0).key)
            }
            tokens[place.file, default: []].append(token)
            self.reportedOffsets[place.file] = place.offset + 1
            return .next
        }
        return tokens
    }
}
