/// How large the collections of a bucket may grow (docs/internals/collections.md#large-collections).
public struct CollectionLimits: Hashable, Sendable {
    /// The limits for buckets in which concurrent writes can leave siblings, all of which must fit into one frame.
    public static let ordinary = CollectionLimits.large.withoutLarge
    /// The limits in a strict bucket without linked regions.
    public static let large = CollectionLimits(largeAboveBytes: Collection.bytesMax, bytesMax: 128 << 20)

    /// A collection that grows beyond this size becomes *large*: its journal is trimmed instead of being rewritten.
    public let largeAboveBytes: Int
    /// The approximate size limit that commands enforce for a hash, set, sorted set or stream.
    public private(set) var bytesMax: Int
    /// Whether a collection may become large, and whether a large one may be changed.
    public private(set) var allowsLarge = true

    /// Tests and simulations choose smaller limits.
    public init(largeAboveBytes: Int, bytesMax: Int) {
        precondition(largeAboveBytes > 0 && largeAboveBytes <= bytesMax, "collection limits are out of order")
        self.largeAboveBytes = largeAboveBytes
        self.bytesMax = bytesMax
    }

    /// These limits for a bucket that does not allow large collections. Such a bucket may still contain older ones.
    public var withoutLarge: CollectionLimits {
        var limits = self
        limits.bytesMax = Collection.bytesMax
        limits.allowsLarge = false
        return limits
    }

    /// The maximum size of a collection of this kind. A list can grow further by moving elements into segments.
    public func bytesMax(of kind: Collection.Kind?) -> Int { kind == .list ? Collection.bytesMax : self.bytesMax }

    /// Consumer groups may fill a stream up to this size, so that a full stream can still be consumed.
    public var streamBytesMax: Int { self.bytesMax + self.bytesMax / 16 }

    /// Whether a collection is stored as large. A large collection stays large until it is a quarter below
    /// `largeAboveBytes`, so that a size near this threshold does not cause repeated rewrites.
    public func isLarge(_ collection: Collection, wasLarge: Bool) -> Bool {
        guard collection.kind != .list else { return false }
        if wasLarge { return collection.bytes > self.largeAboveBytes - self.largeAboveBytes / 4 }
        return self.allowsLarge && collection.bytes > self.largeAboveBytes
    }

    /// The `JournalTrim` for a put that rewrites a whole large collection.
    public func trim(ofWhole liveBytes: Int) -> JournalTrim {
        JournalTrim(window: JournalWindow(start: .start, liveBytes: liveBytes), pieceBytes: self.pieceBytes)
    }

    /// The usual size of an entry of a large journal, and of one step of trimming.
    var pieceBytes: Int { max(64, self.largeAboveBytes / 2_048) }
    /// A write stops trimming the journal after it has copied this many bytes of live members.
    var copiedBytesMax: Int { max(4 * self.pieceBytes, self.largeAboveBytes / 2) }
    /// Above this journal length, every write trims the journal.
    var urgentJournalBytes: Int { self.bytesMax + self.bytesMax / 2 }
    /// The maximum journal length. A write that would exceed it stores the whole collection instead.
    var journalBytesMax: Int { 2 * self.bytesMax - self.bytesMax / 8 }
}
