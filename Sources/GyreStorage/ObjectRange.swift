package import GyreBase
import GyreCausality
package import NIOCore

/// Which objects a listing wants: runs of tokens, from one name on, up to a limit.
package struct ObjectRange: Sendable {
    /// The tokens wanted: runs in ascending order that do not overlap.
    package var runs: [ClosedRange<Token>]
    /// Only objects that come later in storage order.
    package var after: ObjectName?
    /// The most entries.
    package var countMax = 256
    /// Entries end after this many bytes of names and records; one entry is always returned.
    package var bytesMax = 1 << 20
    /// Whether the listing takes its place among the writes: it sees all that were asked for before it and none after.
    package var isOrdered = false
    /// What is wanted of the records, besides their digests.
    package var shape = ListShape.digests

    /// Leaves out objects whose only version has expired by then. A look at many such objects may end before there is any entry.
    package var overBefore: WallTime?

    /// All objects whose token is in `first...last`.
    package init(first: Token, last: Token) { self.init([first...last]) }

    /// All objects whose token is in one of `runs`, at least one.
    package init(_ runs: [ClosedRange<Token>]) { self.runs = runs }
}

/// How much of each record a listing carries.
package enum ListShape: Sendable {
    /// Nothing but the digest.
    case digests
    /// The record without values and clients' metadata: enough to merge with others and to see whether the object lives.
    case heads
    /// As `heads`, but a short record comes as it is, which spares a look into it.
    case brief
    /// All of it.
    case records
}

/// One object of a listing.
package struct ListedObject: Sendable {
    /// Its name.
    package let name: ObjectName
    /// Its digest; nil when its record is corrupt.
    package let digest: RecordDigest?
    /// As much of its canonical record as was wanted; empty for `digests`.
    package let record: ByteBuffer
    /// Whether one of its versions has an expiry.
    package let hasExpiry: Bool
    /// Whether it has a version, expired ones included; so it is taken to be when its record is corrupt.
    package let isLive: Bool
    /// What it counts for; only in a listing of `digests`.
    package private(set) var footprint = Footprint()

    /// Joins the parts.
    package init(
        name: ObjectName, digest: RecordDigest?, record: ByteBuffer = ByteBuffer(), hasExpiry: Bool = false,
        isLive: Bool = true
    ) {
        self.name = name
        self.digest = digest
        self.record = record
        self.hasExpiry = hasExpiry
        self.isLive = isLive
    }

    /// What a listing shows of `stored`; nil when nothing is held.
    package init?(_ name: ObjectName, _ stored: StoredRecord, _ shape: ListShape, overBefore moment: WallTime? = nil) {
        switch stored {
        case .absent: return nil
        case .present(let record) where moment.map(record.isOver) ?? false: return nil
        case .corrupt: self.init(name: name, digest: nil)
        case .present(let record):
            var body = ByteBuffer()
            switch shape {
            case .digests: break
            case .records: body = record.body
            case .brief where record.body.readableBytes <= 256: body = record.body
            case .heads, .brief:
                guard let siblings = try? Siblings(encoded: record.body) else {
                    self.init(name: name, digest: nil)
                    return
                }
                body = siblings.heads().encoded
            }
            self.init(
                name: name, digest: record.digest, record: body, hasExpiry: record.hasExpiry,
                isLive: record.isLive)
            if shape == .digests { self.footprint = Footprint(record) }
        }
    }

    /// Bytes of name and record, for limits.
    package var bytes: Int { self.name.bucket.readableBytes + self.name.key.readableBytes + self.record.readableBytes }
}

/// A part of a listing, in storage order.
package struct ObjectPage: Sendable {
    /// The objects.
    package var entries: [ListedObject] = []
    /// The object of the range that comes next after them; nil when nothing does.
    package var next: ObjectName?
    /// The same in a listing by endings; for `EndingRange.passed` also if it lies behind the range.
    package var nextEnding: EndingPlace?
    /// Whether nothing in the range comes after them.
    package var isComplete: Bool { self.next == nil }

    /// An empty page.
    package init() {}

    /// Objects that one listing looks at for each entry that it may have.
    private static let lookedFactor = 16

    /// The first of `records`, which are in storage order, up to the limits.
    package init(
        _ records: some Sequence<(ObjectName, StoredRecord)>, _ countMax: Int, _ bytesMax: Int, _ shape: ListShape,
        overBefore moment: WallTime? = nil
    ) {
        var bytes = 0
        for (looked, (name, stored)) in records.enumerated() {
            guard let entry = ListedObject(name, stored, shape, overBefore: moment) else {
                if Self.mayLook(looked, countMax) { continue }
                self.next = name
                return
            }
            guard self.hasRoom(bytes, countMax, bytesMax) else {
                self.next = name
                return
            }
            bytes += entry.bytes
            self.entries.append(entry)
        }
    }

    /// Whether a listing that has looked at so many objects may look at one more.
    package static func mayLook(_ looked: Int, _ countMax: Int) -> Bool { looked / Self.lookedFactor < countMax }

    /// Whether one more entry fits behind `bytes` bytes of entries; the first one always does.
    package func hasRoom(_ bytes: Int, _ countMax: Int, _ bytesMax: Int) -> Bool {
        self.entries.isEmpty || (self.entries.count < countMax && bytes < bytesMax)
    }
}

/// What a write did to the record of an object, for whoever keeps sums over records.
package struct RecordChange: Hashable, Sendable {
    /// What was there before.
    package enum Before: Hashable, Sendable {
        /// Nothing.
        case absent
        /// A record with this digest.
        case record(RecordDigest)
        /// A record that could not be read, whose digest nobody knows any more.
        case unreadable
    }

    /// What it did to the key: a record without versions is that of a deleted one.
    package enum Existence: Hashable, Sendable {
        /// It lives as before, or is as dead.
        case same
        /// It lives now; so it is taken to do where nobody knows what it did before.
        case begun
        /// It is dead now.
        case ended
    }

    /// What it did to the versions.
    package enum Effect: Hashable, Sendable {
        /// They may have changed.
        case write
        /// They are the same, under another ballot.
        case ballotOnly
        /// A higher ballot has dropped a version without bringing a new one.
        case rollback
    }

    /// What it did to the versions.
    package let effect: Effect
    /// What was there before.
    package let before: Before
    /// What became of the key.
    package let existence: Existence
    /// The digest of what stands there now.
    package let after: RecordDigest
    /// What the record counted for, and what it does now.
    package var footprints: (old: Footprint, new: Footprint) { (self.old, self.new) }
    private let old: Footprint
    private let new: Footprint

    /// The record `after` in the place of what was `stored`.
    package init(_ stored: StoredRecord, after: ObjectRecord, effect: Effect = .write) {
        self.effect = effect
        var old = Footprint()
        switch stored {
        case .absent: self.before = .absent
        case .corrupt: self.before = .unreadable
        case .present(let record):
            self.before = .record(record.digest)
            old = Footprint(record)
        }
        let new = Footprint(after)
        (self.old, self.new) = (old, new)
        self.existence = new.isLive == old.isLive ? .same : new.isLive ? .begun : .ended
        self.after = after.digest
    }
}
