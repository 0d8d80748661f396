import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreStorage
import NIOCore

/// Merging records from another region. A record is merged on the local disk first, and then replicated to the other
/// owners like a put. It needs no dot and no lock.
extension Node {
    mutating func receive(
        _ records: [NamedRecord], _ tag: UInt64, exact: Set<UInt64>, over connection: RemoteConnection
    ) {
        let state = self.regions
        guard state.inbox.hasRoom, !records.isEmpty else {
            return self.say(
                .region(.merged(tag: tag, but: records.indices.map { Unmerged(place: UInt64($0), behind: nil) })),
                over: connection)
        }
        let arrival = Arrival(state.nextTag(), records, remoteTag: tag, connection: connection.number)
        arrival.exactPlaces = exact
        state.inbox.add(arrival)
        state.hasWork = true
    }

    mutating func mergeArrivals() {
        let state = self.regions
        while let item = state.inbox.takeQueued() {
            let record = item.record.record
            // Only whole journals are checked for segments, because a tail refers to no new segment.
            let journals = (try? Siblings.peek(record))?.hasJournal ?? false ? try? Siblings(encoded: record) : nil
            let named = journals?.versions.filter { $0.bytesMissing == 0 && !$0.isEnded }.segments.map(\.name) ?? []
            if state.inbox.hasSegments(named) {
                self.merge(item)
            } else {
                state.inbox.delay(item, for: named, until: self.now.instant.advanced(by: .seconds(5)))
            }
        }
    }

    private mutating func merge(_ item: Inbox.Item, hasSegments: Bool = true) {
        self.regions.inbox.beginMerge()
        guard hasSegments else { return self.end(item.arrival, item.place, isMerged: false) }
        // Try to replay a whole journal before merging it, which could leave siblings. A tail is replayed if refused.
        if let journal = self.replayableJournal(in: item), !journal.hasTail, self.admits(item) {
            return self.inspect(PendingReplay(item, .beforeMerge(journal)))
        }
        self.mergeOnDisk(item)
    }

    /// Merges a record by the ordinary rules.
    mutating func mergeOnDisk(_ item: Inbox.Item) {
        let entry = item.record
        guard self.admits(item),
            self.mergeRecord(entry.record, of: entry.name, from: .region(item.arrival, place: item.place)) == .accepted
        else { return self.end(item.arrival, item.place, isMerged: false) }
    }

    private mutating func admits(_ item: Inbox.Item) -> Bool {
        !self.isNoMember && !self.isForeign(item.record.name.token)
            && self.regions.connections[item.arrival.connection] != nil
    }

    mutating func onMerged(_ arrival: Arrival, _ place: Int, _ outcome: StorageOutcome) {
        let name = arrival.records[place].name
        let record = arrival.records[place].record
        if case .refused(.behind(let mark)) = outcome {
            let item = Inbox.Item(arrival: arrival, place: place)
            guard let journal = self.replayableJournal(in: item) else {
                return self.end(arrival, place, isMerged: false, behind: mark)
            }
            return self.inspect(PendingReplay(item, .afterRefusal(journal, behind: mark)))
        }
        let write = WriteRequest.delete(DeleteRequest(id: RequestID(client: 0, sequence: 0), name: name, seen: .blind))
        guard let needs = self.needed(by: write, in: self.quorums) else {
            return self.end(arrival, place, isMerged: false)
        }
        let isSloppy = needs.primaries.most == 0 && !Siblings.isTail(record) && self.allowsFallbacks(in: name.bucket)
        let replicas = self.replicaSet(of: name.token, isSloppy: isSloppy, isRead: false)
        guard self.replicateOutcome(outcome, name) == .durable, case .merged(let digest, _, let change) = outcome,
            let own = replicas.owners.slot(of: self.me)
        else { return self.end(arrival, place, isMerged: false) }
        // Cap W at the region's default, so that one bucket cannot stall the link. Barriers wait for the other copies.
        let needed = needs.all.lowered(to: self.quorums.each { $0.writes })
        if needed.isBelow(needs.all) { self.regions.mayOweCopies = true }
        if let change, change.effect != .ballotOnly,
            self.now.instant < self.notices.until || Siblings.latest(of: record)?.isCollection ?? false
        {
            arrival.noteChange(at: place)
        }
        let isSame = digest == RecordDigest(of: record, name: name)
        if !isSame, self.mayLeaveSiblingsToJoin(Inbox.Item(arrival: arrival, place: place)) {
            arrival.placesToJoin.insert(place)
        }
        let tag = self.insertPut(
            .write(write), write,
            Admission(
                target: .region(arrival.tag, place: place), replicas: replicas, localIndex: own, isSloppy: isSloppy,
                needed: needed, primariesNeeded: 0, deadline: self.now.instant.advanced(by: .seconds(5))))
        // If the merge changed the record, replicate the local result. The received record may be older than a
        // tombstone, and could revive the key on owners that have already collected that tombstone.
        guard isSame else {
            return self.store(.update(StorageTag(rawValue: tag), name, .delete(seen: .blind)))
        }
        self.onLocalWrite(tag, .updated(record, digest, context: VersionVector(), change: nil))
    }

    /// Handles the response to the put of a received record, or to the get for a segment or a `ShipmentCheck`.
    mutating func onInboxAnswer(_ tag: UInt64, _ place: Int, _ response: ClientResponse) {
        if let check = self.regions.checks.removeValue(forKey: tag) { return self.onChecked(check, response) }
        let hasFailed = if case .failed = response { true } else { false }
        if let arrival = self.regions.inbox.arrival(tag) {
            // The other owners depend on this node's hints now, because a comparison sees that this disk has the
            // record.
            if hasFailed { self.regions.mayOweCopies = true }
            guard !hasFailed, arrival.placesToJoin.contains(place) else {
                return self.end(arrival, place, isMerged: !hasFailed)
            }
            return self.inspect(PendingReplay(Inbox.Item(arrival: arrival, place: place), .afterMerge))
        }
        self.regions.inbox.endProbe(tag, isFound: !hasFailed && response != .notFound(context: VersionVector()))
    }

    /// Finishes one record of a batch. The batch is answered after its last record.
    mutating func end(_ arrival: Arrival, _ place: Int, isMerged: Bool, behind mark: JournalMark? = nil) {
        let failure = isMerged ? nil : Unmerged(place: UInt64(place), behind: mark)
        let isComplete = self.regions.inbox.endMerge(of: arrival, failure: failure)
        self.regions.hasWork = true
        if let change = arrival.changes[place] { self.event(.changed(change)) }
        guard isComplete else { return }
        self.changeLog.noteUpdate()
        let answer: RegionMessage =
            arrival.gaps.isEmpty
            ? .merged(tag: arrival.remoteTag, but: arrival.unmerged)
            : .mergedWithGaps(tag: arrival.remoteTag, but: arrival.unmerged, arrival.gaps)
        self.effects.append(.link(.send(arrival.connection, .region(answer))))
    }

    /// Merges the list heads whose segments have arrived, and looks up the segments that are still missing.
    mutating func continueInbox() {
        let state = self.regions
        guard let heads = state.inbox.takeHeads(at: self.now.instant) else { return }
        for head in heads { self.merge(head.item, hasSegments: head.missing.isEmpty) }
        for name in state.inbox.missingSegments {
            let tag = state.nextTag()
            state.inbox.beginProbe(tag, for: name)
            self.onRequest(.get(GetRequest(name: name, headOnly: true)), .region(tag, place: 0), timeout: .seconds(1))
        }
    }
}

extension Arrival {
    /// Arranges for clients to be notified of the record at index `place` when its merge ends.
    func noteChange(at place: Int) {
        let latest = (try? Siblings(encoded: self.records[place].record))?.versions.max { $0.time < $1.time }
        self.changes[place] = Change(received: latest, of: self.records[place].name)
    }
}
