import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// Keeps the blocked clients of a node in order for each key, and decides which of them to wake.
///
/// In a small cluster, a node that fills an empty list or sorted set reports that to all nodes, each of which wakes its
/// first client. Nodes also tell each other when their first client began to wait (`RemoteWaiters`). In a large
/// cluster, both reports go to the key's owners, which choose the node to wake (`WaiterRegistry`).
///
/// A client that leaves elements wakes the next clients. A message may be lost, so each client also polls its keys.
final class BlockedClients {
    /// Whether a client may take an element that it has found.
    enum Permission {
        case granted
        /// The elements are reserved for earlier clients of this node, which wake this client if any are left.
        case refused
        /// The elements are reserved for clients of other nodes. The client must look again at the given time.
        case deferred(until: Instant)
    }

    /// A client with more keys than this is not announced to other nodes, because each pop would cost a message per
    /// key.
    private static let announcedKeysMax = 8

    private unowned let service: RedisService
    private var waiting: [ObjectName: WaitingLine] = [:]
    /// The clients that wait on each stream. Reading does not remove an entry, so a new entry wakes them all.
    private var readers: [ObjectName: WaitingLine] = [:]
    private var lastSerial: UInt64 = 0
    /// How many clients are blocked.
    private(set) var count = 0
    let lengths: QueueLengths
    private var remoteWaiters = RemoteWaiters()
    private let registrations: WaiterRegistrations

    init(_ service: RedisService) {
        self.service = service
        self.lengths = QueueLengths(service)
        self.registrations = WaiterRegistrations(service)
    }

    // MARK: - The waiting lines

    /// Whether a client waits to pop from the key.
    func isAwaited(_ name: ObjectName) -> Bool { self.waiting[name] != nil }

    /// The `INFO` lines that count the keys with blocked clients, and those with a client blocked in `XREADGROUP`.
    var keyStats: [String] {
        let all = Set(self.waiting.keys).union(self.readers.keys).count
        let withGroups = self.readers.values.count { $0.clients.contains(where: \.readsAsGroup) }
        return ["total_blocking_keys:\(all)", "total_blocking_keys_on_nokey:\(withGroups)"]
    }

    func nextSerial() -> UInt64 {
        self.lastSerial += 1
        return self.lastSerial
    }

    func add(_ client: BlockedClient) {
        self.count += 1
        for name in client.streams { self.readers[name, default: WaitingLine()].add(client) }
        for name in client.sources { self.waiting[name, default: WaitingLine()].add(client) }
    }

    /// Records that a client has found nothing for the first time.
    func noteFirstWait(of client: BlockedClient) {
        let isAnnounceable = client.sources.count <= Self.announcedKeysMax
        for name in client.sources { self.waiting[name]?.noteWait(of: client, isAnnounceable: isAnnounceable) }
    }

    /// Records that a client checks its keys again, because it was woken during the previous check. It must be woken
    /// again for further elements.
    func noteRepeatedLook(of client: BlockedClient) {
        for name in client.sources { self.waiting[name]?.noteLook(of: client) }
    }

    /// Removes a client, and wakes other clients if its keys still have elements.
    func remove(_ client: BlockedClient) {
        self.count -= 1
        for name in client.streams {
            self.readers[name]?.remove(client)
            if self.readers[name]?.clients.isEmpty ?? false { self.readers[name] = nil }
        }
        var filled: [(name: ObjectName, sinceMax: UInt64)] = []
        for name in client.sources {
            let wasAnnounced = client.sources.count <= Self.announcedKeysMax && self.announced(on: name) === client
            self.waiting[name]?.remove(client)
            if self.waiting[name]?.clients.isEmpty ?? false { self.waiting[name] = nil }
            let isFilled = self.lengths.length(of: name) > 0
            if wasAnnounced { self.report(name, isFilled: isFilled) }
            // The owner that has just received the report wakes the clients that began to wait after `sinceMax`.
            let sinceMax =
                wasAnnounced && self.registrations.usesOwners ? self.registrations.nextSince(for: name) : .max
            if isFilled { filled.append((name, sinceMax)) }
        }
        for (name, sinceMax) in filled { self.wake(name, sinceMax: sinceMax) }
    }

    /// Decides whether a client may pop from a key that it has read under its lock and found with `length` elements.
    ///
    /// The clients that have waited longer get one element each. Those of other nodes must take it within their turn.
    func permission(for client: BlockedClient, toPop key: KeyState, length: Int) -> Permission {
        let name = key.name
        guard length > 0 else {
            self.remoteWaiters.onEmpty(name)
            return .granted
        }
        let earlier = self.waiting[name]?.waitedCount(before: client) ?? 0
        guard length > earlier else { return .refused }
        let now = self.service.host.instant
        // A client whose timeout has expired may pop, because a null reply would claim that the key is empty.
        guard !client.isDue(at: now) else { return .granted }
        // A client that has just arrived also yields to those that began to wait in the same millisecond.
        let since = client.hasWaited ? client.since : client.since + 1
        let end = self.remoteWaiters.reservedUntil(
            name, version: key.version, available: length - earlier, before: since, at: now)
        return end.map { .deferred(until: $0) } ?? .granted
    }

    /// Wakes one waiting client for each element that the key is known to have.
    func wake(_ name: ObjectName, before client: BlockedClient? = nil, sinceMax: UInt64 = .max) {
        let length = self.lengths.length(of: name)
        let clients = self.waiting[name]?.selectToWake(length, before: client, sinceMax: sinceMax) ?? []
        for client in clients { client.wake() }
    }

    /// Handles a commit by a client of this node that has filled these keys.
    func onFilled(_ names: [ObjectName]) {
        // Mark all keys as filled first, so that a client woken for one does not skip another that it named earlier.
        for name in names where self.lengths.isKnownEmpty(name) { self.lengths.note(name, length: 1) }
        for name in names {
            if self.registrations.usesOwners, self.service.fillReports.report(name) {
                self.lengths.noteFilled(name)
            } else {
                self.sendAnnouncement(for: name, isFilled: true)
                self.wakeAfterFill(name)
            }
        }
    }

    private func wakeAfterFill(_ name: ObjectName) {
        self.wakeReaders(of: name)
        self.lengths.noteFilled(name)
        self.wake(name)
    }

    /// Wakes the clients that read a stream, which may have been changed or deleted.
    private func wakeReaders(of name: ObjectName) {
        for client in self.readers[name]?.clients ?? [] { client.wake() }
    }

    /// Wakes the stream readers in flushed buckets, whose consumer groups no longer exist.
    func onFlush(of buckets: [ByteBuffer]) {
        for name in self.readers.keys.sorted() where buckets.contains(name.bucket) { self.wakeReaders(of: name) }
    }

    /// Removes expired state.
    func sweep(at now: Instant) {
        self.registrations.sweep(at: now)
        self.lengths.sweep(at: now)
        self.remoteWaiters.sweep(at: now)
    }

    // MARK: - Reports to other nodes

    private func announced(on name: ObjectName) -> BlockedClient? { self.waiting[name]?.announced }

    /// Tells other nodes that a client has found nothing and is waiting.
    func announce(_ client: BlockedClient) {
        guard client.sources.count <= Self.announcedKeysMax else { return }
        for name in client.sources where self.announced(on: name) === client {
            // The client may have used the result of a read that began before its own.
            let lookedAt = min(client.lookedAt, self.lengths.lookedAt(name) ?? client.lookedAt)
            self.report(name, isFilled: false, lookedAt: lookedAt)
        }
    }

    /// Reports this node's longest-waiting client for a key, and whether the key may have an element.
    private func report(_ name: ObjectName, isFilled: Bool, lookedAt: Instant? = nil) {
        if self.registrations.isActive {
            self.register(name, watches: false, lookedAt: lookedAt ?? self.service.host.instant)
        }
        if self.registrations.usesOwners, !isFilled || self.service.fillReports.report(name) { return }
        self.sendAnnouncement(for: name, isFilled: isFilled)
    }

    /// Sends an announcement to one peer, or by default to all.
    private func sendAnnouncement(for name: ObjectName, isFilled: Bool, to node: NodeID? = nil) {
        guard self.service.host.peerCount > 0 else { return }
        let waiter = WaiterAnnouncement.Waiter(
            node: self.service.host.nodeID.rawValue, since: self.announced(on: name)?.since ?? 0)
        self.service.send(.filled(WaiterAnnouncement(name, waiter: waiter, isFilled: isFilled).encoded), to: node)
    }

    /// Handles the announcement of another node.
    func receive(_ message: ByteBuffer) {
        guard let announcement = WaiterAnnouncement(decoding: message) else { return }
        let host = self.service.host
        let hasWaiterLeft = self.remoteWaiters.update(
            announcement.waiter, on: announcement.name, peerCount: host.peerCount, at: host.instant)
        if announcement.isFilled {
            self.wakeAfterFill(announcement.name)
        } else if hasWaiterLeft {
            self.wake(announcement.name)
        }
    }

    /// Handles a new link to a peer, which may have restarted or missed announcements.
    func onPeerUp(_ node: NodeID) {
        self.reviewRouting(relinked: node)
        guard !self.registrations.usesOwners else { return }
        for name in self.waiting.keys.sorted() where self.announced(on: name) != nil {
            self.sendAnnouncement(for: name, isFilled: false, to: node)
        }
    }

    // MARK: - Registrations at the owners

    func hearsOfEveryFill(of name: ObjectName, at now: Instant) -> Bool {
        !self.registrations.isActive || self.registrations.watches(name, at: now)
    }

    private func register(_ name: ObjectName, watches: Bool, lookedAt: Instant) {
        let since = self.announced(on: name)?.since ?? 0
        self.registrations.send(.init(since: since, watches: watches, lookedAt: lookedAt), for: name)
    }

    /// Returns the keys whose every fill must be reported to this node, because the owners do not queue the client for
    /// them.
    private static func watchedKeys(of client: BlockedClient) -> [ObjectName] {
        client.sources.count > Self.announcedKeysMax ? client.sources : client.streams
    }

    /// Renews the requests to be told of every fill, for a client that is about to read its keys.
    func beginLook(of client: BlockedClient) {
        guard self.registrations.isActive else { return }
        let now = self.service.host.instant
        for name in Self.watchedKeys(of: client) where self.registrations.needsRenewal(ofWatch: name, at: now) {
            if !self.registrations.watches(name, at: now), self.lengths.isKnownEmpty(name) { self.lengths.forget(name) }
            self.register(name, watches: true, lookedAt: self.lengths.readBeganAt(name) ?? now)
        }
    }

    /// Handles an owner's report of a fill. See `WaiterMessage.wake`.
    func onWake(_ name: ObjectName, nextSince: UInt64?) {
        if let nextSince {
            self.registrations.noteWake(for: name, nextSince: nextSince)
            if self.announced(on: name) == nil { self.report(name, isFilled: true) }
        }
        self.wakeAfterFill(name)
    }

    /// Keeps the registrations at the current owners. `node` is a peer to which a link has just opened.
    ///
    /// The clients do not read their keys again, because all nodes would lock them at the same moment. The new owners
    /// report the fills that the clients may have missed.
    func reviewRouting(relinked node: NodeID? = nil) {
        let usedOwners = self.registrations.usesOwners
        let mustRegisterAgain = self.registrations.review(hasNewLink: node != nil)
        if self.registrations.usesOwners, !usedOwners { self.remoteWaiters.removeAll() }
        guard mustRegisterAgain else { return }
        let names = Set(self.waiting.keys).union(self.readers.keys)
        self.registrations.removeAll(except: names)
        for name in names.sorted() { self.registerAgain(name, relinked: node) }
    }

    private func registerAgain(_ name: ObjectName, relinked node: NodeID?) {
        let clients = (self.waiting[name]?.clients ?? []) + (self.readers[name]?.clients ?? [])
        let since = self.announced(on: name)?.since ?? 0
        let watches = clients.contains { !Self.watchedKeys(of: $0).isEmpty }
        // A client that is still in its first read of the keys needs no registration here; it will send its own.
        guard since > 0 || watches, let lookedAt = clients.map(\.lookedAt).min() else { return }
        self.registrations.repeatAtNewOwners(
            .init(since: since, watches: watches, lookedAt: lookedAt), for: name, relinked: node)
    }
}
