import GyreBase
import GyreExecutor
import NIOCore

/// The nodes whose clients wait for keys that this node owns. Only large clusters use it.
///
/// Every owner of a key has the registrations, and one owner is told whenever the key is *filled*, that is, may have an
/// element. It wakes the node with the longest-waiting client, and all nodes that asked to hear of every fill.
final class WaiterRegistry {
    private struct Entry {
        let node: NodeID
        /// When the node's longest-waiting client began to wait, in milliseconds of cluster time.
        var since: UInt64 = 0
        var waitsUntil = Instant.start
        var watchesUntil = Instant.start
        /// Whether the node was woken and has not answered in time.
        var isUnresponsive = false

        func isExpired(at now: Instant) -> Bool { now >= self.waitsUntil && now >= self.watchesUntil }
    }

    /// A node that was woken for its longest-waiting client, and has not registered again since.
    private struct Turn {
        let name: ObjectName
        let node: NodeID
        var deadline: Instant
        var isAcknowledged = false
    }

    /// How long a registration lasts. Each read of a blocked client renews it.
    static let lease = BlockedClient.interval * 3
    /// How long a node keeps its turn once it has acknowledged the wake. If the turn passed on sooner on a busy key,
    /// each further node would wait for the key's lock too, and make all later reads slower.
    private static let turnSpan = TimeSpan.seconds(2)
    /// The maximum number of registrations. While it is exceeded, fills are reported to all nodes.
    private static let entriesMax = 131_072
    /// The maximum number of turns whose deadline is enforced.
    private static let turnsMax = 4_096
    private static let fillSlots: UInt64 = 4_096

    private unowned let service: RedisService
    /// The registrations, indexed by the key's token so that their memory does not depend on the length of keys.
    private var entries: [UInt64: [Entry]] = [:]
    private var entryCount = 0
    private var overflowsUntil = Instant.start
    private var turns: [UInt64: Turn] = [:]
    /// The time of the last fill, by token modulo `fillSlots`. A collision at worst causes a needless read.
    private var filledAt: [UInt64: Instant] = [:]

    init(_ service: RedisService) { self.service = service }

    func register(_ node: NodeID, for name: ObjectName, _ registration: WaiterMessage.Registration) {
        let token = name.token.rawValue
        let now = self.service.host.instant
        if self.turns[token]?.node == node { self.turns[token] = nil }
        var entry = self.remove(node, from: token) ?? Entry(node: node)
        let isNew =
            registration.since > 0 && now >= entry.waitsUntil || registration.watches && now >= entry.watchesUntil
        let end = now.advanced(by: Self.lease)
        entry.since = registration.since
        entry.waitsUntil = registration.since > 0 ? end : .start
        entry.isUnresponsive = false
        if registration.watches { entry.watchesUntil = end }
        guard !entry.isExpired(at: now) else { return }
        if self.entryCount < Self.entriesMax {
            self.entries[token, default: []].append(entry)
            self.entryCount += 1
        } else {
            self.overflowsUntil = end
        }
        // The key may have been filled after the node read it, and before this registration arrived.
        guard isNew || registration.followsGap, let filledAt = self.filledAt[token % Self.fillSlots],
            now.since(filledAt) < BlockedClient.interval
        else { return }
        self.service.send(.filledRecently(name, lookedAt: registration.lookedAt, age: now.since(filledAt)), to: node)
    }

    private func remove(_ node: NodeID, from token: UInt64) -> Entry? {
        guard let place = self.entries[token]?.firstIndex(where: { $0.node == node }) else { return nil }
        let entry = self.entries[token]?.remove(at: place)
        if self.entries[token]?.isEmpty == true { self.entries[token] = nil }
        self.entryCount -= 1
        return entry
    }

    func onFilled(_ name: ObjectName) {
        let token = name.token.rawValue
        let now = self.service.host.instant
        self.filledAt[token % Self.fillSlots] = now
        if now < self.overflowsUntil {
            for node in self.service.linkedPeers + [self.service.host.nodeID] {
                self.service.send(.wake(name, nextSince: nil), to: node)
            }
        }
        guard let entries = self.entries[token] else { return }
        let woken = self.wakeLongestWaiter(for: name)
        for entry in entries where now < entry.watchesUntil && !woken.contains(entry.node) {
            self.service.send(.wake(name, nextSince: nil), to: entry.node)
        }
    }

    /// Wakes nodes in the order in which their clients began to wait, up to the first node that is likely to respond
    /// promptly. Returns the woken nodes.
    @discardableResult
    private func wakeLongestWaiter(for name: ObjectName) -> [NodeID] {
        let token = name.token.rawValue
        let host = self.service.host
        let now = host.instant
        let waiting = (self.entries[token] ?? []).filter { now < $0.waitsUntil }
            .sorted { ($0.since, $0.node) < ($1.since, $1.node) }
        var woken: [NodeID] = []
        for (place, entry) in waiting.enumerated() {
            let nextSince = place + 1 < waiting.count ? waiting[place + 1].since : UInt64.max
            self.service.send(.wake(name, nextSince: nextSince), to: entry.node)
            woken.append(entry.node)
            guard !entry.isUnresponsive, host.isPrompt(entry.node) else { continue }
            guard self.turns[token]?.node != entry.node else { break }
            // If no deadline can be recorded, wake the next node too, because a failure of this one would go unnoticed.
            guard self.turns.count < Self.turnsMax else { continue }
            let deadline = now.advanced(by: RemoteWaiters.turnSpan)
            self.turns[token] = Turn(name: name.copied, node: entry.node, deadline: deadline)
            break
        }
        return woken
    }

    func onWoken(_ node: NodeID, for name: ObjectName) {
        let token = name.token.rawValue
        guard let turn = self.turns[token], turn.node == node, !turn.isAcknowledged else { return }
        self.turns[token]?.isAcknowledged = true
        self.turns[token]?.deadline = self.service.host.instant.advanced(by: Self.turnSpan)
    }

    /// Passes the turn to the next node for each key whose woken node has not responded in time.
    func onTick(at now: Instant) {
        guard !self.turns.isEmpty else { return }
        for (token, turn) in self.turns.filter({ now >= $0.value.deadline }).sorted(by: { $0.key < $1.key }) {
            self.turns[token] = nil
            if let place = self.entries[token]?.firstIndex(where: { $0.node == turn.node }) {
                self.entries[token]?[place].isUnresponsive = true
            }
            self.wakeLongestWaiter(for: turn.name)
        }
    }

    /// Drops the registrations that were not renewed.
    func sweep(at now: Instant) {
        for (token, entries) in self.entries.filter({ $0.value.contains { $0.isExpired(at: now) } }) {
            let kept = entries.filter { !$0.isExpired(at: now) }
            self.entries[token] = kept.isEmpty ? nil : kept
            self.entryCount -= entries.count - kept.count
        }
    }
}
