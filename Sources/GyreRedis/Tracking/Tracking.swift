import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// Client-side caching on a node with tracking clients. It receives the change reports of every node's
/// `ChangeReporter`, and decides what to invalidate (docs/internals/messaging.md#tracking).
final class Tracking {
    /// A position in the sequence of reports.
    struct Position {
        let resets: UInt64
        let serial: UInt64
    }

    /// A `CLIENT TRACKING ON` that waits for the first reports of the peers.
    private struct Start {
        let deadline: Instant
        let done: () -> Void
    }

    private static let startWaitMax = TimeSpan.seconds(1)
    private static let subscribeInterval = TimeSpan.seconds(1)
    private static let reviewInterval = TimeSpan.milliseconds(100)
    /// If the cluster time goes back by more than this, expired keys may reappear.
    private static let clockStepMilliseconds: UInt64 = 100
    /// The maximum number of keys that are verified at once. Further keys are invalidated instead.
    private static let verificationsMax = 256
    /// The maximum number of an ended tracker's keys that are removed in one turn.
    private static let removalsMax = 1_024

    private unowned let service: RedisService
    let table: TrackingTable
    let broadcasts: Broadcasts
    private(set) var trackers = OrderedObjectSet<Tracker>()
    /// How often everything was invalidated.
    private(set) var resets: UInt64 = 0
    /// The trackers that have an entry in `starts`.
    private var starting = OrderedObjectSet<Tracker>()
    private var starts: [ObjectIdentifier: Start] = [:]
    private var isSubscribed = false
    private var streams = ReportStreams()
    private var recent = RecentChanges()
    /// The keys that `verify` is reading. The value is true if the key must be read again afterwards.
    private var verifications: [ObjectName: Bool] = [:]
    /// The number of keys that are being read to learn the version of a client's own write.
    private var ownReadCount = 0
    private var lastWritten: Set<ObjectName> = []
    private var routingStamp: UInt64 = 0
    private var lastClusterTime: UInt64 = 0
    private var subscribeAt = Instant.start
    private var reviewAt = Instant.start

    init(_ service: RedisService) {
        self.service = service
        self.table = TrackingTable(memory: service.memory)
        self.broadcasts = Broadcasts(service)
    }

    var position: Position { Position(resets: self.resets, serial: self.recent.serial) }

    // MARK: - Clients

    /// Adds a client. `done` is called once the peers report to this node, or when that takes too long.
    func add(_ tracker: Tracker, done: @escaping () -> Void) {
        let host = self.service.host
        self.trackers.append(tracker)
        self.starting.append(tracker)
        let deadline = host.instant.advanced(by: Self.startWaitMax)
        self.starts[ObjectIdentifier(tracker)] = Start(deadline: deadline, done: done)
        if !self.isSubscribed {
            self.isSubscribed = true
            self.routingStamp = host.routingStamp
            self.lastClusterTime = host.clusterTime.milliseconds
            self.service.changeReporter.reportsLocally = true
            self.subscribe(at: host.instant)
        }
        self.finishStarts()
    }

    func remove(_ tracker: Tracker) {
        tracker.end()
        self.trackers.remove(tracker)
        self.removeStart(of: tracker)
        self.broadcasts.remove(tracker)
        self.removeKeys(of: tracker)
    }

    /// Removes the keys of an ended tracker in steps, because a million of them would hold up all other clients.
    private func removeKeys(of tracker: Tracker) {
        for name in Array(tracker.keys.prefix(Self.removalsMax)) { self.table.remove(tracker, from: name) }
        if !tracker.keys.isEmpty { self.service.host.goOnLater { self.removeKeys(of: tracker) } }
    }

    private func removeStart(of tracker: Tracker) {
        self.starting.remove(tracker)
        self.starts[ObjectIdentifier(tracker)] = nil
    }

    private func finishStarts() {
        guard !self.starts.isEmpty else { return }
        let isReady = !self.hasSilentPeer
        let now = self.service.host.instant
        while let tracker = self.starting.first, let start = self.starts[ObjectIdentifier(tracker)],
            isReady || start.deadline <= now
        {
            self.removeStart(of: tracker)
            tracker.isActive = true
            start.done()
        }
    }

    // MARK: - Reads

    /// Registers a read that began at `position`, just before the client receives its result.
    func register(_ read: TrackedCall.Read, for tracker: Tracker, since position: Position) {
        if let content = read.content { return self.register(read.name, ifItHas: content, for: tracker) }
        guard let version = read.version, position.resets == self.resets, self.hasReportingMajority(read.name) else {
            return tracker.invalidate(read.name)
        }
        if let known = self.table.version(of: read.name), known != version { self.invalidate(read.name) }
        self.table.add(tracker, to: read.name, version: version, expiry: read.expiry)
        if self.recent.mayHaveChanged(read.name, since: position.serial) { self.verify(read.name) }
        self.enforceLimits()
    }

    /// Registers a key that a client has read after its own write. The commit does not return the new version, so the
    /// key is read again. Any version with the same content is valid for the client's cache.
    private func register(_ name: ObjectName, ifItHas content: KeyContent, for tracker: Tracker) {
        guard self.ownReadCount < Self.verificationsMax else { return tracker.invalidate(name) }
        self.ownReadCount += 1
        let position = self.position
        self.service.executor.read(name, headOnly: false) { result in
            self.ownReadCount -= 1
            guard tracker.isActive else { return }
            guard case .success(let key) = result, KeyContent(key) == content else {
                return tracker.invalidate(name, isWrite: true)
            }
            let read = TrackedCall.Read(name: name, version: key.version, expiry: key.expiry)
            self.register(read, for: tracker, since: position)
        }
    }

    /// Whether a majority of the key's owners send reports. Otherwise a read may see only hints, whose changes are not
    /// reported.
    private func hasReportingMajority(_ name: ObjectName) -> Bool {
        let host = self.service.host
        let count = host.reachableOwners(of: name).count { $0 == host.nodeID || self.streams.contains($0) }
        return count >= min(host.majority, host.memberCount)
    }

    /// Whether so many nodes send no reports that some key may lack a reporting majority.
    private var mayLackMajority: Bool {
        let host = self.service.host
        let reporting = 1 + self.streams.nodes.count { host.canReach($0) }
        return host.memberCount - reporting >= host.majority
    }

    func enforceLimits() {
        while let name = self.table.takeExcess() { self.invalidate(name) }
    }

    /// Reads the key, and invalidates it unless it has the version that its readers have seen.
    private func verify(_ name: ObjectName) {
        guard self.table.version(of: name) != nil else { return }
        guard self.verifications[name] == nil else {
            self.verifications[name] = true
            return
        }
        guard self.verifications.count < Self.verificationsMax else { return self.invalidate(name, isWrite: true) }
        self.verifications[name] = false
        self.service.executor.read(name, headOnly: true) { result in
            let mustRepeat = self.verifications.removeValue(forKey: name) ?? false
            guard case .success(let key) = result, key.version == self.table.version(of: name) else {
                return self.invalidate(name, isWrite: true)
            }
            if mustRepeat { self.verify(name) }
        }
    }

    private func invalidate(_ name: ObjectName, isWrite: Bool = false) {
        for reader in self.table.remove(name) { reader.invalidate(name, isWrite: isWrite) }
    }

    /// Invalidates everything.
    func reset() {
        self.resets += 1
        self.table.removeAll()
        for tracker in self.trackers { tracker.invalidateAll() }
    }

    // MARK: - Reports

    func onReport(_ events: [TrackingEvent], stream: UInt64, sequence: UInt64, from node: NodeID) {
        guard self.isSubscribed else { return }
        let now = self.service.host.instant
        if !self.streams.accept(stream: stream, sequence: sequence, from: node, at: now) { self.reset() }
        for event in events { self.onEvent(event, from: node) }
        self.finishStarts()
    }

    func onEvent(_ event: TrackingEvent, from node: NodeID) {
        switch event {
        case .stored(let name, let digest):
            // If another replica has already reported this record, clients may have read it since, so compare versions.
            if self.recent.note(name, digest: digest) {
                self.verify(name)
            } else {
                self.invalidate(name, isWrite: true)
            }
            self.broadcasts.onStored(name, digest: digest, at: node)
        case .expired(let name):
            _ = self.recent.note(name, digest: nil)
            if self.table.version(of: name)?.stamp != nil { self.invalidate(name) }
            self.broadcasts.onExpired(name)
        case .flush: self.reset()
        }
    }

    /// Invalidates the keys that a commit on this node writes. The replicas' reports of these writes could arrive after
    /// the writing client has received its reply.
    func onCommit(_ transaction: borrowing Transaction) {
        guard self.isSubscribed else { return }
        let names = transaction.namesToWrite
        self.lastWritten = Set(names)
        for name in names {
            let version = transaction.key(named: name)?.version
            if self.table.version(of: name) == version { self.invalidate(name, isWrite: true) }
        }
    }

    /// Whether the last commit has written the key. This returns true only once, even if several commands changed the
    /// key.
    func claimWrite(of name: ObjectName) -> Bool { self.lastWritten.remove(name) != nil }

    /// Invalidates everything for the clients in `BCAST` mode.
    func resetBroadcasts() {
        for tracker in self.trackers where tracker.options.mode == .broadcast { tracker.invalidateAll() }
    }

    // MARK: - Peers

    func onPeerUp(_ node: NodeID) {
        if self.isSubscribed { self.service.send(.tracking(TrackingMessage.subscribe.encoded), to: node) }
    }

    func onPeerDown(_ node: NodeID) {
        if self.streams.remove(node) { self.reset() }
    }

    /// Whether a reachable peer may serve reads without reporting its changes.
    private var hasSilentPeer: Bool {
        self.service.linkedPeers.contains { !self.streams.contains($0) && self.service.host.canReach($0) }
    }

    private func subscribe(at now: Instant) {
        self.subscribeAt = now.advanced(by: Self.subscribeInterval)
        self.service.send(.tracking(TrackingMessage.subscribe.encoded))
    }

    func onTick(at now: Instant) {
        guard self.isSubscribed else { return }
        if self.trackers.isEmpty, self.table.keyCount == 0 { return self.unsubscribe() }
        let host = self.service.host
        let time = host.clusterTime
        var mayHaveMissed = time.milliseconds + Self.clockStepMilliseconds < self.lastClusterTime
        mayHaveMissed = mayHaveMissed || host.routingStamp != self.routingStamp
        self.lastClusterTime = time.milliseconds
        self.routingStamp = host.routingStamp
        if now >= self.subscribeAt {
            mayHaveMissed = self.streams.removeSilent(at: now) || mayHaveMissed || self.hasSilentPeer
            if !mayHaveMissed, self.mayLackMajority { self.resetBroadcasts() }
            self.subscribe(at: now)
        }
        if mayHaveMissed { self.reset() }
        if self.table.hasExpiries {
            for name in self.table.takeExpired(at: time) { self.invalidate(name) }
        }
        self.broadcasts.onTick(at: now)
        self.finishStarts()
        guard now >= self.reviewAt else { return }
        self.reviewAt = now.advanced(by: Self.reviewInterval)
        for tracker in self.trackers { tracker.review(at: now) }
    }

    private func unsubscribe() {
        self.isSubscribed = false
        self.streams = ReportStreams()
        self.recent.removeAll()
        self.lastWritten = []
        self.table.removeAll()
        self.broadcasts.onTick(at: .distantFuture)
        self.service.changeReporter.reportsLocally = false
        self.service.send(.tracking(TrackingMessage.unsubscribe.encoded))
    }
}
