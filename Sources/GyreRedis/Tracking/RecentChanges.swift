import GyreBase
import GyreExecutor
import NIOCore

/// The keys that were reported recently. They are used to detect duplicate reports, and changes during a read.
struct RecentChanges {
    private struct Entry {
        var serial: UInt64
        var digests: [UInt64]
    }

    /// When `current` reaches this size, it replaces `previous`, whose keys are forgotten.
    private static let generationBytesMax = 2 << 20
    private static let digestsMax = 4

    /// The serial number of the latest report.
    private(set) var serial: UInt64 = 0
    private var current: [ObjectName: Entry] = [:]
    private var currentBytes = 0
    private var previous: [ObjectName: Entry] = [:]
    /// The serial number at which `previous` ended.
    private var previousEnd: UInt64 = 0
    /// Changes up to this serial number may have been forgotten.
    private var forgottenEnd: UInt64 = 0

    /// Notes a report, and returns whether another replica has already reported that record.
    mutating func note(_ name: ObjectName, digest: UInt64?) -> Bool {
        if self.currentBytes >= Self.generationBytesMax { self.beginGeneration() }
        self.serial += 1
        let known = self.current[name]
        var entry = known ?? self.previous[name] ?? Entry(serial: 0, digests: [])
        entry.serial = self.serial
        let isRepeated = digest.map { entry.digests.contains($0) } ?? false
        if let digest, !isRepeated { entry.digests = Array(entry.digests.suffix(Self.digestsMax - 1)) + [digest] }
        if known == nil { self.currentBytes += name.key.readableBytes + 2 * Reservation.itemBytes }
        self.current[known == nil ? name.copied : name] = entry
        return isRepeated
    }

    /// Whether the key may have been reported since the given serial number.
    func mayHaveChanged(_ name: ObjectName, since serial: UInt64) -> Bool {
        serial < self.forgottenEnd || (self.current[name] ?? self.previous[name])?.serial ?? 0 > serial
    }

    mutating func removeAll() {
        self.beginGeneration()
        self.beginGeneration()
    }

    private mutating func beginGeneration() {
        self.forgottenEnd = self.previousEnd
        self.previousEnd = self.serial
        self.previous = self.current
        self.current = [:]
        self.currentBytes = 0
    }
}
