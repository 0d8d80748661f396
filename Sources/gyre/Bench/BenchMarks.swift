/// A bit set of the numbers of the keys that a benchmark has written.
struct BenchMarks: Sendable {
    private var words: [UInt64] = []
    /// The number of keys in the set.
    private(set) var count: UInt64 = 0

    mutating func insert(_ key: UInt64) {
        let place = Int(key / 64)
        if place >= self.words.count { self.words += [UInt64](repeating: 0, count: place + 1 - self.words.count) }
        let bit = UInt64(1) << (key % 64)
        if self.words[place] & bit == 0 { self.count += 1 }
        self.words[place] |= bit
    }

    mutating func formUnion(_ other: BenchMarks) {
        var next: UInt64 = 0
        while let key = other.first(from: next) {
            self.insert(key)
            next = key + 1
        }
    }

    /// Returns the lowest key number that is at least `start`, or nil if there is none.
    func first(from start: UInt64) -> UInt64? {
        var place = Int(start / 64)
        guard place < self.words.count else { return nil }
        var word = self.words[place] & (UInt64.max << (start % 64))
        while word == 0 {
            place += 1
            guard place < self.words.count else { return nil }
            word = self.words[place]
        }
        return UInt64(place * 64 + word.trailingZeroBitCount)
    }
}
