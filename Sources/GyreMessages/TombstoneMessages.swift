package import GyreBase

/// One tombstone as owners compare it: where its object lies, and the digest of its record.
package struct TombstoneMark: Hashable, Comparable, Sendable {
    /// The most of them in one message.
    package static let countMax = 65_536

    /// The object's token.
    package let token: Token
    /// The digest of the record.
    package let digest: UInt64

    /// Joins the two.
    package init(token: Token, digest: UInt64) {
        self.token = token
        self.digest = digest
    }

    /// In the order of tokens.
    package static func < (a: Self, b: Self) -> Bool { (a.token, a.digest) < (b.token, b.digest) }
}

/// What members say to each other to collect tombstones, in this order (docs/internals/repair.md#garbage-collection).
/// `round` is the leader's number.
package enum TombstoneMessage: Hashable, Sendable {
    /// The leader: which tombstones do you have, from a token on? `view` is a hash of who the members are and what they own.
    case list(round: UInt64, view: UInt64, from: Token, countMax: UInt32)
    /// To the leader: those that are synced, in order, and the token up to which that is all.
    case listed(round: UInt64, marks: [TombstoneMark], last: Token)
    /// The leader: all owners have said what they have; end what you began before now.
    case finish(round: UInt64)
    /// The same with the tombstones that may go, for members whose clients watch keys; since `FormatVersion.transactions`.
    case finishFor(round: UInt64, marks: [TombstoneMark])
    /// To every member: what the sender began before `finish` is over, and it keeps no hint.
    case marker(round: UInt64)
    /// To the leader: the markers of all are here, and no hint was kept or read since the sender's own.
    case quiet(round: UInt64)
    /// The leader: remove these where the record still has the digest.
    case drop(round: UInt64, marks: [TombstoneMark])
    /// To the leader: the sender cannot take part now.
    case refused(round: UInt64)

    /// The round that the message belongs to.
    package var round: UInt64 {
        switch self {
        case .list(let round, _, _, _), .listed(let round, _, _), .finish(let round), .marker(let round),
            .quiet(let round), .drop(let round, _), .refused(let round), .finishFor(let round, _):
            round
        }
    }
}
