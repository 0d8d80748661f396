/// The requests of one listener that are not answered yet, each with a number that is used again afterwards. A value inside the listener.
struct RequestSlots<Entry> {
    private var entries: [Entry?] = []
    private var free: [Int] = []
    /// The numbers below this were ended by `takeAll`. The node may still answer them.
    private var abandonedCount = 0

    /// Keeps `entry` and returns its number.
    mutating func insert(_ entry: Entry) -> UInt64 {
        guard let slot = self.free.popLast() else {
            self.entries.append(entry)
            return UInt64(self.entries.count - 1)
        }
        self.entries[slot] = entry
        return UInt64(slot)
    }

    /// Ends the request with that number; nil when there is none.
    mutating func take(_ number: UInt64) -> Entry? {
        guard let slot = Int(exactly: number), slot < self.entries.count, let entry = self.entries[slot] else {
            assert(number < self.abandonedCount, "answer to request \(number), which is not in flight")
            return nil
        }
        self.entries[slot] = nil
        self.free.append(slot)
        return entry
    }

    /// Ends all requests and returns them. Their numbers are not used again, so a late answer reaches nobody.
    mutating func takeAll() -> [Entry] {
        let taken = self.entries.compactMap(\.self)
        self.entries = self.entries.map { _ in nil }
        self.free = []
        self.abandonedCount = self.entries.count
        return taken
    }
}
