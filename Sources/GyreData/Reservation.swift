/// A limited amount of memory, in bytes.
package protocol Memory: AnyObject {
    /// The limit.
    var most: Int { get }
    /// What may still be taken.
    var left: Int { get }
    /// Counts bytes that are taken, or given back, whether there is room or not.
    func count(_ change: Int)
}

extension Memory {
    /// Whether a reply of so many bytes may be kept for its client.
    package func hasRoom(for bytes: Int) -> Bool { bytes <= Reservation.freeBytes || bytes <= self.left }
}

/// A part of some memory with a sum and a limit of its own.
package final class Account: Memory {
    package let most: Int
    /// What is taken.
    package private(set) var bytes = 0
    private let whole: (any Memory)?

    /// Whatever is taken here counts in `whole` too.
    package init(most: Int, of whole: (any Memory)?) { (self.most, self.whole) = (most, whole) }

    package var left: Int { max(0, self.most - self.bytes) }

    package func count(_ change: Int) {
        self.bytes += change
        self.whole?.count(change)
    }

    /// Whether so many bytes of a request may be taken in, `after` those that it has. Short ones have some more room, so that long ones cannot keep them out.
    package func admits(_ bytes: Int, after: Int = 0) -> Bool {
        self.bytes + bytes <= self.most + (after + bytes <= Reservation.freeBytes ? self.most / 16 : 0)
    }
}

/// Bytes that count in some memory until the reservation is dropped.
package struct Reservation: ~Copyable {
    /// So many bytes are granted even when the memory is full: whoever takes little is served, and a full node can be looked at.
    package static let freeBytes = 64 << 10
    /// About what it takes to keep a key or an argument, besides its bytes.
    package static let itemBytes = 128

    private let memory: any Memory
    /// What is reserved. Setting it asks for no room.
    package var bytes: Int { didSet { if self.bytes != oldValue { self.memory.count(self.bytes - oldValue) } } }

    /// Reserves what is there already.
    package init(_ bytes: Int = 0, in memory: any Memory) {
        (self.memory, self.bytes) = (memory, bytes)
        if bytes != 0 { memory.count(bytes) }
    }

    deinit { if self.bytes != 0 { self.memory.count(-self.bytes) } }

    /// Reserves more; false when there is no room, and then nothing was taken.
    package mutating func grow(by bytes: Int) -> Bool {
        guard self.bytes + bytes <= Self.freeBytes || bytes <= self.memory.left else { return false }
        self.bytes += bytes
        return true
    }
}
