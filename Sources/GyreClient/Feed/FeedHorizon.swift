import GyreBase
import GyreMessages

/// Where the members' change logs ended after a feed reader's latest reads.
///
/// A key that the reader has read can be newer than its position. These places are added to its cursor, so that a node
/// that was restored from a copy without that write reports a gap.
///
/// A reader that lists the keys reads them outside the feed, so the horizon is unknown until it resumes. It can then be
/// determined only for a node that is still in the same run, because a restart may have been a restore.
struct FeedHorizon: Sendable {
    /// The position that stands for the unknown end of a run. A node reports a gap for it.
    private static let unknownEnd = UInt64.max

    /// At most one place for each run of a node. A place in an earlier run is kept, because only its node can tell
    /// whether the later run continues it.
    private var places: [FeedPlace] = []

    /// The runs in which the reader began to list the keys, for the nodes that have not answered since.
    private var openRuns: [FeedPlace] = []

    /// Whether the horizon is still unknown for some node.
    var isOpen: Bool { !self.openRuns.isEmpty }

    init() {}

    /// The horizon of a reader that may list the keys before it continues from `cursor`.
    init(listingAt cursor: FeedCursor) {
        for place in cursor.places where !self.openRuns.contains(where: { $0.node == place.node }) {
            self.openRuns.append(
                FeedPlace(node: place.node, epoch: place.epoch, position: Self.unknownEnd, isFinal: false))
        }
    }

    /// The horizon in the cursor of a feed token. The open runs are removed from `cursor`.
    init(resuming cursor: inout FeedCursor) {
        let openRuns = cursor.places.filter { $0.position == Self.unknownEnd }
        cursor.places.removeAll { $0.position == Self.unknownEnd }
        self.extend(to: cursor)
        self.openRuns = openRuns
    }

    /// Adds the places of `cursor`, which are the present ends of the logs.
    mutating func extend(to cursor: FeedCursor) {
        for var place in cursor.places {
            self.places += self.openRuns.filter { $0.node == place.node && $0.epoch != place.epoch }
            self.openRuns.removeAll { $0.node == place.node }
            place.isFinal = false
            if let index = self.places.firstIndex(where: { $0.node == place.node && $0.epoch == place.epoch }) {
                self.places[index].position = max(self.places[index].position, place.position)
            } else {
                self.places.append(place)
            }
        }
    }

    /// Drops the places that the reader has reached. A node forgets old runs, and would report a gap for them.
    mutating func advance(to cursor: FeedCursor) {
        let positions = Self.positions(of: cursor)
        self.places.removeAll { place in positions[place.node].map { $0 >= place.position } ?? false }
        self.openRuns.removeAll { positions[$0.node] == nil }
    }

    /// The feed token for `cursor`, which includes the whole horizon.
    func token(at cursor: FeedCursor) -> String {
        var whole = self.added(to: cursor)
        whole.places += self.openRuns
        return whole.token
    }

    /// Returns `cursor` with the places that lie ahead of it.
    func added(to cursor: FeedCursor) -> FeedCursor {
        let positions = Self.positions(of: cursor)
        let known = Set(cursor.places)
        let ahead = self.places.filter { place in
            !known.contains(place) && positions[place.node].map { $0 < place.position } ?? false
        }
        return FeedCursor(places: cursor.places + ahead, gone: cursor.gone)
    }

    /// The position at which the reader resumes in each log, which is the first place of its node.
    private static func positions(of cursor: FeedCursor) -> [NodeID: UInt64] {
        Dictionary(cursor.places.map { ($0.node, $0.position) }) { first, _ in first }
    }
}
