import GyreBase
package import GyreCausality
import NIOCore

/// What a record counts for in the figures of its bucket: how much room it takes, and until when it is a key. Pure value.
package struct Footprint: Hashable, Sendable {
    /// From so many bytes on a record may be among the largest, and its type is looked at.
    package static let largeBytes: UInt32 = 1 << 10

    /// The bytes of the record, with all of its journal; zero for a tombstone and where there is none.
    package var bytes: UInt32 = 0
    /// The type of a large collection.
    package var kind: Collection.Kind?
    /// Whether it is a collection whose journal drops its oldest entries.
    package var isLargeCollection = false
    /// Whether it has siblings, of which one has an expiry. The index of endings does not say when such a key ends.
    package var hasMixedEnds = false
    /// When its last version expires, in milliseconds; the greatest number for never.
    package var end = UInt64.max
    /// When it ends where siblings are read as `Heads`.
    package var endByRules = UInt64.max

    /// That of nothing.
    package init() {}

    /// That of a record. The usual one, short and without an expiry, is not looked into.
    package init(_ record: ObjectRecord) {
        guard record.isLive else { return }
        self.bytes = UInt32(clamping: record.body.readableBytes)
        if record.hasExpiry || self.bytes >= Self.largeBytes || Siblings.isJournal(record.body) { self.read(record) }
    }

    /// Whether there is a key, be it expired.
    package var isLive: Bool { self.bytes > 0 }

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
        // A tail and the whole journal must come to the same.
        let entries = version.value.readableBytes
        let lengthBytes = max(1, (Int.bitWidth - entries.leadingZeroBitCount + 6) / 7)
        self.bytes = UInt32(clamping: record.body.readableBytes - entries - lengthBytes + version.journalBytes)
    }

    private mutating func readEnds(_ versions: [Version]) {
        let ends = ([0] + versions.map { $0.expiry?.milliseconds ?? .max }).sorted()
        (self.hasMixedEnds, self.end) = (true, ends[ends.count - 1])
        // By the rules a key ends with one of its versions, and never comes back.
        var (low, high) = (0, ends.count - 1)
        while low < high {
            let middle = (low + high) / 2
            let exists = Heads(versions, at: WallTime(milliseconds: ends[middle])).exists
            if exists { low = middle + 1 } else { high = middle }
        }
        self.endByRules = ends[low]
    }
}
