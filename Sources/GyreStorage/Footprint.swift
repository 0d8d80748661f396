import GyreBase
public import GyreCausality
import NIOCore

/// A record's contribution to the statistics of its bucket: its size, and when its key expires.
public struct Footprint: Hashable, Sendable {
    /// From this size on, a record is a candidate for the list of largest keys, and its type is determined.
    public static let largeBytes: UInt32 = 1 << 10

    /// The size of the record, including its whole journal. Zero for a tombstone or an absent record.
    public var bytes: UInt32 = 0
    /// The type of the collection. It may be nil for a collection smaller than `largeBytes`.
    public var kind: Collection.Kind?
    /// Whether it is a collection whose journal drops its oldest entries.
    public var isLargeCollection = false
    /// Whether the record has siblings and at least one has an expiry. The expiry index (`Ending`) cannot tell when
    /// such a key expires.
    public var hasMixedEnds = false
    /// When the last version expires, in milliseconds, or `UInt64.max` for never.
    public var end = UInt64.max
    /// When the key expires under the `lww` merge rules (`Heads`).
    public var endByRules = UInt64.max

    /// The footprint of an absent record.
    public init() {}

    /// Computes the footprint of a record. The usual record, which is short and has no expiry, is not decoded.
    public init(_ record: ObjectRecord) {
        guard record.isLive else { return }
        self.bytes = UInt32(clamping: record.body.readableBytes)
        if record.hasExpiry || self.bytes >= Self.largeBytes || Siblings.isJournal(record.body) { self.read(record) }
    }

    /// Whether the record counts as a key, even if it has expired.
    public var isLive: Bool { self.bytes > 0 }

    private mutating func read(_ record: ObjectRecord) {
        if record.versionCount > 1 {
            guard let versions = try? Siblings(encoded: record.body).versions else { return }
            self.kind = versions.filter { !$0.isEnded }.max { $0.time < $1.time }?.collectionKind
            if record.hasExpiry { self.readEnds(versions) }
            return
        }
        if record.hasExpiry, let expiry = Siblings.earliestExpiry(of: record.body) {
            (self.end, self.endByRules) = (expiry.milliseconds, expiry.milliseconds)
        }
        guard Siblings.isJournal(record.body) || Siblings.latest(of: record.body)?.isCollection ?? false,
            let version = try? Siblings(encoded: record.body).versions.first
        else { return }
        self.kind = version.collectionKind
        guard version.journal != nil else { return }
        self.isLargeCollection = version.isLargeJournal
        // Count the whole journal, so that the size is the same whether the record holds all of it or only a tail.
        let entries = version.value.readableBytes
        let lengthBytes = max(1, (Int.bitWidth - entries.leadingZeroBitCount + 6) / 7)
        self.bytes = UInt32(clamping: record.body.readableBytes - entries - lengthBytes + version.journalBytes)
    }

    private mutating func readEnds(_ versions: [Version]) {
        let ends = ([0] + versions.map { $0.expiry?.milliseconds ?? .max }).sorted()
        (self.hasMixedEnds, self.end) = (true, ends[ends.count - 1])
        // Under the `lww` rules, a key ends when one of its versions expires and does not reappear later. A binary
        // search over the expiry times therefore finds that moment.
        var (low, high) = (0, ends.count - 1)
        while low < high {
            let middle = (low + high) / 2
            let exists = Heads(versions, at: WallTime(milliseconds: ends[middle])).exists
            if exists { low = middle + 1 } else { high = middle }
        }
        self.endByRules = ends[low]
    }
}
