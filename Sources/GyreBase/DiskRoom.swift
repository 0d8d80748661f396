/// The effect of a write on disk usage, which decides how much of a disk's reserve the write may use
/// (docs/internals/storage.md#a-full-disk).
public enum DiskNeed: UInt8, Comparable, Sendable {
    // On the wire; never renumber.
    /// The write adds data. Such writes are refused first.
    case addition = 0
    /// The write may add a little data, but clients need it to consume data, as with `XREADGROUP` and `EXPIRE`.
    case update = 1
    /// The write only removes members from a collection.
    case removal = 2

    /// A lower need is refused earlier as the disk fills.
    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// The free space on a node's disk, and the writes that it permits.
///
/// A completely full disk can neither delete nor compact. The node therefore keeps a reserve, with one part for
/// compaction and a working part for writes that free space.
public struct DiskRoom: Codable, Hashable, Sendable {
    /// LevelDB makes no table smaller than 1 MiB.
    private static let tableBytesRange: ClosedRange<UInt64> = 1 << 20...8 << 20
    private static let workingBytesRange: ClosedRange<UInt64> = 16 << 20...128 << 20
    private static let scantBytesMost: UInt64 = 20 << 30

    /// The space available to an unprivileged process.
    public let freeBytes: UInt64
    /// The size of the file system.
    public let sizeBytes: UInt64

    public init(freeBytes: UInt64, sizeBytes: UInt64) {
        self.freeBytes = freeBytes
        self.sizeBytes = sizeBytes
    }

    /// The size of LevelDB's table files. A small disk gets small tables, because their size determines how much room a
    /// compaction needs.
    public var tableBytes: UInt64 { Self.clamp(self.sizeBytes / 512, to: Self.tableBytesRange) }

    /// The part of the reserve for compaction, which keeps its input until its output is complete. LevelDB limits the input to about
    /// 25 tables, and its level 1 holds 10 MiB whatever their size is.
    public var compactionBytes: UInt64 { min(24 * self.tableBytes + (8 << 20), self.sizeBytes / 4) }

    private var workingBytes: UInt64 {
        min(Self.clamp(self.sizeBytes / 16, to: Self.workingBytesRange), self.sizeBytes / 8)
    }

    /// The total reserve: 48 MiB on a disk of 128 MiB, and 328 MiB on disks of 4 GiB or more.
    public var reserveBytes: UInt64 { self.compactionBytes + self.workingBytes }

    /// Whether to warn the operator: less than 15% and less than 20 GiB are free, or the reserve is in use. The warning
    /// normally comes long before any write is refused.
    public var isScant: Bool {
        self.freeBytes < max(self.reserveBytes, min(self.sizeBytes / 100 * 15, Self.scantBytesMost))
    }

    /// Whether the disk is so full that client puts are refused. If they are `already` refused, they resume only when
    /// the free space reaches 1.25 times the reserve.
    public func refusesPuts(already: Bool) -> Bool {
        self.freeBytes < (already ? self.reserveBytes / 4 * 5 : self.reserveBytes)
    }

    /// The additional space that `bytes` more bytes need in order to stay out of the reserve; 0 if they fit.
    public func shortfall(for bytes: UInt64) -> UInt64 {
        guard bytes > 0 else { return 0 }
        let (needed, overflows) = bytes.addingReportingOverflow(self.reserveBytes)
        return overflows ? .max : needed - min(needed, self.freeBytes)
    }

    /// Whether a node whose share grows must check that the rest of its fetches fits. Pausing them at this point leaves
    /// room for client writes.
    public var isNearReserve: Bool { self.freeBytes < self.reserveBytes / 2 * 3 }

    /// Whether a node whose disk is full may still coordinate a write of `bytes` bytes.
    public func coordinates(_ need: DiskNeed, bytes: Int) -> Bool {
        need != .addition && self.takesCopy(need, bytes: bytes)
    }

    /// Whether a full disk still accepts a write of `bytes` bytes from another coordinator.
    public func takesCopy(_ need: DiskNeed, bytes: Int) -> Bool {
        // A rewritten collection briefly exists twice on disk, as do the records of a transaction.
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
