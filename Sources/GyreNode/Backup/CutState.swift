import GyreBase
import GyreMerkle
import GyreMessages
import GyreStorage
import NIOCore

/// A snapshot of the store that this node has opened for a cut, with the Merkle trees of that moment.
struct CutView {
    /// The maximum number of open views.
    static let countMax = 8
    /// The maximum number of storage requests in flight that read views.
    static let readsMax = 64
    /// A view is closed if no backup begins to read it within this time.
    static let unclaimedMax = TimeSpan.seconds(10)
    /// A view that a backup has begun to read is closed when it has been idle for this long.
    static let idleMax = TimeSpan.seconds(60)

    /// The view's ID. This node never reuses one, so a repeated `hold` message cannot replace an existing view.
    let number: UInt64
    let coordinator: NodeID
    /// The coordinator's number for the attempt.
    let attempt: UInt64
    let forest: MerkleForest
    /// Whether the store had gaps at the time of the cut.
    let hasGaps: Bool
    /// The disk space at the time of the cut.
    let disk: DiskSpace
    var closesAt: Instant
    /// Whether the node's `ReplyHold` was still in effect when the coordinator released it. Only then may the view be
    /// read.
    var isConfirmed = false
    /// How long the node delayed its disk's replies.
    var pause = TimeSpan.zero

    /// Whether the view must be closed, so that the files which it keeps do not fill the disk.
    func takesTooMuchSpace(on room: DiskRoom) -> Bool {
        guard let freeAtCut = self.disk.room?.freeBytes else { return room.freeBytes < 2 * room.reserveBytes }
        // Lower the threshold for a disk that was already nearly full at the cut, so that it can still be backed up.
        let least = min(2 * room.reserveBytes, freeAtCut / 4 * 3)
        return room.freeBytes < (self.disk.isFull ? least : max(least, room.reserveBytes))
    }
}

/// The time during which a node does not act on its disk's replies to writes.
struct ReplyHold {
    let view: UInt64
    let began: Instant
    /// The hold ends at the first tick at or after this time.
    let resumesAt: Instant
}

/// A message about a cut that a node has sent to itself.
struct LocalCutMessage {
    let attempt: UInt64
    let message: CutMessage
}

/// Requests to the disk about views.
enum CutWork {
    case open(view: UInt64)
    case read(view: UInt64, ViewQuestion, ReplyTarget)
}

extension StorageOutcome {
    /// Whether a `ReplyHold` delays this reply. Listings are delayed too, because some of them are ordered among the
    /// writes.
    var waitsForCut: Bool {
        switch self {
        case .record, .digest, .absent, .figures, .viewed, .indexed: false
        case .updated, .merged, .listed, .dropped, .removed, .leased, .kept, .trimmed, .changes, .refused: true
        }
    }
}
