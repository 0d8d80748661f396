import GyreBase

/// A set of keys, each with the cluster time in milliseconds at which it is due.
struct ExpirySchedule {
    /// Times are rounded up to slots of this length.
    private static let slotMilliseconds: UInt64 = 16

    private var slotOfName: [ObjectName: UInt64] = [:]
    private var slots: [UInt64: Set<ObjectName>] = [:]
    /// No slot before this one has a key.
    private var firstSlot = UInt64.max

    var count: Int { self.slotOfName.count }
    var isEmpty: Bool { self.slotOfName.isEmpty }

    func contains(_ name: ObjectName) -> Bool { self.slotOfName[name] != nil }

    /// Adds a key. If it is already scheduled, the earlier time counts.
    mutating func add(_ name: ObjectName, at time: UInt64) {
        let slot = time / Self.slotMilliseconds + 1
        if let known = self.slotOfName[name], known <= slot { return }
        self.remove(name)
        self.slotOfName[name] = slot
        self.slots[slot, default: []].insert(name)
        self.firstSlot = min(self.firstSlot, slot)
    }

    mutating func remove(_ name: ObjectName) {
        guard let slot = self.slotOfName.removeValue(forKey: name) else { return }
        self.slots[slot]?.remove(name)
        if self.slots[slot]?.isEmpty == true { self.slots[slot] = nil }
    }

    /// Removes and returns the keys that are due, the earliest first.
    mutating func takeDue(at time: UInt64) -> [ObjectName] {
        let last = time / Self.slotMilliseconds
        guard self.firstSlot <= last else { return [] }
        let isShortRange = last - self.firstSlot < UInt64(self.slots.count)
        let candidates = isShortRange ? Array(self.firstSlot...last) : self.slots.keys.filter { $0 <= last }.sorted()
        self.firstSlot = last + 1
        var due: [ObjectName] = []
        for slot in candidates { due += self.slots.removeValue(forKey: slot)?.sorted() ?? [] }
        for name in due { self.slotOfName[name] = nil }
        return due
    }
}
