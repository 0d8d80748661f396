import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// A received record for which the local record is being read, or on which the executor is working.
struct PendingReplay {
    /// How far the record's ordinary merge has progressed.
    enum Stage {
        /// The record is a whole journal, and has not been merged.
        case beforeMerge(Siblings)
        /// The store refused the record, because it has only the last entries of a journal and they do not continue the
        /// local one. `behind` marks where the local journal ends.
        case afterRefusal(Siblings, behind: JournalMark)
        /// The record has been merged and replicated.
        case afterMerge
    }

    let item: Inbox.Item
    let stage: Stage

    init(_ item: Inbox.Item, _ stage: Stage) {
        self.item = item
        self.stage = stage
    }
}

/// Decides which received journals are *replayed*, which means that the executor merges them into the local journal
/// (docs/internals/regions.md#replaying-journals).
extension Node {
    /// The record, if it is a journal that may be replayed.
    mutating func replayableJournal(in item: Inbox.Item) -> Siblings? {
        guard self.allowsReplay(item), let journal = Siblings(journal: item.record.record) else { return nil }
        return journal.versions.first?.isReplayable == true ? journal : nil
    }

    /// Whether the record is a collection or a delete, whose merge may leave a journal as one of several siblings.
    mutating func mayLeaveSiblingsToJoin(_ item: Inbox.Item) -> Bool {
        guard self.allowsReplay(item), let versions = try? Siblings(encoded: item.record.record).versions else {
            return false
        }
        return versions.contains { $0.metadata.isEnding || $0.collectionKind != nil && $0.bytesMissing == 0 }
    }

    /// Whether a received record may be replayed. A bucket with a home region needs no replay, because only that region
    /// writes it.
    private mutating func allowsReplay(_ item: Inbox.Item) -> Bool {
        let bucket = item.record.name.bucket
        guard !item.arrival.exactPlaces.contains(UInt64(item.place)) else { return false }
        return self.showsOne(in: bucket)
            && self.buckets.table.properties(of: bucket)?.home == nil
    }

    /// Reads the local record. If it is a single journal, its entries are not read.
    mutating func inspect(_ replay: PendingReplay) {
        self.store(.read(self.diskTag(.region(.inspect(replay))), replay.item.record.name, .tail(after: .start)))
    }

    mutating func onInspected(_ replay: PendingReplay, _ outcome: FetchOutcome) {
        guard case .record(let record) = outcome, let local = try? Siblings(encoded: record),
            let action = self.action(for: replay, local: local)
        else { return self.continueWithoutReplay(replay) }
        let tag = self.regions.nextTag()
        self.regions.replays[tag] = replay
        self.observe(replay.item.record.record)
        self.effects.append(.link(.replay(tag, ReplayRequest(replay.item.record.name, action))))
    }

    private mutating func action(for replay: PendingReplay, local: Siblings) -> ReplayRequest.Action? {
        // Do not replay if the connection has closed, because tombstone collection may no longer wait for this batch.
        guard let region = self.regions.connections[replay.item.arrival.connection]?.hello?.region,
            let sender = self.regions[region], self.hasOtherWriter(local, than: sender), !self.draining
        else { return nil }
        switch replay.stage {
        case .beforeMerge(let journal):
            var merged = local.heads()
            merged.merge(journal.heads())
            return local.versions.count == 1 && merged.versions.count > 1 ? .merge(journal) : nil
        case .afterRefusal(let journal, _):
            return local.versions.count == 1 ? .merge(journal) : nil
        case .afterMerge:
            guard local.versions.count > 1, local.versions.contains(where: \.isReplayable) else { return nil }
            return local.versions.contains(where: \.metadata.isEnding) ? .joinSiblingsAfterDelete : .joinSiblings
        }
    }

    /// Whether the key has a version that the sending region did not write.
    ///
    /// If it has none, the record is merged without a replay. The ordinary merge also honors the sender's ballots, and
    /// so discards any write that has failed in the sending region.
    private func hasOtherWriter(_ local: Siblings, than sender: RemoteRegion) -> Bool {
        let nodes = sender.members.map(\.node) + sender.record.banned
        return local.versions.contains { $0.dot.node.writer(among: nodes) == nil }
    }

    mutating func onReplayed(_ tag: UInt64, _ outcome: ReplayOutcome) {
        guard let replay = self.regions.replays.removeValue(forKey: tag) else { return }
        let arrival = replay.item.arrival
        let place = replay.item.place
        // A replay is stored on only a majority of the owners, which may be fewer than the bucket's W.
        if outcome != .known { self.regions.mayOweCopies = true }
        // The merge has already reached W disks, so it succeeded even if the siblings could not be combined.
        if case .afterMerge = replay.stage { return self.end(arrival, place, isMerged: true) }
        switch outcome {
        case .stored:
            arrival.noteChange(at: place)
            self.end(arrival, place, isMerged: true)
        case .known: self.end(arrival, place, isMerged: true)
        case .lacksWrites(let context):
            arrival.gaps.append(JournalGap(place: UInt64(place), context: context))
            self.end(arrival, place, isMerged: false)
        case .notPossible: self.continueWithoutReplay(replay)
        case .failed: self.end(arrival, place, isMerged: false)
        }
    }

    private mutating func continueWithoutReplay(_ replay: PendingReplay) {
        let item = replay.item
        switch replay.stage {
        case .beforeMerge: self.mergeOnDisk(item)
        case .afterRefusal(_, let mark): self.end(item.arrival, item.place, isMerged: false, behind: mark)
        case .afterMerge: self.end(item.arrival, item.place, isMerged: true)
        }
    }
}
