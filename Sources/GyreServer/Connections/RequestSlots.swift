/// The unanswered requests of one caller. Each has a number, which is reused after the request is answered.
struct RequestSlots<Entry> {
    private var entries: [Entry?] = []
    private var free: [Int] = []
    /// Numbers below this were abandoned by `takeAll`. The node may still answer them.
    private var abandonedCount = 0

    /// Stores `entry` and returns its number.
    mutating func insert(_ entry: Entry) -> UInt64 {
        guard let slot = self.free.popLast() else {
            self.entries.append(entry)
            return UInt64(self.entries.count - 1)
        }
        self.entries[slot] = entry
        return UInt64(slot)
    }

    /// Removes and returns the request with this number, or nil if there is none.
    mutating func take(_ number: UInt64) -> Entry? {
        guard let slot = Int(exactly: number), slot < self.entries.count, let entry = self.entries[slot] else {
            assert(number < self.abandonedCount, "answer to request \(number), which is not in flight")
            return nil
        }
        self.entries[slot] = nil
        self.free.append(slot)
        return entry
    }

    /// Removes and returns all requests. Their numbers are never reused, so a late response is ignored.
    mutating func takeAll() -> [Entry] {
        let taken = self.entries.compactMap(\.self)
        self.entries = self.entries.map { _ in nil }
        self.free = []
        self.abandonedCount = self.entries.count
        return taken
    }
}
