/// A limited amount of memory, in bytes.
public protocol Memory: AnyObject {
    /// The limit, in bytes.
    var most: Int { get }
    /// The number of bytes that are still available.
    var left: Int { get }
    /// Records bytes as allocated, or as freed if `change` is negative. This does not check the limit.
    func count(_ change: Int)
}

extension Memory {
    /// Whether a reply of this size may be buffered for its client.
    public func hasRoom(for bytes: Int) -> Bool { bytes <= Reservation.freeBytes || bytes <= self.left }
}

/// A part of a larger `Memory`, with its own usage and limit.
public final class Account: Memory {
    public let most: Int
    /// The number of bytes in use.
    public private(set) var bytes = 0
    private let whole: (any Memory)?

    /// Bytes that are counted in this account are also counted in `whole`.
    public init(most: Int, of whole: (any Memory)?) { (self.most, self.whole) = (most, whole) }

    public var left: Int { max(0, self.most - self.bytes) }

    public func count(_ change: Int) {
        self.bytes += change
        self.whole?.count(change)
    }

    /// Whether `bytes` more of a request may be accepted, of which `after` bytes were already received. Short requests
    /// may exceed the limit slightly, so that long ones cannot starve them.
    public func admits(_ bytes: Int, after: Int = 0) -> Bool {
        self.bytes + bytes <= self.most + (after + bytes <= Reservation.freeBytes ? self.most / 16 : 0)
    }
}

/// Bytes that are counted in a `Memory` until the reservation is destroyed.
public struct Reservation: ~Copyable {
    /// This many bytes are granted even when the memory is full, so that small requests are still served and a full
    /// node can be inspected.
    public static let freeBytes = 64 << 10
    /// The approximate memory overhead of one key or argument.
    public static let itemBytes = 128

    private let memory: any Memory
    /// The reserved size. Setting it does not check the limit.
    public var bytes: Int { didSet { if self.bytes != oldValue { self.memory.count(self.bytes - oldValue) } } }

    /// Reserves `bytes` that are already allocated, without checking the limit.
    public init(_ bytes: Int = 0, in memory: any Memory) {
        (self.memory, self.bytes) = (memory, bytes)
        if bytes != 0 { memory.count(bytes) }
    }

    deinit { if self.bytes != 0 { self.memory.count(-self.bytes) } }

    /// Reserves additional bytes. Returns false, and reserves nothing, if there is no room.
    public mutating func grow(by bytes: Int) -> Bool {
        guard self.bytes + bytes <= Self.freeBytes || bytes <= self.memory.left else { return false }
        self.bytes += bytes
        return true
    }
}
