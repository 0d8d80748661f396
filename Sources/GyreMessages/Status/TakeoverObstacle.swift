/// Why a node that is waiting to join does not take over from a dead owner with another name yet.
///
/// The raw values are sent in status reports. Never renumber them.
public enum TakeoverObstacle: UInt64, Codable, Hashable, Sendable {
    /// The node runs with `--replace-after off`.
    case disabled = 1
    /// A second owner is down, unreachable or removed.
    case severalOwnersDown = 2
    /// The dead node is in another zone.
    case otherZone = 3
    /// The data of the dead node does not fit on the node's disk.
    case diskSpace = 4
    /// A ring change is in progress.
    case ringChange = 5
    /// The other owners are not a majority.
    case noMajority = 6
    /// The dead node may be the only one that has an acknowledged write.
    case singleCopies = 7
    /// Another owner is rebuilding its data, or is damaged.
    case incompleteOwner = 8
    /// Another waiting node has precedence.
    case otherCandidate = 9
    /// Not all owners have considered the node dead for `--replace-after`.
    case delay = 10
}
