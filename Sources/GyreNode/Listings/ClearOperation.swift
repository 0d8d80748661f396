import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// One request of a bucket clear. It determines the clear's cutoff (`Moment`), or surveys or deletes a page of keys.
struct ClearOperation {
    /// The maximum number of concurrent operations. Further ones are refused as overloaded.
    static let countMax = 64
    /// The maximum number of concurrent deletes for one page.
    static let deletesMax = 128
    /// An owner is excluded if it does not answer within the remaining timeout divided by this number.
    static let roundTimeoutDivisor: Int64 = 4

    /// The operation's current phase.
    enum Phase {
        /// Determines an exact cutoff. If `page` is set, it needs only the absent nodes.
        case collecting(Moment, asked: [NodeID], page: ClearRequest?)
        /// Determines a cutoff of the previous release in two rounds. The first finds the latest timestamp of all
        /// nodes, and the second advances their clocks past it.
        case fixing(Moment, isDateFixed: Bool)
        /// The owners list their objects up to the token `last`. They must answer before `ends`.
        case listing(ClearRequest, last: Token, ends: Instant)
        /// The page had nothing to delete. The owners' key counts are collected until `ends`, so that the next page can
        /// skip the empty partitions after `next`.
        case counting(ClearRequest, next: ListPosition, ends: Instant)
        /// The listed keys are being deleted. The next page begins at `next`.
        case deleting(ClearRequest, next: ListPosition?)
    }

    let target: ReplyTarget
    let deadline: Instant
    var phase: Phase
    /// Owners that are excluded because they refused, were silent or became unreachable.
    var leftOut: [NodeID] = []
    /// The owners that have not answered the listing.
    var waiting: [NodeID] = []
    /// The listings received so far.
    var pages: [(entries: [NamedRecord], next: ListPosition?)] = []
    /// The authors that a survey has found so far.
    var authors = VersionVector()
    /// Whether the absent nodes of the request's cutoff have been replaced by the current ones.
    var hasRecountedAbsent = false
    /// The partitions known to be empty, once key counts have been requested.
    var emptyPartitions: EmptyPartitions?
    /// The objects to delete. `sent` counts the deletes begun so far. None begins after `sendUntil`, so that the page
    /// ends before its deadline even on a slow disk.
    var victims: [ClearVictim] = []
    var sent = 0
    var sendUntil = Instant.start
    /// Distinguishes the request IDs of these deletes from those of other incarnations of the node.
    var number: UInt64 = 0
    /// The number of outstanding responses, either to requests for the cutoff or to deletes.
    var pending = 0
    var deleted: UInt64 = 0
    /// The first object that could not be deleted, and why.
    var failure: (position: ListPosition, Failure)?

    /// Whether another delete may begin now.
    func mayDelete(at now: Instant) -> Bool {
        guard self.sent < self.victims.count, self.failure == nil else { return false }
        var window = Self.deletesMax
        if case .locked = self.victims[self.sent].way {
            // Raise the number of concurrent locks gradually. On busy owners, `deletesMax` locks requested at once can
            // all time out, and would do so again on every retry of the page.
            let completed = self.sent - self.pending
            window = min(window, Self.deletesMax / 8 + completed / 2)
        }
        return self.pending < window && (now < self.sendUntil || self.sent == 0)
    }
}

/// An object that a clear deletes.
struct ClearVictim {
    enum Way {
        /// A plain delete, whose context covers the versions to remove and everything that they replaced.
        case delete(VersionVector)
        /// An end mark that supersedes the listed versions.
        case endMark(after: Siblings)
        /// Locks and rereads a key on which a concurrent update could build, and so preserve the old content.
        case locked(Moment, listed: Siblings)
    }

    let name: ObjectName
    let way: Way
    /// Whether a reader would still see a value. If not, the object is already deleted but some owners missed the
    /// delete.
    let isLiving: Bool
}

/// The response to a request that a `ClearOperation` made.
struct ClearAnswer {
    let tag: UInt64
    let place: Int
    let response: ClientResponse
}
