import GyreBase
import GyreExecutor
import GyreMessages

/// The longest-waiting client that each other node has announced for a key, and how long this node leaves an element
/// to it.
///
/// The first of these clients has a *turn*, which begins when a local client finds an element and must leave it. A
/// remote client is passed over only if the key has not changed during its turn, because only then has a particular
/// element been available to it for that long.
struct RemoteWaiters {
    private struct Turn {
        /// The version of the key when the turn began.
        let version: KeyVersion
        let endsAt: Instant
        /// How often the turn has begun again because the key had changed.
        let renewals: Int
    }

    private struct Waiter {
        let node: UInt64
        /// When the client began to wait, in milliseconds of cluster time.
        let since: UInt64
        var heardAt: Instant
        var turn: Turn?
    }

    /// The length of a turn.
    static let turnSpan = TimeSpan.milliseconds(200)
    /// The limit on restarts of a turn. Without it, the client of a failed node would keep its turn on a busy key.
    private static let renewalsMax = 4
    /// The maximum number of keys whose waiters are remembered.
    private static let keysMax = 65_536

    /// For each key, the waiters in the order in which they began to wait.
    private var lines: [ObjectName: [Waiter]] = [:]

    /// Records the longest-waiting client of a node. Returns whether it replaces another client of that node.
    mutating func update(_ announced: WaiterAnnouncement.Waiter, on name: ObjectName, peerCount: Int, at now: Instant)
        -> Bool
    {
        var line = self.lines.removeValue(forKey: name) ?? []
        let previous = line.first { $0.node == announced.node }
        let isSameClient = previous?.since == announced.since
        line.removeAll { $0.node == announced.node }
        if announced.since > 0, line.count <= peerCount {
            let waiter = Waiter(
                node: announced.node, since: announced.since, heardAt: now, turn: isSameClient ? previous?.turn : nil)
            let place = line.count { $0.since < waiter.since || $0.since == waiter.since && $0.node < waiter.node }
            line.insert(waiter, at: place)
        }
        if !line.isEmpty, self.lines.count < Self.keysMax { self.lines[name.copied] = line }
        return previous != nil && !isSameClient
    }

    /// Returns the time until which a local client must leave a key's elements to remote clients, or nil if it may take
    /// one now.
    ///
    /// `available` is the number of elements that earlier local clients leave. The remote clients that began to wait
    /// before `since` get one each.
    mutating func reservedUntil(
        _ name: ObjectName, version: KeyVersion, available: Int, before since: UInt64, at now: Instant
    ) -> Instant? {
        precondition(available > 0, "the key has no element for the client")
        while let line = self.lines[name], line.count(where: { $0.since < since }) >= available {
            guard let turn = Self.turn(following: line[0].turn, version: version, at: now) else {
                self.lines[name] = line.count > 1 ? Array(line.dropFirst()) : nil
                continue
            }
            self.lines[name]?[0].turn = turn
            return turn.endsAt
        }
        return nil
    }

    /// Returns the first waiter's current turn, starting or renewing it if needed, or nil if it has missed its turn.
    private static func turn(following last: Turn?, version: KeyVersion, at now: Instant) -> Turn? {
        let endsAt = now.advanced(by: Self.turnSpan)
        guard let last else { return Turn(version: version, endsAt: endsAt, renewals: 0) }
        guard now >= last.endsAt else { return last }
        guard last.version != version, last.renewals < Self.renewalsMax else { return nil }
        return Turn(version: version, endsAt: endsAt, renewals: last.renewals + 1)
    }

    /// Ends the current turn, because the key is empty. The next element begins a new one.
    mutating func onEmpty(_ name: ObjectName) {
        guard let place = self.lines.index(forKey: name) else { return }
        for waiter in self.lines.values[place].indices { self.lines.values[place][waiter].turn = nil }
    }

    mutating func removeAll() { self.lines = [:] }

    /// Forgets the clients whose nodes have stopped repeating their announcements.
    mutating func sweep(at now: Instant) {
        self.lines = self.lines.compactMapValues { line in
            let kept = line.filter { now.since($0.heardAt) < BlockedClient.interval * 2 }
            return kept.isEmpty ? nil : kept
        }
    }
}
