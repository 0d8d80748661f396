public import GyreBase

/// Identifies a tombstone by the token of its object and the digest of its record, so that owners can compare it.
public struct TombstoneMark: Hashable, Comparable, Sendable {
    /// The maximum number of marks in one message.
    public static let countMax = 65_536

    /// The object's token.
    public let token: Token
    /// The digest of the record.
    public let digest: UInt64

    public init(token: Token, digest: UInt64) {
        self.token = token
        self.digest = digest
    }

    /// Orders marks by token, then by digest.
    public static func < (a: Self, b: Self) -> Bool { (a.token, a.digest) < (b.token, b.digest) }
}

/// The messages of tombstone collection, in protocol order (docs/internals/repair.md#garbage-collection). One member,
/// the leader, runs and numbers the rounds.
public enum TombstoneMessage: Hashable, Sendable {
    /// From the leader: list your tombstones, starting at a token. `view` is a hash of the members and their
    /// partitions.
    case list(round: UInt64, view: UInt64, from: Token, countMax: UInt32)
    /// To the leader: the sender's durable tombstones, sorted. The list is complete up to the token `last`.
    case listed(round: UInt64, marks: [TombstoneMark], last: Token)
    /// From the leader: all owners have listed their tombstones, so finish the operations that began before now.
    /// `marks` lists the tombstones that may be dropped. Members need the list if their clients `WATCH` keys.
    case finish(round: UInt64, marks: [TombstoneMark])
    /// To every member: the operations that the sender began before `finish` have ended, and it stores no hints.
    case marker(round: UInt64)
    /// To the leader: the sender has received `marker` from all members, and has not stored or read a hint since it
    /// sent its own `marker`.
    case quiet(round: UInt64)
    /// From the leader: remove these tombstones if their records still have the same digest.
    case drop(round: UInt64, marks: [TombstoneMark])
    /// To the leader: the sender cannot take part now.
    case refused(round: UInt64)

    /// The round that the message belongs to.
    public var round: UInt64 {
        switch self {
        case .list(let round, _, _, _), .listed(let round, _, _), .marker(let round),
            .quiet(let round), .drop(let round, _), .refused(let round), .finish(let round, _):
            round
        }
    }
}
