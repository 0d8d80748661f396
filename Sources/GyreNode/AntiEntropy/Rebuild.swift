import GyreBase

/// A disk that was lost is filled again from the other owners.
///
/// Until a partition was compared with all its other owners this node does not answer reads of it and does not coordinate:
/// what it lacks may have been acknowledged with the help of the disk that is gone, and a read that met this node
/// and one that had missed the write would not see it. It does take writes.
struct Rebuild {
    /// What a plan holds for; another one is made when it changes.
    struct Ground: Equatable {
        let ring: UInt64
        let banned: [NodeID]
    }

    var ground: Ground
    /// By partition: the owners it was not compared with yet; nil once it is as good as theirs.
    var waiting: [Int: [NodeID]] = [:]
    /// By partition: the owners it was compared with.
    var compared: [Int: [NodeID]] = [:]
}
