public import GyreBase

/// The position of a write in the order of all writes to a strict key (docs/internals/strict-keys.md).
public struct WriteBallot: Hashable, Comparable, Sendable {
    /// Lower than every ballot that a node issues. It stands for a record without a ballot.
    public static let zero = WriteBallot(number: 0, proposer: 0)

    /// The value of the proposer's ballot counter when it issued the ballot.
    public let number: UInt64
    /// Identifies one incarnation of one node. The lowest bit is set in the second ballot of a lock.
    public let proposer: UInt64

    public init(number: UInt64, proposer: UInt64) {
        self.number = number
        self.proposer = proposer
    }

    /// The first of a lock's two ballots, which the owners promised when they granted the lock.
    public var first: WriteBallot { WriteBallot(number: self.number, proposer: self.proposer & ~1) }

    /// The ballot of the write under a lock. No other ballot lies between it and `first`.
    public var second: WriteBallot { WriteBallot(number: self.number, proposer: self.proposer | 1) }

    /// Orders by number, then by proposer.
    @inlinable
    public static func < (a: Self, b: Self) -> Bool {
        a.number == b.number ? a.proposer < b.proposer : a.number < b.number
    }

    /// Appends the number and the proposer, 8 bytes each.
    public func encode(into writer: inout ByteWriter) {
        writer.writeInteger(self.number)
        writer.writeInteger(self.proposer)
    }

    /// Reads what `encode` wrote.
    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.number = try reader.readFixed()
        self.proposer = try reader.readFixed()
    }
}

/// The ballot under which a put is written.
public struct WriteProposal: Hashable, Sendable {
    /// The cluster in which the ballot was issued.
    public let cluster: ClusterID
    public let ballot: WriteBallot
    /// Whether the put is a plain `SET`, which is written without first asking the owners to promise its ballot.
    public let isPlainSet: Bool

    public init(cluster: ClusterID, ballot: WriteBallot, isPlainSet: Bool) {
        self.cluster = cluster
        self.ballot = ballot
        self.isPlainSet = isPlainSet
    }
}

extension VersionMetadata {
    /// Whether a put with this metadata stores a string that does not depend on the previous value.
    public var isOfPlainValue: Bool { self.isEmpty || !self.hasControls && Collection.Kind(self) == nil }
}
