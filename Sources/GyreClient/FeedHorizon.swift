import GyreBase
import GyreMessages

/// Where the members' change logs ended after a feed reader's latest reads.
///
/// A key that the reader has read can be newer than its position. These places are added to its cursor, so that a node
/// that was restored from a copy without that write reports a gap.
struct FeedHorizon: Sendable {
    /// At most one place for each run of a node. A place in an earlier run is kept, because only its node can tell
    /// whether the later run continues it.
    private var places: [FeedPlace] = []

    /// Adds the places of `cursor`.
    mutating func extend(to cursor: FeedCursor) {
        for var place in cursor.places {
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
