import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// What one connection has written, from which `WAIT` determines the number of copies.
struct ConnectionWrites {
    /// Once this many buckets have been written, every bucket counts as written.
    private static let bucketsMax = 32
    /// The maximum size of the distinct names in `encodedNames`. With repeated names, it grows to twice this size.
    private static let nameBytesMax = 32 << 10

    private var buckets: [ByteBuffer] = []
    /// The distinct write quorums that commands have specified with the option `W`.
    private var explicitWrites: [QuorumSize] = []
    /// The keys whose copies have not been counted yet.
    private var encodedNames = ByteBuffer()
    /// The number of copies that were counted for the keys that are no longer in `encodedNames`. It is 0 if some keys
    /// were never counted.
    private(set) var countableCopies = Int.max
    /// Whether a write since the last `WAIT` has an unknown outcome.
    var hasUnknownOutcome = false

    /// The keys whose copies have not been counted yet, without duplicates.
    var names: [ObjectName] {
        var reader = ByteReader(self.encodedNames)
        var seen: Set<ObjectName> = []
        var names: [ObjectName] = []
        // Decoding fails only at the end of the buffer.
        while let name = try? ObjectName(decoding: &reader) {
            if seen.insert(name).inserted { names.append(name) }
        }
        return names
    }

    mutating func note(_ names: [ObjectName]) {
        for name in names {
            self.note(name.bucket)
            guard self.countableCopies > 0 else { continue }
            self.append(name)
            if self.encodedNames.readableBytes > 2 * Self.nameBytesMax { self.removeDuplicates() }
        }
    }

    mutating func note(flushOf bucket: ByteBuffer) {
        self.note(bucket)
        self.forgetNames(copies: 0)
    }

    /// Records the W of a finished write, if the command has specified one.
    mutating func note(writes: QuorumSize) {
        if writes != .standard, !self.explicitWrites.contains(writes) { self.explicitWrites.append(writes) }
    }

    mutating func note(failure: Reply) {
        if failure.code == "UNKNOWN" || failure.code == "TIMEOUT" { self.hasUnknownOutcome = true }
    }

    /// Forgets the keys, each of which is known to have this many copies.
    mutating func forgetNames(copies: Int) {
        self.countableCopies = min(self.countableCopies, copies)
        self.encodedNames = ByteBuffer()
    }

    /// Returns how many copies each write had when it was acknowledged, which is the lowest W among the written buckets
    /// and `explicitWrites`. If nothing was written, the selected bucket is used.
    func acknowledgedCopies(by report: BucketReport, selected: ByteBuffer) -> Int {
        func copies(_ size: QuorumSize, in bucket: ByteBuffer) -> Int {
            switch size {
            case .standard, .matching: report.standardQuorums(of: bucket).writes
            case .one: 1
            case .quorum: Int(report.replicas) / 2 + 1
            case .all: Int(report.replicas)
            case .count(let count): Int(min(count, report.replicas))
            }
        }
        var least = self.explicitWrites.map { copies($0, in: selected) }
        var buckets = self.buckets.isEmpty ? [selected] : self.buckets
        if buckets.count == Self.bucketsMax {
            buckets = report.buckets.map(\.name.bytes)
            least.append(Int(report.writes))
        }
        for bucket in buckets {
            least.append(
                copies(report.buckets.first { $0.name.bytes == bucket }?.properties.writes ?? .standard, in: bucket))
        }
        return least.min() ?? 0
    }

    private mutating func note(_ bucket: ByteBuffer) {
        guard !self.buckets.contains(bucket), self.buckets.count < Self.bucketsMax else { return }
        self.buckets.append(ByteBuffer(bytes: bucket.readableBytesView))
    }

    private mutating func append(_ name: ObjectName) {
        var writer = ByteWriter(taking: &self.encodedNames)
        name.encode(into: &writer)
        self.encodedNames = writer.finish()
    }

    private mutating func removeDuplicates() {
        let names = self.names
        self.encodedNames = ByteBuffer()
        for name in names { self.append(name) }
        if self.encodedNames.readableBytes > Self.nameBytesMax { self.forgetNames(copies: 0) }
    }
}
