import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// A batch of records from another region, until it is answered.
final class Arrival {
    let (tag, theirTag): (UInt64, UInt64)
    let connection: FarConnection
    let records: [NamedRecord]
    let bytes: Int
    /// How many were begun, and how many are not over.
    var (begun, open): (Int, Int)
    var unmerged: [Unmerged] = []
    /// By place, what clients hear of once W disks have it.
    var news: [Int: Change] = [:]

    init(_ tag: UInt64, _ records: [NamedRecord], theirTag: UInt64, over connection: FarConnection) {
        (self.tag, self.theirTag, self.connection, self.records) = (tag, theirTag, connection, records)
        (self.begun, self.open, self.bytes) = (0, records.count, records.reduce(0) { $0 + $1.bytes + 128 })
    }
}

/// What other regions have sent to this node.
struct Inbox {
    /// So many records are merged at a time, and with so many bytes waiting further batches are refused.
    static let (mergingMax, bytesMax) = (128, 64 << 20)

    /// The head of a long list, which waits for its segments.
    struct Head {
        let (arrival, place): (Arrival, Int)
        var missing: [ObjectName]
        let deadline: Instant
    }

    var arrivals: [UInt64: Arrival] = [:]
    var line = CircularBuffer<Arrival>()
    var (merging, bytes) = (0, 0)
    var heads: [Head] = []
    /// Segments that this region has or had, and by tag those that it is asked for.
    var segments: Set<ObjectName> = []
    var probes: [UInt64: ObjectName] = [:]
    var probeAt = Instant.start
}

/// Merging records of another region: on the own disk first, then on those of the other owners as for a put. It takes no dot and no lock.
extension Node {
    mutating func receive(_ records: [NamedRecord], _ tag: UInt64, over connection: FarConnection) {
        let state = self.regions
        guard state.inbox.bytes < Inbox.bytesMax, !records.isEmpty else {
            return self.say(
                .region(.merged(tag: tag, but: records.indices.map { Unmerged(place: UInt64($0), behind: nil) })),
                over: connection)
        }
        let arrival = Arrival(state.nextTag(), records, theirTag: tag, over: connection)
        state.inbox.arrivals[arrival.tag] = arrival
        state.inbox.line.append(arrival)
        state.inbox.bytes += arrival.bytes
        state.hasWork = true
    }

    mutating func mergeArrivals() {
        let state = self.regions
        while state.inbox.merging < Inbox.mergingMax, let arrival = state.inbox.line.first {
            let (place, record) = (arrival.begun, arrival.records[arrival.begun].record)
            arrival.begun += 1
            if arrival.begun == arrival.records.count { state.inbox.line.removeFirst() }
            // A tail names no new segment.
            let journals = (try? Siblings.peek(record))?.hasJournal ?? false ? try? Siblings(encoded: record) : nil
            let named = journals?.versions.filter { $0.bytesMissing == 0 && !$0.isEnded }.segments.map(\.name) ?? []
            if named.allSatisfy(state.inbox.segments.contains) {
                self.merge(arrival, place)
            } else {
                state.inbox.heads.append(
                    .init(
                        arrival: arrival, place: place, missing: named,
                        deadline: self.now.instant.advanced(by: .seconds(5))))
            }
        }
    }

    private mutating func merge(_ arrival: Arrival, _ place: Int, mayBegin: Bool = true) {
        let one = arrival.records[place]
        self.regions.inbox.merging += 1
        guard mayBegin, !self.isNoMember, !self.isForeign(one.name.token), self.hasRoom(for: one.record),
            self.regions.connections[arrival.connection.number] != nil
        else { return self.end(arrival, place, isMerged: false) }
        self.observe(one.record)
        self.regions.log.isUntouched = false
        let tag = self.diskTag(.region(.merge(arrival, place: place)))
        self.store(.merge(tag, one.name, record: one.record, receivedAt: self.now.wall))
    }

    mutating func onMerged(_ arrival: Arrival, _ place: Int, _ outcome: StorageOutcome) {
        let (name, record) = (arrival.records[place].name, arrival.records[place].record)
        if case .refused(.behind(let mark)) = outcome { return self.end(arrival, place, isMerged: false, behind: mark) }
        let write = WriteRequest.delete(DeleteRequest(id: RequestID(client: 0, sequence: 0), name: name, seen: .blind))
        let isSloppy = !Siblings.isTail(record) && self.allowsFallbacks(in: name.bucket)
        let replicas = self.replicaSet(of: name.token, isSloppy: isSloppy, isRead: false)
        guard self.replicateOutcome(outcome, name) == .durable, case .merged(let digest, _, let change) = outcome,
            let own = replicas.owners.slot(of: self.me), let needs = self.needed(by: write, in: self.quorums)
        else { return self.end(arrival, place, isMerged: false) }
        if change != nil, self.now.instant < self.notices.until || Siblings.latest(of: record)?.isCollection ?? false {
            arrival.news[place] = Change(
                received: (try? Siblings(encoded: record))?.versions.max { $0.time < $1.time }, of: name)
        }
        let tag = self.insertPut(
            .write(write), write,
            Admission(
                target: .region(arrival.tag, place: place), replicas: replicas, ownPlace: own, isSloppy: isSloppy,
                needed: needs.all,
                primariesNeeded: needs.primaries, deadline: self.now.instant.advanced(by: .seconds(5))))
        // The others get what stands here. What came may be older than a tombstone, and would reach them behind this node's marker.
        guard digest == RecordDigest(of: record, name: name) else {
            return self.store(.update(StorageTag(rawValue: tag), name, .delete(seen: .blind)))
        }
        self.onOwnWrite(tag, .updated(record, digest, context: VersionVector(), change: nil))
    }

    /// The put of a record, or the get of a segment, has its answer.
    mutating func onInboxAnswer(_ tag: UInt64, _ place: Int, _ response: ClientResponse) {
        let hasFailed = if case .failed = response { true } else { false }
        if let arrival = self.regions.inbox.arrivals[tag] { return self.end(arrival, place, isMerged: !hasFailed) }
        guard let name = self.regions.inbox.probes.removeValue(forKey: tag), !hasFailed,
            response != .notFound(context: VersionVector())
        else { return }
        self.regions.inbox.segments.insert(name)
    }

    private mutating func end(_ arrival: Arrival, _ place: Int, isMerged: Bool, behind mark: JournalMark? = nil) {
        self.regions.inbox.merging -= 1
        self.regions.hasWork = true
        if !isMerged { arrival.unmerged.append(Unmerged(place: UInt64(place), behind: mark)) }
        if let change = arrival.news[place] { self.event(.changed(change)) }
        arrival.open -= 1
        guard arrival.open == 0 else { return }
        self.regions.log.updates += 1
        self.regions.inbox.arrivals[arrival.tag] = nil
        self.regions.inbox.bytes -= arrival.bytes
        self.say(.region(.merged(tag: arrival.theirTag, but: arrival.unmerged)), over: arrival.connection)
    }

    /// Merges the heads whose segments have come, and looks for those of the others.
    mutating func continueInbox() {
        let state = self.regions
        guard !state.inbox.heads.isEmpty, state.inbox.probes.isEmpty, self.now.instant >= state.inbox.probeAt else {
            return
        }
        state.inbox.probeAt = self.now.instant.advanced(by: .milliseconds(30))
        let heads = state.inbox.heads
        state.inbox.heads = []
        for var head in heads {
            head.missing.removeAll(where: state.inbox.segments.contains)
            if head.missing.isEmpty || self.now.instant >= head.deadline {
                self.merge(head.arrival, head.place, mayBegin: head.missing.isEmpty)
            } else {
                state.inbox.heads.append(head)
            }
        }
        if state.inbox.segments.count > 16_384 { state.inbox.segments = [] }
        for name in Set(state.inbox.heads.flatMap { $0.missing.prefix(64) }).sorted() {
            let tag = state.nextTag()
            state.inbox.probes[tag] = name
            self.onRequest(.get(GetRequest(name: name, headOnly: true)), .region(tag, place: 0), timeout: .seconds(1))
        }
    }
}
