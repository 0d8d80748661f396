/// A message between the coordinator of a cut and the other members.
///
/// A *cut* consists of one read-only *view* of each node's store, all opened while no node acknowledges a write.
public enum CutMessage: Hashable, Sendable {
    /// Why a member does not participate.
    public enum Refusal: UInt8, Sendable {
        // On the wire; never renumber.
        /// The member is starting, stopping or being rebuilt, or its disk does not work. It counts as down.
        case unavailable = 1
        /// The member takes part in another cut, or has too many open views.
        case busy = 2
        /// The member's ring is changing, or differs from the coordinator's.
        case ringChanging = 3
    }

    /// Identifies a ring that is not changing.
    public struct RingStamp: Hashable, Sendable {
        /// The number of completed ring changes.
        public let version: UInt64
        /// The hash of the placement.
        public let hash: UInt64

        public init(version: UInt64, hash: UInt64) {
            self.version = version
            self.hash = hash
        }
    }

    /// Asks whether the receiver can participate, without pausing anything. Answered by `ready` or `refused`.
    case probe(RingStamp)
    /// The sender can participate.
    case ready
    /// Delay the replies to writes for at most this long, and open a view. Answered by `holding` or `refused`.
    case hold(RingStamp, limitMilliseconds: UInt32)
    /// The sender is delaying its replies, and has opened this view. `leastWrites` is the smallest W of any of its
    /// buckets.
    case holding(view: UInt64, leastWrites: UInt8)
    /// The sender does not participate.
    case refused(Refusal)
    /// Resume replying to writes. Answered by `released`.
    case release(view: UInt64)
    /// The sender has resumed. `wasHolding` is true if it delayed its replies without interruption until `release`
    /// arrived.
    case released(view: UInt64, wasHolding: Bool, pauseMicroseconds: UInt64)
    /// The attempt has failed: resume and close the view. Not answered.
    case cancel
}
