import GyreBase
import GyreCausality
import GyreExecutor
import NIOCore

/// A channel or a pattern that a client has subscribed to.
struct Subscription: Hashable {
    let name: ByteBuffer
    let isPattern: Bool

    /// The kind of a subscription. Each kind has its own commands.
    enum Kind { case channel, pattern, shard }

    var kind: Kind { self.isPattern ? .pattern : Channel.isShard(self.name) ? .shard : .channel }

    /// The approximate memory used by the subscription.
    var bytes: Int {
        self.name.readableBytes + 4 * Reservation.itemBytes
            + (self.isPattern ? GlobPattern.keptBytes(of: self.name) : 0)
    }

    /// Returns what this subscription contributes to a node's digest if it has `count` subscribers.
    func digest(count: Int) -> UInt64 {
        count == 0 ? 0 : StableHash.xxh3(self.name, seed: UInt64(count) << 1 | (self.isPattern ? 1 : 0))
    }
}

extension Sequence<Subscription> {
    /// The subscriptions in a deterministic order.
    var ordered: [Subscription] { self.map { ($0.digest(count: 1), $0) }.sorted { $0.0 < $1.0 }.map(\.1) }
}

/// The subscribers of this node, and the numbers of subscribers on other nodes. Messages are not stored for later
/// delivery.
///
/// `SubscriptionExchange` keeps the counts of other nodes up to date, so `PUBLISH` counts the cluster's subscribers
/// without a round trip.
final class Subscriptions {
    private final class Entry {
        var clients: [UInt64: Client] = [:]
        /// The number of subscribers on other nodes.
        var elsewhere = 0
        /// The other nodes that have subscribers.
        var nodes: [NodeID] = []
        /// The serial number of the `SubscriptionExchange` update that announces the first subscriber of this node.
        var serial: UInt64 = 0
        let pattern: GlobPattern?

        init(_ pattern: GlobPattern?) { self.pattern = pattern }
        var count: Int { self.clients.count + self.elsewhere }
    }

    /// The costs of examining a pattern and of delivering a message to a client, in matching steps.
    private static let (lookSteps, pushSteps) = (16, 128)

    private unowned let service: RedisService
    private var channels: [ByteBuffer: Entry] = [:]
    private var patterns: [ByteBuffer: Entry] = [:]
    /// How many different patterns each peer has. Peers without patterns are absent.
    private var patternCounts: [NodeID: Int] = [:]
    /// The digest of this node's subscriber counts.
    private(set) var digest: UInt64 = 0
    /// The matching steps that deliveries have used during the current event of the event loop.
    private var spent = (at: Instant.start, steps: 0)
    /// The messages that wait for delivery because the step budget was used up. Later messages queue behind them.
    private var backlog = CircularBuffer<(message: ByteBuffer, channel: ByteBuffer)>()
    private var backlogBytes: Reservation
    private var isBacklogDue = false

    init(_ service: RedisService) {
        self.service = service
        self.backlogBytes = Reservation(in: service.memory)
    }

    var isEmpty: Bool { self.channels.isEmpty && self.patterns.isEmpty }

    private func entry(_ subscription: Subscription) -> Entry? {
        subscription.isPattern ? self.patterns[subscription.name] : self.channels[subscription.name]
    }

    private func change(_ subscription: Subscription, _ body: (Entry) -> Void) {
        let entry =
            self.entry(subscription) ?? Entry(subscription.isPattern ? try? GlobPattern(subscription.name) : nil)
        body(entry)
        let kept = entry.count > 0 ? entry : nil
        if subscription.isPattern {
            self.patterns[subscription.name] = kept
        } else {
            self.channels[subscription.name] = kept
        }
    }

    // MARK: - Clients of this node

    /// Adds or removes a subscriber. The caller must then call `SubscriptionExchange.sendChanges`.
    func set(_ client: Client, _ subscription: Subscription, isSubscribed: Bool) {
        self.change(subscription) { entry in
            let isFirst = isSubscribed && entry.clients.isEmpty
            let serial = self.service.subscriptionExchange.noteChange(of: subscription, isFirst: isFirst)
            if isFirst { entry.serial = serial }
            self.digest &-= subscription.digest(count: entry.clients.count)
            entry.clients[client.state.number] = isSubscribed ? client : nil
            self.digest &+= subscription.digest(count: entry.clients.count)
        }
        self.service.notifications.note(subscription, isSubscribed: isSubscribed)
    }

    /// How many clients of this node have the subscription.
    func localCount(of subscription: Subscription) -> Int { self.entry(subscription)?.clients.count ?? 0 }

    /// The serial number of the first update that tells the peers about this subscription.
    func serial(of subscription: Subscription) -> UInt64 { self.entry(subscription)?.serial ?? 0 }

    /// The subscriptions of this node's clients.
    var local: [Subscription] {
        let channels = self.channels.filter { !$0.value.clients.isEmpty }.keys
        let patterns = self.patterns.filter { !$0.value.clients.isEmpty }.keys
        let all =
            channels.map { Subscription(name: $0, isPattern: false) }
            + patterns.map { Subscription(name: $0, isPattern: true) }
        return all.ordered
    }

    /// Delivers a message to the subscribers of this node. If the step budget of the current event is used up, the
    /// message is queued.
    func deliver(_ message: ByteBuffer, on channel: ByteBuffer) {
        guard !self.isEmpty else { return }
        guard !self.backlog.isEmpty || !self.hasStepsLeft else { return self.push(message, on: channel) }
        // If there is no memory for the backlog, deliver its oldest messages now.
        while !self.backlogBytes.grow(by: Self.bytes(message, channel)) {
            guard !self.backlog.isEmpty else { return self.push(message, on: channel) }
            self.pushOldest()
        }
        self.backlog.append((message, channel))
        self.deliverLater()
    }

    private var hasStepsLeft: Bool {
        self.spent.at != self.service.host.instant || self.spent.steps < GlobPattern.stepsMax
    }

    private func spend(steps: Int) {
        let now = self.service.host.instant
        self.spent = (now, (self.spent.at == now ? self.spent.steps : 0) + steps)
    }

    private static func bytes(_ message: ByteBuffer, _ channel: ByteBuffer) -> Int {
        message.readableBytes + channel.readableBytes + Reservation.itemBytes
    }

    private func deliverLater() {
        guard !self.backlog.isEmpty, !self.isBacklogDue else { return }
        self.isBacklogDue = true
        self.service.host.goOnLater {
            while !self.backlog.isEmpty, self.hasStepsLeft { self.pushOldest() }
            self.isBacklogDue = false
            self.deliverLater()
        }
    }

    private func pushOldest() {
        let (message, channel) = self.backlog.removeFirst()
        self.backlogBytes.bytes -= Self.bytes(message, channel)
        self.push(message, on: channel)
    }

    private func push(_ message: ByteBuffer, on channel: ByteBuffer) {
        let found = self.patterns(matching: channel)
        self.spend(steps: found.steps)
        let shown = Channel.shown(channel)
        let isForeign = self.service.notifications.concernsOtherNode(message, on: channel)
        func push(_ head: [Reply], to entry: Entry?) {
            for client in (entry?.clients ?? [:]).values {
                self.spent.steps += Self.pushSteps
                if isForeign, client.state.cluster.isOn { continue }
                guard client.user.rights()?.hears(message, on: shown) ?? true else { continue }
                client.push(.push(head + [.bulk(shown), .bulk(message)]))
            }
        }
        if let entry = self.channels[channel] {
            push([.text(Channel.isShard(channel) ? "smessage" : "message")], to: entry)
        }
        for (name, entry) in found.matching where self.service.notifications.reaches(name, message, on: channel) {
            push([.text("pmessage"), .bulk(name)], to: entry)
        }
        // Disconnect the subscribers whose patterns could not be matched, so that they do not silently miss a message.
        for entry in found.untold {
            for (_, client) in entry.clients.sorted(by: { $0.key < $1.key }) {
                self.service.host.warn(
                    "closed a subscriber's connection", reason: "its patterns take too long to match")
                client.unsubscribeFromAll()
                client.connection?.endAfterReplies()
            }
        }
    }

    /// Sends each local subscriber of `channel` the messages that `messages` returns for that client.
    func tell(on channel: ByteBuffer, byPatterns: Bool, messages: (Client) -> [ByteBuffer]) {
        func tell(_ head: [Reply], to entry: Entry?) {
            for client in (entry?.clients ?? [:]).values {
                for message in messages(client) where client.user.rights()?.hears(message, on: channel) ?? true {
                    client.push(.push(head + [.bulk(channel), .bulk(message)]))
                }
            }
        }
        tell([.text("message")], to: self.channels[channel])
        guard byPatterns else { return }
        for (name, entry) in self.patterns(matching: channel).matching {
            tell([.text("pmessage"), .bulk(name)], to: entry)
        }
    }

    /// Finds the patterns that match a channel. Each pattern first gets an equal share of the step limit. Those that
    /// need more then share a second budget of the same size, shortest pattern first. `untold` has the patterns for
    /// which no steps were left.
    private func patterns(matching channel: ByteBuffer) -> (
        matching: [(ByteBuffer, Entry)], untold: [Entry], steps: Int
    ) {
        guard !self.patterns.isEmpty, !Channel.isShard(channel) else { return ([], [], 0) }
        var (matching, costly, untold) = ([(ByteBuffer, Entry)](), [(ByteBuffer, Entry)](), [Entry]())
        var taken = 0
        let share = GlobPattern.stepsMax / self.patterns.count
        for (name, entry) in self.patterns {
            guard let pattern = entry.pattern else { continue }
            var steps = share
            let isMatch = pattern.matches(channel, within: &steps)
            if isMatch == nil {
                costly.append((name, entry))
            } else if isMatch == true {
                matching.append((name, entry))
            }
            taken += Self.lookSteps + share - steps
        }
        var steps = GlobPattern.stepsMax
        let order = costly.map { (($0.0.readableBytes, StableHash.xxh3($0.0)), $0) }.sorted { $0.0 < $1.0 }
        for (_, (name, entry)) in order {
            let isMatch = entry.pattern?.matches(channel, within: &steps)
            if isMatch == nil { untold.append(entry) } else if isMatch == true { matching.append((name, entry)) }
        }
        return (matching, untold, taken + GlobPattern.stepsMax - steps)
    }

    // MARK: - Cluster-wide counts

    /// Returns how many subscribers receive a message on a channel, by its name or by a pattern.
    ///
    /// Redis Cluster counts only the subscribers of the publisher's node. It keeps all subscribers of a shard channel on
    /// that node, so those are counted everywhere.
    func receivers(of channel: ByteBuffer, forClusterClient: Bool) -> Int {
        let isLocal = forClusterClient && !Channel.isShard(channel)
        func count(_ entry: Entry) -> Int { isLocal ? entry.clients.count : entry.count }
        let byName = self.channels[channel].map(count) ?? 0
        return self.patterns(matching: channel).matching.reduce(byName) { $0 + count($1.1) }
    }

    func count(of channel: ByteBuffer) -> Int { self.channels[channel]?.count ?? 0 }
    var patternCount: Int { self.patterns.count }
    /// Channels with subscribers, in the order of their bytes.
    var channelNames: [ByteBuffer] {
        self.channels.keys.sorted { Collection.order($0, $1) < 0 }
    }

    // MARK: - Clients of other nodes

    /// Updates the number of a peer's clients that have a subscription.
    func setCount(of subscription: Subscription, at node: NodeID, from old: Int, to new: Int) {
        precondition(old != new)
        self.change(subscription) { entry in
            entry.elsewhere += new - old
            if old == 0 { entry.nodes.append(node) }
            if new == 0 { entry.nodes.removeAll { $0 == node } }
        }
        guard subscription.isPattern, old == 0 || new == 0 else { return }
        let count = self.patternCounts[node, default: 0] + (old == 0 ? 1 : -1)
        self.patternCounts[node] = count > 0 ? count : nil
    }

    /// The peers that are known to have a subscriber for a channel, in any order and possibly repeated. If matching
    /// takes too long, a peer with patterns is included, and matches them itself.
    func nodes(subscribedTo channel: ByteBuffer) -> [NodeID] {
        let byName = self.channels[channel]?.nodes ?? []
        guard !self.patternCounts.isEmpty else { return byName }
        guard self.hasStepsLeft else { return byName + self.patternCounts.keys }
        let found = self.patterns(matching: channel)
        self.spend(steps: found.steps)
        return byName + found.matching.flatMap(\.1.nodes) + found.untold.flatMap(\.nodes)
    }
}
