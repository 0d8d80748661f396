import BitCollections
import GyreCausality

/// A record represented as sets of writes instead of version vectors. It is the reference model for `Siblings`.
struct NaiveRecord: Hashable, Sendable {
    /// The writes that were made without a ballot. They stay live until another write supersedes them.
    var unmarked = BitSet()
    /// The writes that were proposed under `ballot`. They stay live until a higher ballot drops them.
    var pinned = BitSet()
    /// All writes that the record has seen, including the live ones.
    var seen = BitSet()
    /// The highest ballot of a strict key, and zero for all other keys.
    var ballot = WriteBallot.zero

    /// The writes whose values a read returns.
    var live: BitSet { self.pinned.isEmpty ? self.unmarked : self.unmarked.union(self.pinned) }

    /// Merges another record into this one. A value in `unmarked` is kept unless the other record has seen it and no
    /// longer contains it. The record with the higher ballot determines `pinned`.
    mutating func merge(_ other: NaiveRecord) {
        let theirs = other.unmarked.subtracting(self.seen.subtracting(self.unmarked))
        self.unmarked.subtract(other.seen.subtracting(other.unmarked))
        self.unmarked.formUnion(theirs)
        self.seen.formUnion(other.seen)
        if other.ballot == self.ballot { self.pinned.formIntersection(other.pinned) }
        if other.ballot > self.ballot {
            self.pinned = other.pinned
            self.ballot = other.ballot
        }
    }

    /// Removes the writes that a put or a delete supersedes.
    mutating func remove(_ writes: BitSet) {
        self.unmarked.subtract(writes)
        self.pinned.subtract(writes)
        self.seen.formUnion(writes)
    }

    /// Adds the write at `index`. Without a ballot, it goes into `unmarked`. With a ballot, it goes into `pinned`,
    /// together with all live values.
    mutating func add(_ index: Int, under ballot: WriteBallot?) {
        self.seen.insert(index)
        guard let ballot else {
            self.unmarked.insert(index)
            return
        }
        self.pinned = self.live
        self.pinned.insert(index)
        self.ballot = ballot
    }

    /// A hash that is equal in every process, unlike `hashValue`.
    var stableHash: UInt64 {
        var hash = TraceHash()
        for set in [self.unmarked, self.pinned, self.seen] {
            for index in set { hash.record(UInt64(index)) }
            hash.record(.max)
        }
        return hash.value
    }
}
