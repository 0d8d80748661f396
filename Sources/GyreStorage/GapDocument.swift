public import GyreBase
public import NIOCore

/// What a store has lost and not yet recovered (docs/internals/damage.md). A salvage adds to the document, and the node
/// removes what it has recovered. The encoding is frozen (docs/internals/storage-format.md).
public struct GapDocument: Hashable, Sendable {
    /// A Merkle leaf from which records are missing.
    public struct Leaf: Hashable, Sendable {
        /// The lowest token of the leaf.
        public let token: Token
        /// The leaf's sum before the loss, if it is known.
        public let sum: UInt64?

        public init(token: Token, sum: UInt64?) {
            self.token = token
            self.sum = sum
        }
    }

    private static let version: UInt8 = 1

    /// The ranges from which records may be missing, and which the stored Merkle trees do not reflect yet.
    public var ranges: [ClosedRange<Token>] = []
    public var leaves: [Leaf] = []
    /// Keys whose records are corrupt and have not been healed.
    public var corruptKeys: [ObjectName] = []
    /// The numbers of the salvages whose suspects may still be restored.
    public var salvages: [UInt32] = []
    /// Whether the store has lost hints or recent writes, so that all partitions must be compared with all members.
    public var mustCompareAll = false
    /// Whether the store was kept although it is an outdated copy, and no operator has accepted that yet.
    public var mayHaveRevived = false
    /// Whether the gaps stand for a corrupt last write, which may have been a vote on a transaction.
    public var hasLostLastWrite = false

    public init() {}

    /// Whether a key that the store lacks may exist nevertheless.
    public var hasGaps: Bool { !self.ranges.isEmpty || !self.leaves.isEmpty }

    /// The body of the document `gaps`.
    public var body: ByteBuffer {
        var writer = ByteWriter()
        writer.writeInteger(Self.version)
        var flags: UInt8 = self.mustCompareAll ? 1 : 0
        if self.mayHaveRevived { flags |= 2 }
        if self.hasLostLastWrite { flags |= 4 }
        writer.writeInteger(flags)
        writer.writeVarint(UInt64(self.ranges.count))
        for range in self.ranges {
            writer.writeInteger(range.lowerBound.rawValue)
            writer.writeInteger(range.upperBound.rawValue)
        }
        writer.writeVarint(UInt64(self.leaves.count))
        for leaf in self.leaves {
            writer.writeInteger(leaf.token.rawValue)
            writer.writeInteger(UInt8(leaf.sum == nil ? 0 : 1))
            if let sum = leaf.sum { writer.writeInteger(sum) }
        }
        writer.writeVarint(UInt64(self.corruptKeys.count))
        for name in self.corruptKeys { name.encode(into: &writer) }
        writer.writeVarint(UInt64(self.salvages.count))
        for number in self.salvages { writer.writeInteger(number) }
        return writer.finish()
    }

    /// Reads what `body` wrote.
    public init(decoding body: ByteBuffer) throws(DecodeError) {
        var reader = ByteReader(body)
        guard try reader.readFixed(as: UInt8.self) == Self.version else { throw .invalid(field: "gaps version") }
        let flags = try reader.readFixed(as: UInt8.self)
        self.mustCompareAll = flags & 1 != 0
        self.mayHaveRevived = flags & 2 != 0
        self.hasLostLastWrite = flags & 4 != 0
        for _ in 0..<(try reader.readVarint()) {
            let first = Token(rawValue: try reader.readFixed())
            let last = Token(rawValue: try reader.readFixed())
            guard first <= last else { throw .invalid(field: "gap range") }
            self.ranges.append(first...last)
        }
        for _ in 0..<(try reader.readVarint()) {
            let token = Token(rawValue: try reader.readFixed())
            let hasSum = try reader.readFixed(as: UInt8.self) != 0
            self.leaves.append(Leaf(token: token, sum: hasSum ? try reader.readFixed() : nil))
        }
        for _ in 0..<(try reader.readVarint()) { self.corruptKeys.append(try ObjectName(decoding: &reader)) }
        for _ in 0..<(try reader.readVarint()) { self.salvages.append(try reader.readFixed()) }
        try reader.requireEnd()
    }
}

/// A record that a salvage has removed, because the damage may have hidden a newer version or a deletion.
public struct SuspectRecord: Hashable, Sendable {
    public let name: ObjectName
    /// The whole record, as canonical `Siblings` bytes.
    public let record: ByteBuffer

    public init(name: ObjectName, record: ByteBuffer) {
        self.name = name
        self.record = record
    }
}
