/// What a write does to the stored data, which decides how much of a disk's reserve it may use
/// (docs/internals/storage.md#a-full-disk).
package enum DiskNeed: UInt8, Comparable, Sendable {
    // On the wire; never renumber.
    /// It adds data, and is the first to be refused.
    case addition = 0
    /// It may grow a little, but clients need it to consume data, as with `XREADGROUP` and `EXPIRE`.
    case update = 1
    /// It only takes members out of a collection.
    case removal = 2

    /// The lesser one is refused sooner.
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// How much room is left on the disk of a node, and what follows from it. Pure value.
///
/// A disk that is full to the last byte can neither delete nor compact. So a reserve is kept: one part for compaction, and a working
/// part for the writes that lead to free space.
package struct DiskRoom: Hashable, Sendable {
    /// LevelDB makes no table smaller than 1 MiB.
    private static let tableBytesRange: ClosedRange<UInt64> = 1 << 20...8 << 20
    private static let workingBytesRange: ClosedRange<UInt64> = 16 << 20...128 << 20
    private static let scantBytesMost: UInt64 = 20 << 30

    /// What a process without rights of its own can still write.
    package let freeBytes: UInt64
    /// The whole file system.
    package let sizeBytes: UInt64

    /// Joins the two.
    package init(freeBytes: UInt64, sizeBytes: UInt64) {
        self.freeBytes = freeBytes
        self.sizeBytes = sizeBytes
    }

    /// The size of the store's tables. A small disk gets small tables, because they determine how much room a compaction needs.
    package var tableBytes: UInt64 { Self.clamp(self.sizeBytes / 512, to: Self.tableBytesRange) }

    /// The part of the reserve for compaction, which keeps its input until its output is complete. LevelDB limits the input to about
    /// 25 tables, and its level 1 holds 10 MiB whatever their size is.
    package var compactionBytes: UInt64 { min(24 * self.tableBytes + (8 << 20), self.sizeBytes / 4) }

    private var workingBytes: UInt64 {
        min(Self.clamp(self.sizeBytes / 16, to: Self.workingBytesRange), self.sizeBytes / 8)
    }

    /// Both parts: 48 MiB of a disk of 128 MiB, and 328 MiB from 4 GiB on.
    package var reserveBytes: UInt64 { self.compactionBytes + self.workingBytes }

    /// Whether somebody should see to it: less than 15 % and less than 20 GiB are left, long before anything is refused.
    package var isScant: Bool {
        self.freeBytes < max(self.reserveBytes, min(self.sizeBytes / 100 * 15, Self.scantBytesMost))
    }

    /// Whether the disk is full, so that puts of clients are refused; once they are, until there is a quarter more than the reserve.
    package func refusesPuts(already: Bool) -> Bool {
        self.freeBytes < (already ? self.reserveBytes / 4 * 5 : self.reserveBytes)
    }

    /// Whether a node with this full disk coordinates a write of so many bytes.
    package func coordinates(_ need: DiskNeed, bytes: Int) -> Bool {
        need != .addition && self.takesCopy(need, bytes: bytes)
    }

    /// Whether this full disk takes so many bytes that another node has coordinated.
    package func takesCopy(_ need: DiskNeed, bytes: Int) -> Bool {
        // A collection that is written whole is on the disk twice for a moment, and so are the records of a transaction.
        let fits = bytes <= self.freeBytes / 2
        return switch need {
        case .addition: self.freeBytes >= self.compactionBytes + self.workingBytes / 2
        case .update: fits && self.freeBytes >= self.compactionBytes
        case .removal: fits
        }
    }

    private static func clamp(_ bytes: UInt64, to range: ClosedRange<UInt64>) -> UInt64 {
        min(max(bytes, range.lowerBound), range.upperBound)
    }
}
