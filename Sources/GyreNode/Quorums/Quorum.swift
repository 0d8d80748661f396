import GyreMessages
import GyreRing
import NIOCore

/// An invalid combination of N, R and W.
public enum QuorumError: Error, Equatable, Sendable {
    /// N is outside 1 to `replicasMax`.
    case replicas(Int, replicasMax: Int)
    /// R or W is outside 1 to N.
    case size(Int, replicas: Int)
}

/// N, R and W (Dynamo §4.5).
public struct Quorum: Hashable, Sendable {
    /// The largest N. The replicas of a key in both rings of a ring change must fit in a 16-bit set.
    public static let replicasMax = 7

    /// N, the number of distinct nodes that store a key.
    public let replicas: Int
    /// R, the number of replicas that must answer a read.
    public let reads: Int
    /// W, the number of replicas that must have a write on disk before it is acknowledged.
    public let writes: Int
    /// Which of N, R and W were set explicitly. The others are defaults.
    public let given: Given

    /// A subset of N, R and W.
    public struct Given: OptionSet, Hashable, Sendable {
        public let rawValue: UInt8
        public init(rawValue: UInt8) { self.rawValue = rawValue }

        /// N.
        public static let replicas = Self(rawValue: 1)
        /// R.
        public static let reads = Self(rawValue: 2)
        /// W.
        public static let writes = Self(rawValue: 4)
        public static let all: Self = [.replicas, .reads, .writes]
    }

    /// Checks 1 ≤ N ≤ 7, 1 ≤ R ≤ N, 1 ≤ W ≤ N.
    public init(replicas: Int, reads: Int, writes: Int, given: Given = .all) throws(QuorumError) {
        guard (1...Self.replicasMax).contains(replicas) else {
            throw .replicas(replicas, replicasMax: Self.replicasMax)
        }
        for size in [reads, writes] where !(1...replicas).contains(size) {
            throw .size(size, replicas: replicas)
        }
        self.replicas = replicas
        self.reads = reads
        self.writes = writes
        self.given = given
    }

    /// Adapts `settings` to a ring that specifies its own N.
    init(_ settings: Quorum, in ring: RingOptions) { self.init(settings, replicas: ring.replicas) }

    /// Adapts `settings` to another N.
    init(_ settings: Quorum, replicas: Int) {
        func size(_ setting: Int, _ which: Given) -> Int {
            RingOptions.quorumSize(setting: settings.given.contains(which) ? setting : nil, replicas: replicas)
        }
        self.replicas = replicas
        self.reads = size(settings.reads, .reads)
        self.writes = size(settings.writes, .writes)
        self.given = settings.given
    }

    private init(_ settings: Quorum, in bucket: ByteBuffer) {
        self.replicas = settings.replicas
        self.reads = QuorumSize.standard(settings.reads, in: bucket, replicas: settings.replicas)
        self.writes = QuorumSize.standard(settings.writes, in: bucket, replicas: settings.replicas)
        self.given = settings.given
    }

    /// The R and W of a bucket without properties.
    @inline(__always)
    func forBucket(_ bucket: ByteBuffer) -> Quorum {
        min(self.reads, self.writes) >= self.majority ? self : Quorum(self, in: bucket)
    }

    /// More than half of N.
    public var majority: Int { self.replicas / 2 + 1 }
}

/// A bit set of slots, which are positions among the replicas of one key. Slots range from 0 to 6, or up to 13 while a
/// ring change gives the key two preference lists.
public struct SlotSet: Hashable, Sendable, Sequence {
    /// Bit i represents slot i.
    public private(set) var bits: UInt16
    /// The maximum number of slots, which is enough for two preference lists.
    public static let placesMax = 2 * Quorum.replicasMax

    /// The empty set.
    public init() { self.bits = 0 }

    /// The slots `0..<count`.
    public init(first count: Int) {
        precondition((0...Self.placesMax).contains(count), "\(count) slots")
        self.bits = UInt16(truncatingIfNeeded: (1 << count) - 1)
    }

    public var count: Int { self.bits.nonzeroBitCount }
    public var isEmpty: Bool { self.bits == 0 }
    /// The lowest slot.
    public var first: Int? { self.bits == 0 ? nil : self.bits.trailingZeroBitCount }

    public func contains(_ slot: Int) -> Bool { self.bits & (1 << UInt16(slot)) != 0 }
    public mutating func insert(_ slot: Int) { self.bits |= 1 << UInt16(slot) }
    public mutating func remove(_ slot: Int) { self.bits &= ~(1 << UInt16(slot)) }
    public func union(_ other: SlotSet) -> SlotSet { SlotSet(bits: self.bits | other.bits) }
    public func intersection(_ other: SlotSet) -> SlotSet { SlotSet(bits: self.bits & other.bits) }
    public func subtracting(_ other: SlotSet) -> SlotSet { SlotSet(bits: self.bits & ~other.bits) }

    private init(bits: UInt16) { self.bits = bits }

    /// Iterates over the slots in ascending order.
    public func makeIterator() -> Iterator { Iterator(bits: self.bits) }

    public struct Iterator: IteratorProtocol {
        fileprivate var bits: UInt16

        public mutating func next() -> Int? {
            if self.bits == 0 { return nil }
            let slot = self.bits.trailingZeroBitCount
            self.bits &= self.bits &- 1
            return slot
        }
    }
}
