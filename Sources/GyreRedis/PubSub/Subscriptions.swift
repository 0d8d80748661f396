import GyreBase
import GyreCausality
import GyreData
import NIOCore

/// A channel or a pattern that a client has subscribed to.
struct Subscription: Hashable {
    let name: ByteBuffer
    let isPattern: Bool

    /// By which commands it begins and ends.
    enum Kind { case channel, pattern, shard }

    var kind: Kind { self.isPattern ? .pattern : Channel.isShard(self.name) ? .shard : .channel }

    /// About what it takes to keep it.
    var bytes: Int {
        self.name.readableBytes + 4 * Reservation.itemBytes
            + (self.isPattern ? GlobPattern.keptBytes(of: self.name) : 0)
    }

    /// The share of so many subscribers in the digest of a node.
    func digest(count: Int) -> UInt64 {
        count == 0 ? 0 : StableHash.xxh3(self.name, seed: UInt64(count) << 1 | (self.isPattern ? 1 : 0))
    }
}

extension Sequence<Subscription> {
    /// In an order that is the same in every run.
    var ordered: [Subscription] { self.map { ($0.digest(count: 1), $0) }.sorted { $0.0 < $1.0 }.map(\.1) }
}

/// Who has subscribed to what: the clients of this node, and how many there are on others. A message is kept for nobody.
///
/// Nodes send each other every change of a count, and each second a digest of all. One that comes to another digest asks for all counts, and one that
/// hears nothing forgets them (docs/internals/wire.md). So `PUBLISH` counts the cluster's subscribers without a round trip.
final class Subscriptions {
    private final class Entry {
        var clients: [UInt64: Client] = [:]
        /// Subscribers of other nodes.
        var elsewhere = 0
        let pattern: GlobPattern?

        init(_ pattern: GlobPattern?) { self.pattern = pattern }
        var count: Int { self.clients.count + self.elsewhere }
    }

    /// What another node has told.
    private final class Peer {
        var counts: [Subscription: Int] = [:]
        var digest: UInt64 = 0
        var heardAt = Instant.start
        var askAt = Instant.start
        var reservation: Reservation

        init(_ memory: any Memory) { self.reservation = Reservation(in: memory) }
    }

    // The first byte of a message; never renumber.
    private enum Message: UInt8 {
        /// Some counts.
        case counts = 0
        /// The same, in place of all that is known of the sender.
        case allCounts = 1
        case digest = 2
        /// Asks for all counts.
        case request = 3
    }

    /// The counts of a node that has said nothing for so long are forgotten; as often a node is asked for its counts at most.
    private static let silenceMost = TimeSpan.seconds(3)
    private static let messageBytesMax = 32 << 10
    /// What it takes to look at a pattern and to hand a client a message, in steps of matching.
    private static let (lookSteps, pushSteps) = (16, 128)

    private unowned let service: RedisService
    private var channels: [ByteBuffer: Entry] = [:]
    private var patterns: [ByteBuffer: Entry] = [:]
    private var peers: [NodeID: Peer] = [:]
    /// Of this node's counts.
    private var digest: UInt64 = 0
    /// Those of this node that others do not know yet.
    private var unsent: [Subscription] = []
    /// The steps that deliveries have taken in one event.
    private var spent = (at: Instant.start, steps: 0)
    /// Messages for which that event had no steps left, and those behind them.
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

    /// Adds a subscriber or takes one away; `sendChanges` follows.
    func set(_ client: Client, _ subscription: Subscription, isSubscribed: Bool) {
        self.change(subscription) { entry in
            self.digest &-= subscription.digest(count: entry.clients.count)
            entry.clients[client.state.number] = isSubscribed ? client : nil
            self.digest &+= subscription.digest(count: entry.clients.count)
        }
        self.unsent.append(subscription)
        self.service.notifications.note(subscription, isSubscribed: isSubscribed)
    }

    /// Hands a message to the subscribers of this node: at once, unless many messages meet many patterns or subscribers.
    func deliver(_ message: ByteBuffer, on channel: ByteBuffer) {
        guard !self.isEmpty else { return }
        guard !self.backlog.isEmpty || !self.hasStepsLeft else { return self.push(message, on: channel) }
        // Without memory the oldest go out now.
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
        let (found, now) = (self.patterns(matching: channel), self.service.host.instant)
        self.spent = (now, (self.spent.at == now ? self.spent.steps : 0) + found.steps)
        let shown = Channel.shown(channel)
        func push(_ head: [Reply], to entry: Entry?) {
            for client in (entry?.clients ?? [:]).values {
                self.spent.steps += Self.pushSteps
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
        // A subscriber must not miss a message and go on.
        for entry in found.untold {
            for (_, client) in entry.clients.sorted(by: { $0.key < $1.key }) {
                self.service.host.warn(
                    "closed a subscriber's connection", reason: "its patterns take too long to match")
                client.unsubscribeFromAll()
                client.connection?.endAfterReplies()
            }
        }
    }

    /// Hands each subscriber of this node the messages that are meant for it.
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

    /// Each pattern has an equal share of the steps. Those that need more share as many again, the shortest first; `untold` are those for which
    /// none were left.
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

    // MARK: - The cluster's

    /// How many get a message on a channel, by its name or by a pattern.
    func receivers(of channel: ByteBuffer) -> Int {
        self.patterns(matching: channel).matching.reduce(self.count(of: channel)) { $0 + $1.1.count }
    }

    func count(of channel: ByteBuffer) -> Int { self.channels[channel]?.count ?? 0 }
    var patternCount: Int { self.patterns.count }
    /// Channels with subscribers, in the order of their bytes.
    var channelNames: [ByteBuffer] {
        self.channels.keys.sorted { Collection.order($0, $1) < 0 }
    }

    // MARK: - Between nodes

    private func writer(_ kind: Message) -> ByteWriter {
        var writer = ByteWriter()
        writer.writeInteger(kind.rawValue)
        writer.writeInteger(self.service.host.nodeID.rawValue)
        return writer
    }

    /// Tells the other nodes the counts that have changed.
    func sendChanges() {
        let changed = self.unsent.takeAll()
        if !changed.isEmpty, self.service.host.peerCount > 0 { self.send(changed, as: .counts, to: nil) }
    }

    private func send(_ subscriptions: [Subscription], as kind: Message, to node: NodeID?) {
        var (rest, kind) = (subscriptions[...], kind)
        repeat {
            var writer = self.writer(kind)
            while writer.writerIndex < Self.messageBytesMax, let subscription = rest.popFirst() {
                writer.writeVarint(
                    UInt64(self.entry(subscription)?.clients.count ?? 0) << 1 | (subscription.isPattern ? 1 : 0))
                writer.writeCounted(subscription.name)
            }
            self.service.send(writer.finish(), on: .subscribers, to: node)
            kind = .counts
        } while !rest.isEmpty
    }

    /// The setting of keyspace notifications goes along, so that a node that starts learns it.
    func sendDigest(to node: NodeID? = nil) {
        guard self.digest != 0 || self.service.notifications.setting.setAt > 0 else { return }
        var writer = self.writer(.digest)
        writer.writeInteger(self.digest)
        self.service.notifications.setting.encode(into: &writer)
        self.service.send(writer.finish(), on: .subscribers, to: node)
    }

    func onSecond(at now: Instant) {
        for (node, peer) in self.peers where now.since(peer.heardAt) > Self.silenceMost {
            self.forget(peer)
            self.peers[node] = nil
        }
        self.sendDigest()
    }

    func receive(_ message: ByteBuffer) {
        var reader = ByteReader(message)
        guard let kind = (try? reader.readFixed(as: UInt8.self)).flatMap(Message.init),
            let node = (try? reader.readFixed(as: UInt64.self)).map(NodeID.init(rawValue:))
        else { return }
        let (peer, now) = (self.peers[node] ?? Peer(self.service.memory), self.service.host.instant)
        (self.peers[node], peer.heardAt) = (peer, kind == .request ? peer.heardAt : now)
        switch kind {
        case .counts, .allCounts:
            if kind == .allCounts { self.forget(peer) }
            while let field = try? reader.readVarint(), field < 1 << 32,
                let name = try? reader.readCounted(bytesMax: message.readableBytes)
            {
                self.set(
                    Subscription(name: ByteBuffer(bytes: name.readableBytesView), isPattern: field & 1 == 1),
                    Int(field >> 1), of: peer)
            }
        case .digest:
            guard let digest = try? reader.readFixed(as: UInt64.self),
                let setting = NotificationSetting(decoding: &reader)
            else { return }
            self.service.notifications.setting = max(self.service.notifications.setting, setting)
            guard digest != peer.digest, now >= peer.askAt else { return }
            peer.askAt = now.advanced(by: Self.silenceMost)
            self.service.send(self.writer(.request).finish(), on: .subscribers, to: node)
        case .request:
            let all =
                self.channels.filter { !$0.value.clients.isEmpty }.keys.map { Subscription(name: $0, isPattern: false) }
                + self.patterns.filter { !$0.value.clients.isEmpty }.keys.map {
                    Subscription(name: $0, isPattern: true)
                }
            self.send(all.ordered, as: .allCounts, to: node)
        }
    }

    /// A count for which there is no memory is left out, and asked for again.
    private func set(_ subscription: Subscription, _ count: Int, of peer: Peer) {
        let old = peer.counts[subscription] ?? 0
        guard count != old, old > 0 || peer.reservation.grow(by: subscription.bytes) else { return }
        if count == 0 { peer.reservation.bytes -= subscription.bytes }
        peer.counts[subscription] = count > 0 ? count : nil
        peer.digest &+= subscription.digest(count: count) &- subscription.digest(count: old)
        self.change(subscription) { $0.elsewhere += count - old }
    }

    private func forget(_ peer: Peer) {
        for subscription in Array(peer.counts.keys) { self.set(subscription, 0, of: peer) }
    }
}
