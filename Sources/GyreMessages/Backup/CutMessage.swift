/// What the coordinator of a cut and the other members say to each other. Since `FormatVersion.backupCuts`.
package enum CutMessage: Hashable, Sendable {
    /// Why a member takes no part.
    package enum Refusal: UInt8, Sendable {
        // On the wire; never renumber.
        /// It is starting, stopping or being rebuilt, or its disk does not work. It counts as down.
        case unavailable = 1
        /// It takes part in another cut, or has too many views.
        case busy = 2
        /// Its ring is changing, or differs from the coordinator's.
        case ringChanging = 3
    }

    /// Identifies a ring that is not changing.
    package struct RingStamp: Hashable, Sendable {
        /// The number of changes that are over.
        package let version: UInt64
        /// The hash of the placement.
        package let hash: UInt64

        /// Joins the two.
        package init(version: UInt64, hash: UInt64) {
            self.version = version
            self.hash = hash
        }
    }

    /// Could you take part? Nothing is paused yet. Answered by `ready` or `refused`.
    case probe(RingStamp)
    /// The sender could take part.
    case ready
    /// Hold back the replies to writes for at most this long, and open a view. Answered by `holding` or `refused`.
    case hold(RingStamp, limitMilliseconds: UInt32)
    /// The sender has opened this view. `leastWrites` is the smallest W of its buckets.
    case holding(view: UInt64, leastWrites: UInt8)
    /// The sender takes no part.
    case refused(Refusal)
    /// Resume. Answered by `released`.
    case release(view: UInt64)
    /// The sender has resumed. With `wasHolding`, it had held its replies without a break until `release` arrived.
    case released(view: UInt64, wasHolding: Bool, pauseMicroseconds: UInt64)
    /// The attempt has failed: resume and close the view. Not answered.
    case cancel
}
