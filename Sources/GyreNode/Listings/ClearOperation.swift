import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// A moment that is being fixed for a client, or a page of keys that is being deleted.
struct ClearOperation {
    /// So many at once; more are refused as overloaded.
    static let countMax = 64
    /// Deletes of one page under way at once.
    static let deletesMax = 128
    /// The share of the time after which an owner that is silent is left out.
    static let roundTimeoutDivisor: Int64 = 4

    /// What it does at the time.
    enum Phase {
        /// All other nodes are asked what they have written: first of all for the latest date, then to date later.
        case fixing(Moment, isDateFixed: Bool)
        /// Owners are asked for the objects that they hold, until `last` and not longer than `ends`.
        case listing(ClearRequest, last: Token, ends: Instant)
        /// The page had nothing to delete. Key counts are collected until `ends`, to skip what is empty after `next`.
        case counting(ClearRequest, next: ListPosition, ends: Instant)
        /// Keys are being deleted; what follows them is at `next`.
        case deleting(ClearRequest, next: ListPosition?)
    }

    let target: ReplyTarget
    let deadline: Instant
    var phase: Phase
    /// Owners that refused, were silent, or went away.
    var leftOut: [NodeID] = []
    /// Who has not answered the listing.
    var waiting: [NodeID] = []
    /// What the others hold.
    var pages: [(entries: [NamedRecord], next: ListPosition?)] = []
    /// What the key counts say, once they have been requested.
    var emptyPartitions: EmptyPartitions?
    /// The objects to be deleted, how many of them were begun, and until when that goes on: on a slow disk a page ends before its time is up.
    var victims: [ClearVictim] = []
    var sent = 0
    var sendUntil = Instant.start
    /// Tells the names of its deletes from those of another life of the node.
    var number: UInt64 = 0
    /// Answers that have not come, of nodes or about victims.
    var pending = 0
    var deleted: UInt64 = 0
    /// The first object that could not be deleted, and why.
    var failure: (position: ListPosition, Failure)?

    /// Whether one more delete may be begun.
    func mayDelete(at now: Instant) -> Bool {
        guard self.sent < self.victims.count, self.failure == nil else { return false }
        var window = Self.deletesMax
        if case .locked = self.victims[self.sent].way {
            // On busy owners, a full burst of locks can time out together, and every retry of the page would do the same.
            let completed = self.sent - self.pending
            window = min(window, Self.deletesMax / 8 + completed / 2)
        }
        return self.pending < window && (now < self.sendUntil || self.sent == 0)
    }
}

/// An object that a clear deletes.
struct ClearVictim {
    enum Way {
        /// The context covers the versions that go, with all that they had replaced.
        case delete(VersionVector)
        /// An end mark supersedes the heads that were listed.
        case endMark(after: Siblings)
        /// A strict key, a counter or a collection is locked and read again, or a client that changes it meanwhile would carry old content on.
        case locked(Moment)
    }

    let name: ObjectName
    let way: Way
    /// Whether a reader would still see one of them; else some owners only have not heard of its end.
    let isLiving: Bool
}

/// An answer to something that a `ClearOperation` has asked for.
struct ClearAnswer {
    let tag: UInt64
    let place: Int
    let response: ClientResponse
}
