public import NIOCore

/// The hash slots that one node of a Redis Cluster has keys for: its own, or those of its primary.
public struct ClusterShard: Sendable {
    /// How many hash slots a Redis Cluster has.
    public static let slotCount = 16_384

    /// One bit for each slot.
    private var slots = [UInt64](repeating: 0, count: Self.slotCount / 64)
    /// Whether a slot is being moved to or from the shard. Only a primary reports this reliably.
    private(set) var isMigrating = false

    /// Reads the reply of `CLUSTER NODES`; nil if it is malformed.
    public init?(nodes text: String) {
        // A line has: ID, address, flags, ID of the primary, ping, pong, epoch, link state, slots.
        let nodes = text.split(whereSeparator: \.isNewline).map { $0.split(separator: " ") }.filter { $0.count >= 8 }
        guard let myself = nodes.first(where: { $0[2].split(separator: ",").contains("myself") }) else { return nil }
        let primary = nodes.first { $0[0] == myself[3] } ?? myself
        self.isMigrating = (myself + primary).contains { $0.hasPrefix("[") }
        for range in primary.dropFirst(8) where !range.hasPrefix("[") {
            let bounds = range.split(separator: "-").map { Int($0) ?? -1 }
            guard let first = bounds.first, let last = bounds.last, 0 <= first, first <= last, last < Self.slotCount
            else { return nil }
            for slot in first...last { self.slots[slot / 64] |= 1 << UInt64(slot % 64) }
        }
    }

    /// How many slots the shard serves.
    public var servedCount: Int { self.slots.reduce(0) { $0 + $1.nonzeroBitCount } }

    /// Whether the key belongs to this shard.
    public func serves(_ key: ByteBuffer) -> Bool {
        let slot = Self.slot(of: key)
        return self.slots[slot / 64] & (1 << UInt64(slot % 64)) != 0
    }

    func hasSameSlots(as other: ClusterShard) -> Bool { self.slots == other.slots }

    /// CRC-16/XMODEM of the key, or of its hash tag: the text between the first `{` and the next `}`, if there is any.
    public static func slot(of key: ByteBuffer) -> Int {
        var hashed = key.readableBytesView
        if let open = hashed.firstIndex(of: UInt8(ascii: "{")),
            let close = hashed[open...].firstIndex(of: UInt8(ascii: "}")), close > open + 1
        {
            hashed = hashed[(open + 1)..<close]
        }
        var sum: UInt16 = 0
        for byte in hashed {
            sum ^= UInt16(byte) << 8
            for _ in 0..<8 { sum = sum & 0x8000 == 0 ? sum << 1 : (sum << 1) ^ 0x1021 }
        }
        return Int(sum) % Self.slotCount
    }
}
