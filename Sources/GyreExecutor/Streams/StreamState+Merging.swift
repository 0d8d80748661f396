import GyreCausality
import NIOCore

/// Reconciles concurrent writes to a stream. One side may add an entry whose ID is below the position that a group has
/// reached on the other side. The cursor alone would skip that entry (docs/internals/collections.md#streams).
extension StreamState {
    private typealias Written = (id: EntryID, dot: Dot?)

    /// One of several concurrent stream headers. It represents all the writes to the stream that its writer had seen.
    private struct Side {
        let header: StreamHeader
        let dot: Dot?

        func hasSeen(_ dot: Dot?) -> Bool { dot == self.dot || dot.map(self.header.seen.covers) ?? false }
    }

    /// A copy with concurrent writes merged, which shows the stream as the next write will see it.
    public var reconciled: StreamState {
        var stream = self
        stream.reconcile()
        return stream
    }

    /// Merges the cursors of each group into one, and marks the undelivered entries before that cursor as late.
    mutating func reconcile() {
        guard !self.isReconciled else { return }
        self.isReconciled = true
        let sides = self.members.writes(of: StreamKey.header).map { Side(header: StreamHeader($0.value), dot: $0.dot) }
        var entries: [Written] = []
        self.members.forEachWriter(0..<self.count) { entries.append((EntryID(key: $0), $1)) }
        let news = entries.filter { entry in !sides.allSatisfy { $0.hasSeen(entry.dot) } }
        let added = sides.map { side in side.header.entriesAdded &+ UInt64(news.count { !side.hasSeen($0.dot) }) }
        self.header.entriesAdded = max(self.header.entriesAdded, added.max() ?? 0)
        for group in self.groups { self.reconcile(group.name, entries, news: news, sides) }
        self.members.settle()
    }

    private mutating func reconcile(_ name: ByteBuffer, _ entries: [Written], news: [Written], _ sides: [Side]) {
        var cursors = self.members.writes(of: StreamKey.groups.followed(by: name)).map { write in
            (cursor: GroupCursor(name, write.value), sides: sides.filter { $0.hasSeen(write.dot) })
        }
        // `SETID` wins over the reads that had not seen it.
        guard var group = cursors.map(\.cursor).max(by: { ($0.epoch, $0.lastID) < ($1.epoch, $1.lastID) }) else {
            return
        }
        cursors.removeAll { $0.cursor.epoch < group.epoch }
        let start = cursors.map(\.cursor.start).min() ?? group.start
        // Only entries that some side has not seen can be late, unless the cursors have different starts.
        let doubtful = group.start == start ? news : entries
        group.start = start
        self.members.settle()
        let unread = UInt64(self.count - self.place(after: group.lastID))
        group.entriesRead = group.entriesRead.map { _ in self.header.entriesAdded &- unread }
        let prefix = StreamKey.prefix(.late, of: group.name)
        if let next = group.lastID.next { self.remove(self.places(prefix, from: next.key)) }
        for (id, dot) in doubtful where id <= group.lastID {
            let isPassed = cursors.contains { cursor, sides in
                id <= cursor.lastID && (id > cursor.start || id <= start) && sides.contains { $0.hasSeen(dot) }
            }
            if !isPassed { self.members.put(prefix.followed(by: id.key)) }
        }
        self.put(group)
    }
}
