import GyreBase
import GyreExecutor
import NIOCore

/// An invalidation that a tracking client has not been sent yet.
struct Invalidation {
    /// The key to invalidate, or nil to invalidate all keys.
    let name: ObjectName?
    /// In `BCAST` mode, the length of the prefix. The keys of one prefix share a message.
    var prefixLength: Int?
    /// Whether a write has caused the invalidation. `NOLOOP` may identify that write as the client's own.
    var isWrite = false
    /// The number of the last command whose reply must be sent first.
    var barrier: UInt32?

    var bytes: Int { (self.name?.key.readableBytes ?? 0) + Reservation.itemBytes }
}

/// The invalidations of one client in their order, which `NOLOOP` can also look up by key.
struct InvalidationQueue {
    /// A withdrawn invalidation leaves an empty slot. The first slot is never empty.
    private var slots = CircularBuffer<Invalidation?>()
    /// The position of the first slot, counted from the creation of the queue.
    private var start = 0
    /// For each key, the positions of its invalidations below `indexedEnd`, ascending. Only a lookup extends this
    /// index.
    private var positions: [ObjectName: ArraySlice<Int>] = [:]
    private var indexedEnd = 0

    var first: Invalidation? { self.slots.first.flatMap { $0 } }

    mutating func append(_ invalidation: Invalidation) { self.slots.append(invalidation) }

    mutating func removeFirst() {
        if self.start < self.indexedEnd, let name = self.first?.name {
            self.positions[name]?.removeFirst()
            if self.positions[name]?.isEmpty == true { self.positions[name] = nil }
        }
        repeat {
            self.slots.removeFirst()
            self.start += 1
        } while !self.slots.isEmpty && self.first == nil
    }

    mutating func contains(_ name: ObjectName) -> Bool {
        self.extendIndex()
        return self.positions[name] != nil
    }

    /// Removes and returns the oldest invalidation that a write to the key has caused.
    mutating func withdrawWrite(of name: ObjectName) -> Invalidation? {
        self.extendIndex()
        let place = self.positions[name]?.firstIndex { self.slots[offset: $0 - self.start]?.isWrite == true }
        guard let place, let position = self.positions[name]?.remove(at: place) else { return nil }
        if self.positions[name]?.isEmpty == true { self.positions[name] = nil }
        let invalidation = self.slots[offset: position - self.start].take()
        if position == self.start { self.removeFirst() }
        return invalidation
    }

    private mutating func extendIndex() {
        let end = self.start + self.slots.count
        for position in max(self.start, self.indexedEnd)..<end {
            guard let name = self.slots[offset: position - self.start]?.name else { continue }
            self.positions[name, default: []].append(position)
        }
        self.indexedEnd = end
    }
}
