import GyreBase
import GyreCausality
import GyreData
import GyreMessages
import NIOCore

/// The clients of a node that wait for something to take, each key's in their order, and what is known of those keys.
///
/// In a small cluster, a node that fills an empty list or sorted set reports that to all nodes, each of which wakes its
/// first client. Nodes also tell each other since when their first client waits. In a large cluster, both reports go
/// to the key's owners, which choose the node to wake (`WaiterRegistry`). A client that leaves something wakes the next
/// ones. A message may be lost, so each client also reads its keys from time to time.
final class BlockedClients {
    /// For so long a key counts as empty, or as filled, without another read. A client with many keys would otherwise read all for each job.
    static let trustSpan = TimeSpan.seconds(1)
    /// The most keys of which anything is remembered.
    private static let keysMax = 65_536
    /// A client with more keys is not announced to other nodes, which would take a message for each key and job.
    private static let announcedKeysMax = 8

    /// The first client of another node: since when it waits, in the cluster's milliseconds.
    private struct Rival {
        let node: UInt64
        let since: UInt64
        let heardAt: Instant
    }

    private unowned let service: RedisService
    private var waiting: [ObjectName: [BlockedClient]] = [:]
    /// Those that read streams. One entry may be for all of them, so all are woken.
    private var readers: [ObjectName: [BlockedClient]] = [:]
    /// How many members a key had at least when it was last looked at, and when that look began.
    private var lengths: [ObjectName: (length: Int, lookedAt: Instant, until: Instant)] = [:]
    /// Who waits for the read of a key that is under way.
    private var reads: [ObjectName: (beganAt: Instant, waiters: [(Result<Bool, Failure>) -> Void])] = [:]
    private var rivals: [ObjectName: [Rival]] = [:]
    /// How many wait.
    private(set) var count = 0
    private let registrations: WaiterRegistrations
    /// Whether reports go to the owners of a key instead of to all nodes.
    private var usesOwners = false
    /// Whether clients register at the owners. They do whenever another node may be using the owners, even if this node
    /// does not: it may have a link to an older node, or be the first to learn that the cluster has become small.
    private var registers = false
    private var registersUntil = Instant.start
    private var routingStamp: UInt64 = 0

    init(_ service: RedisService) {
        self.service = service
        self.registrations = WaiterRegistrations(service)
    }

    func add(_ client: BlockedClient) {
        self.count += 1
        for name in client.streams where self.readers[name]?.last !== client {
            self.readers[name, default: []].append(client)
        }
        for name in client.sources where self.waiting[name]?.last !== client {
            self.waiting[name, default: []].append(client)
        }
    }

    /// A client waits no more, and passes on what it has left.
    func remove(_ client: BlockedClient) {
        self.count -= 1
        for name in client.streams {
            if let place = self.readers[name]?.firstIndex(where: { $0 === client }) {
                self.readers[name]?.remove(at: place)
            }
            if self.readers[name]?.isEmpty ?? false { self.readers[name] = nil }
        }
        var filled: [(name: ObjectName, sinceMax: UInt64)] = []
        for name in client.sources {
            let wasAnnounced = client.sources.count <= Self.announcedKeysMax && self.announced(on: name) === client
            self.waiting[name]?.removeAll { $0 === client }
            if self.waiting[name]?.isEmpty ?? false { self.waiting[name] = nil }
            let isFilled = self.lengths[name]?.length ?? 0 > 0
            if wasAnnounced { self.report(name, isFilled: isFilled) }
            // The owner that has just got the report wakes the other clients when it is their turn.
            let sinceMax = wasAnnounced && self.usesOwners ? self.registrations.nextSince(for: name) : .max
            if isFilled { filled.append((name, sinceMax)) }
        }
        for (name, sinceMax) in filled { self.wake(name, sinceMax: sinceMax) }
    }

    /// How many clients have waited longer for a key than this one, here and on other nodes.
    func ahead(of client: BlockedClient, on name: ObjectName, most: Int) -> (here: Int, elsewhere: Int) {
        let here = (self.waiting[name] ?? []).lazy.prefix { $0 !== client }.filter(\.hasWaited).prefix(most).count
        return (
            here,
            (self.rivals[name] ?? []).count { $0.since < client.since || $0.since == client.since && !client.hasWaited }
        )
    }

    /// Wakes as many clients as the key is known to have members.
    func wake(_ name: ObjectName, before client: BlockedClient? = nil, sinceMax: UInt64 = .max) {
        let clients = (self.waiting[name] ?? []).lazy.prefix { $0 !== client && $0.since <= sinceMax }
        for client in Array(clients.prefix(self.lengths[name]?.length ?? 0)) { client.wake() }
    }

    // MARK: - Which keys have something

    /// A key was seen with so many members, by a read that began at `lookedAt` or now.
    func note(_ name: ObjectName, length: Int, lookedAt: Instant? = nil) {
        let now = self.service.host.instant
        let entry = (length, lookedAt ?? now, now.advanced(by: Self.trustSpan))
        if let place = self.lengths.index(forKey: name) {
            self.lengths.values[place] = entry
        } else if self.lengths.count < Self.keysMax || length > 0 && self.waiting[name] != nil {
            self.lengths[name.copied] = entry
        }
    }

    /// Forgets that these keys are empty where only a look before `instant` has shown it; returns whether there was
    /// such a key.
    func forgetEmpty(_ names: [ObjectName], lookedAtBefore instant: Instant) -> Bool {
        let stale = names.filter { self.lengths[$0].map { $0.length == 0 && $0.lookedAt < instant } ?? false }
        for name in stale { self.lengths[name] = nil }
        return !stale.isEmpty
    }

    /// Finds the first of these keys that may have something; reads those before it of which nothing is known, all at once.
    func findFilled(_ names: ArraySlice<ObjectName>, then: @escaping (Result<Int?, Failure>) -> Void) {
        let now = self.service.host.instant
        var (unknown, first, failure) = ([Int](), Int?.none, Failure?.none)
        for place in names.indices where first == nil {
            guard let (length, _, until) = self.lengths[names[place]], now < until,
                length > 0 || self.hearsOfEveryFill(of: names[place], at: now)
            else {
                unknown.append(place)
                continue
            }
            if length > 0 { first = place }
        }
        Fanout.run(unknown.count) { part, fanout in
            self.read(names[unknown[part]]) { result in
                switch result {
                case .success(let isFilled): if isFilled { first = min(first ?? .max, unknown[part]) }
                case .failure(let error): failure = error
                }
                if result != .success(false) { fanout.stop() }
                fanout.end()
            }
        } finish: {
            then(failure.map { .failure($0) } ?? .success(first))
        }
    }

    private func read(_ name: ObjectName, then: @escaping (Result<Bool, Failure>) -> Void) {
        let lookedAt = self.service.host.instant
        self.reads[name, default: (lookedAt, [])].waiters.append(then)
        guard self.reads[name]?.waiters.count == 1 else { return }
        self.lengths[name] = nil
        self.service.executor.read(name, headOnly: true) { result in
            // What was reported meanwhile is newer.
            if self.lengths[name] == nil, case .success(let key) = result {
                self.note(name, length: key.exists ? 1 : 0, lookedAt: lookedAt)
            }
            let isFilled = result.map { $0.exists || self.lengths[name]?.length ?? 0 > 0 }
            for then in self.reads.removeValue(forKey: name)?.waiters ?? [] { then(isFilled) }
        }
    }

    /// A client of this node has filled these keys in one commit.
    func onFilled(_ names: [ObjectName]) {
        // Who is woken for one of them must not pass another that it has named first.
        for name in names where self.lengths[name]?.length == 0 { self.note(name, length: 1) }
        for name in names {
            if self.usesOwners, self.service.fillReports.report(name) {
                self.noteFilled(name)
            } else {
                self.broadcast(name, isFilled: true)
                self.wakeAfterFill(name)
            }
        }
    }

    private func noteFilled(_ name: ObjectName) {
        guard self.waiting[name] != nil || self.lengths[name] != nil || self.reads[name] != nil else { return }
        self.note(name, length: max(1, self.lengths[name]?.length ?? 0))
    }

    private func wakeAfterFill(_ name: ObjectName) {
        for client in self.readers[name] ?? [] { client.wake() }
        self.noteFilled(name)
        self.wake(name)
    }

    // MARK: - Other nodes

    private func announced(on name: ObjectName) -> BlockedClient? {
        self.waiting[name]?.first { $0.hasWaited && $0.sources.count <= Self.announcedKeysMax }
    }

    /// A client has found nothing.
    func announce(_ client: BlockedClient) {
        guard client.sources.count <= Self.announcedKeysMax else { return }
        for name in client.sources where self.announced(on: name) === client {
            // The client may have used the result of a read that began before its own.
            let lookedAt = min(client.lookedAt, self.lengths[name]?.lookedAt ?? client.lookedAt)
            self.report(name, isFilled: false, lookedAt: lookedAt)
        }
    }

    /// Reports who waits here for a key, and whether there may be something to take.
    private func report(_ name: ObjectName, isFilled: Bool, lookedAt: Instant? = nil) {
        if self.registers { self.register(name, watches: false, lookedAt: lookedAt ?? self.service.host.instant) }
        if self.usesOwners, !isFilled || self.service.fillReports.report(name) { return }
        self.broadcast(name, isFilled: isFilled)
    }

    private func broadcast(_ name: ObjectName, isFilled: Bool) {
        guard self.service.host.peerCount > 0 else { return }
        var writer = ByteWriter()
        name.encode(into: &writer)
        writer.writeInteger(self.service.host.nodeID.rawValue)
        writer.writeInteger(self.announced(on: name)?.since ?? 0)
        writer.writeInteger(isFilled ? 1 as UInt8 : 0)
        self.service.send(writer.finish(), on: .filled)
    }

    /// What another node has reported. Older programs say no more than the name of what was filled.
    func receive(_ message: ByteBuffer) {
        var reader = ByteReader(message)
        guard let name = try? ObjectName(decoding: &reader) else { return }
        var hasRivalGone = false
        if let node = try? reader.readFixed(as: UInt64.self), let since = try? reader.readFixed(as: UInt64.self) {
            var rivals = self.rivals.removeValue(forKey: name) ?? []
            hasRivalGone = rivals.contains { $0.node == node && $0.since != since }
            rivals.removeAll { $0.node == node }
            if since > 0, rivals.count <= self.service.host.peerCount {
                rivals.append(Rival(node: node, since: since, heardAt: self.service.host.instant))
            }
            if !rivals.isEmpty, self.rivals.count < Self.keysMax { self.rivals[name.copied] = rivals }
        }
        if (try? reader.readFixed(as: UInt8.self)) != 0 {
            self.wakeAfterFill(name)
        } else if hasRivalGone {
            self.wake(name)
        }
    }

    /// Their clients have not come for what was left to them.
    func forgetOtherNodes(on name: ObjectName) { self.rivals[name] = nil }

    // MARK: - Owners

    private func hearsOfEveryFill(of name: ObjectName, at now: Instant) -> Bool {
        !self.registers || self.registrations.watches(name, at: now)
    }

    private func register(_ name: ObjectName, watches: Bool, lookedAt: Instant) {
        let since = self.announced(on: name)?.since ?? 0
        self.registrations.send(.init(since: since, watches: watches, lookedAt: lookedAt), for: name)
    }

    /// A client that takes no place in the owners' waiting line watches its keys instead.
    private static func watchedKeys(of client: BlockedClient) -> [ObjectName] {
        client.sources.count > Self.announcedKeysMax ? client.sources : client.streams
    }

    /// A client is about to read its keys.
    func beginLook(of client: BlockedClient) {
        guard self.registers else { return }
        let now = self.service.host.instant
        for name in Self.watchedKeys(of: client) where self.registrations.needsRenewal(ofWatch: name, at: now) {
            if !self.registrations.watches(name, at: now), self.lengths[name]?.length == 0 { self.lengths[name] = nil }
            self.register(name, watches: true, lookedAt: self.reads[name]?.beganAt ?? now)
        }
    }

    /// An owner reports a fill. See `WaiterMessage.wake`.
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
        let now = self.service.host.instant
        let isLarge = self.service.isLargeCluster
        let usesOwners = isLarge && self.service.links.older.isEmpty
        if usesOwners, !self.usesOwners { self.rivals = [:] }
        self.usesOwners = usesOwners
        if isLarge { self.registersUntil = now.advanced(by: WaiterRegistry.lease) }
        let registers = now < self.registersUntil
        if registers != self.registers {
            self.registers = registers
            self.registrations.removeAll(except: [])
        } else if !registers || node == nil && self.routingStamp == self.service.host.routingStamp {
            return
        }
        guard registers else { return }
        self.routingStamp = self.service.host.routingStamp
        let names = Set(self.waiting.keys).union(self.readers.keys)
        self.registrations.removeAll(except: names)
        for name in names.sorted() { self.registerAgain(name, relinked: node) }
    }

    private func registerAgain(_ name: ObjectName, relinked node: NodeID?) {
        let clients = (self.waiting[name] ?? []) + (self.readers[name] ?? [])
        let since = self.announced(on: name)?.since ?? 0
        let watches = clients.contains { !Self.watchedKeys(of: $0).isEmpty }
        // A client that has not finished its first read registers by itself.
        guard since > 0 || watches, let lookedAt = clients.map(\.lookedAt).min() else { return }
        self.registrations.repeatAtNewOwners(
            .init(since: since, watches: watches, lookedAt: lookedAt), for: name, relinked: node)
    }

    /// Forgets what is out of date.
    func sweep(at now: Instant) {
        self.registrations.sweep(at: now)
        self.lengths = self.lengths.filter {
            now < $0.value.until || $0.value.length > 0 && self.waiting[$0.key] != nil
        }
        self.rivals = self.rivals.compactMapValues { all in
            let left = all.filter { now.since($0.heardAt) < BlockedClient.interval * 2 }
            return left.isEmpty ? nil : left
        }
    }
}
