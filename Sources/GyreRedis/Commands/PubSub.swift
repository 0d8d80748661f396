import GyreCausality
import GyreExecutor
import NIOCore

/// The publish/subscribe commands.
enum PubSub {
    private static let flags: Command.Flags = [.pubSub, .noScript, .anytime, .noMulti, .whileSubscribed]

    static let commands: [Command] = [
        Command("publish", arity: 3, [.pubSub, .anytime, .fast], handler: .publish),
        Command("spublish", arity: 3, [.pubSub, .anytime, .fast], handler: .publish),
        .client("subscribe", arity: -2, Self.flags) { try $1.subscribe($0, .channel) },
        .client("psubscribe", arity: -2, Self.flags) { try $1.subscribe($0, .pattern) },
        .client("ssubscribe", arity: -2, Self.flags) { try $1.subscribe($0, .shard) },
        Self.unsubscribe("unsubscribe", .channel), Self.unsubscribe("punsubscribe", .pattern),
        Self.unsubscribe("sunsubscribe", .shard),
        .client("pubsub", arity: -2, .container) { arguments, client in
            let (all, rights) = (client.service.subscriptions, client.user.rights())
            func hears(_ channel: ByteBuffer) -> Bool { rights?.hears(ByteBuffer(), on: channel) ?? true }
            // In cluster mode, count only local subscribers, because clients add up the replies of all nodes.
            let isLocal = client.state.cluster.isOn
            func subscribers(of channel: ByteBuffer) -> Int {
                isLocal ? all.localCount(of: Subscription(name: channel, isPattern: false)) : all.count(of: channel)
            }
            switch (arguments.keyword(1), arguments.count) {
            case ("CHANNELS", 2...3), ("SHARDCHANNELS", 2...3):
                let isShard = arguments.keyword(1) != "CHANNELS"
                let names = all.channelNames.filter { Channel.isShard($0) == isShard && subscribers(of: $0) > 0 }.map(
                    Channel.shown
                ).filter(hears)
                guard let found = arguments.count == 2 ? names : try GlobPattern(arguments[2]).filter(names) else {
                    throw GlobPattern.tooCostly
                }
                return .bulks(found)
            case ("NUMSUB", _), ("SHARDNUMSUB", _):
                let isShard = arguments.keyword(1) != "NUMSUB"
                func count(_ name: ByteBuffer) -> Int {
                    hears(name) && !Channel.isShard(name) ? subscribers(of: isShard ? Channel.shard(name) : name) : 0
                }
                return .array(arguments.from(2).flatMap { [.bulk($0), .count(count($0))] })
            case ("NUMPAT", 2): return .count(isLocal ? all.local.count(where: \.isPattern) : all.patternCount)
            default: throw ReplyError.subcommand(arguments)
            }
        },
    ]

    /// Builds an unsubscribe command. It is allowed in `MULTI` only with exactly one name, because it then has one
    /// reply.
    private static func unsubscribe(_ name: String, _ kind: Subscription.Kind) -> Command {
        Command(
            name, arity: -1, Self.flags, refine: { if $0.count == 2 { $1.remove(.noMulti) } },
            handler: .client { $1.unsubscribe($0, kind) })
    }
}

extension Subscription {
    fileprivate init(_ name: ByteBuffer, _ kind: Kind) {
        self.init(name: kind == .shard ? Channel.shard(name) : name, isPattern: kind == .pattern)
    }
}

/// The subscriptions of one client, and the messages that wait to be sent to it.
final class Subscriber {
    /// The maximum number of subscriptions of one connection.
    fileprivate static let countMax = 65_536

    fileprivate var subscriptions: Set<Subscription> = []
    /// The number of subscriptions to shard channels, which replies count separately.
    fileprivate var shards = 0
    fileprivate var isMonitor = false
    /// The number of `Tracker`s that may send invalidations to this client.
    fileprivate var invalidationSources = 0
    fileprivate var reservation: Reservation
    /// Pub/sub messages are held back while certain replies are pending, so that they cannot precede or interrupt them.
    /// These count how many such delays have begun and ended.
    fileprivate var delaysBegun = 0
    fileprivate var delaysEnded = 0
    /// The messages that are held back. Each is sent once `delaysEnded` has reached its `delay`.
    fileprivate var delayed: [(message: Reply, delay: Int)] = []
    fileprivate var delayedBytes: Reservation

    fileprivate init(_ memory: any Memory) {
        self.reservation = Reservation(in: memory)
        self.delayedBytes = Reservation(in: memory)
    }
}

extension Client {
    /// Whether the client has a subscription of any kind.
    public var isSubscribed: Bool { self.subscriber?.subscriptions.isEmpty == false }
    /// Whether the client has sent `MONITOR`.
    public var isMonitor: Bool { self.subscriber?.isMonitor ?? false }

    /// The numbers of subscriptions to channels, patterns and shard channels.
    public var subscriptionCounts: (channels: Int, patterns: Int, shards: Int) {
        let all = self.subscriber?.subscriptions ?? []
        return (all.count { $0.kind == .channel }, all.count { $0.isPattern }, self.subscriber?.shards ?? 0)
    }

    /// Replies to `MONITOR`. The monitor's lines are sent between replies, like messages.
    func beginMonitoring() {
        let subscriber = self.subscriber ?? Subscriber(self.service.memory)
        (self.subscriber, subscriber.isMonitor) = (subscriber, true)
        subscriber.delaysBegun += 1
        self.reply(.ok)
        self.releaseMessagesBehindReplies()
    }

    /// Records that a tracker starts or stops sending invalidations to this client. They are sent between replies, like
    /// messages.
    func countInvalidationSources(_ change: Int) {
        let subscriber = self.subscriber ?? Subscriber(self.service.memory)
        self.subscriber = subscriber
        subscriber.invalidationSources += change
    }

    fileprivate func subscribe(_ arguments: Arguments, _ kind: Subscription.Kind) throws -> Reply? {
        let names = arguments.from(1)
        for name in names { if kind == .pattern { try GlobPattern.check(name) } else { try Channel.check(name) } }
        let subscriber = self.subscriber ?? Subscriber(self.service.memory)
        self.subscriber = subscriber
        let new = Set(
            names.lazy.map { Subscription($0, kind) }.filter {
                !subscriber.subscriptions.contains($0)
            })
        guard subscriber.subscriptions.count + new.count <= Subscriber.countMax else {
            return .error("ERR a connection can subscribe to at most \(Subscriber.countMax) channels and patterns")
        }
        guard subscriber.reservation.grow(by: new.reduce(0) { $0 + $1.bytes }) else { return .overloaded }
        subscriber.delaysBegun += 1
        var serial: UInt64 = 0
        var confirmations: [Reply] = []
        for name in arguments.copied.from(1) {
            let subscription = Subscription(name, kind)
            if subscriber.subscriptions.insert(subscription).inserted {
                if kind == .shard { subscriber.shards += 1 }
                self.service.subscriptions.set(self, subscription, isSubscribed: true)
            }
            // Only this node publishes Sentinel messages to its clients, so peers need not acknowledge these channels.
            if !SentinelChannels.contains(name) {
                serial = max(serial, self.service.subscriptions.serial(of: subscription))
            }
            confirmations.append(self.confirmation(arguments, name, kind))
        }
        self.service.subscriptionExchange.sendChanges()
        self.awaitAcknowledgements(of: serial)
        for confirmation in confirmations { self.confirm(confirmation) }
        self.releaseMessagesBehindReplies()
        return nil
    }

    /// Delays the following replies and commands until the other nodes know of a subscription. Otherwise a later
    /// command could make a client of another node publish a message that this subscriber would miss.
    private func awaitAcknowledgements(of serial: UInt64) {
        guard self.service.subscriptionExchange.isAwaited(serial: serial) else { return }
        let barrier = PendingCommand(KeyAccess(.update, []), .other, bytes: 0, of: self)
        barrier.isSilent = true
        self.pipeline.append(barrier)
        self.service.subscriptionExchange.whenAcknowledged(serial: serial) { [weak self] in
            self?.complete(barrier, .ok)
        }
    }

    /// Unsubscribes from the given names, or from all subscriptions of `kind` if there are none.
    fileprivate func unsubscribe(_ arguments: Arguments, _ kind: Subscription.Kind) -> Reply? {
        let subscribed = (self.subscriber?.subscriptions ?? []).lazy.filter { $0.kind == kind }
            .map { kind == .shard ? Channel.shown($0.name) : $0.name }
        let names =
            arguments.count > 1
            ? arguments.from(1) : subscribed.sorted { Collection.order($0, $1) < 0 }
        for name in names {
            self.end(Subscription(name, kind))
            self.confirm(self.confirmation(arguments, name, kind))
        }
        if names.isEmpty { self.confirm(self.confirmation(arguments, nil, kind)) }
        self.service.subscriptionExchange.sendChanges()
        return nil
    }

    /// Ends all subscriptions when the connection is closed or reset.
    func unsubscribeFromAll() {
        guard let subscriber = self.subscriber else { return }
        for subscription in subscriber.subscriptions.ordered {
            self.end(subscription)
        }
        self.service.monitors.remove(self)
        (subscriber.delayed, subscriber.delayedBytes.bytes, subscriber.isMonitor) = ([], 0, false)
        self.service.subscriptionExchange.sendChanges()
    }

    private func end(_ subscription: Subscription) {
        guard let subscriber = self.subscriber, subscriber.subscriptions.remove(subscription) != nil else { return }
        subscriber.reservation.bytes -= subscription.bytes
        if subscription.kind == .shard { subscriber.shards -= 1 }
        self.service.subscriptions.set(self, subscription, isSubscribed: false)
    }

    private func confirmation(_ arguments: Arguments, _ name: ByteBuffer?, _ kind: Subscription.Kind) -> Reply {
        let all = self.subscriber?.subscriptions.count ?? 0
        let shards = self.subscriber?.shards ?? 0
        return .push([.text(arguments.name), .value(name), .count(kind == .shard ? shards : all - shards)])
    }

    /// Sends a push message after the replies that are pending.
    func confirm(_ confirmation: Reply) {
        // `CLIENT REPLY` does not suppress push messages.
        let wasSilent = self.state.isSilent
        self.state.isSilent = false
        defer { self.state.isSilent = wasSilent }
        // The subscription has taken effect, so the reply must not be replaced for lack of memory.
        if self.pipeline.isEmpty { self.reply(confirmation) } else { self.append(confirmation, charged: true) }
    }

    /// Returns the special reply for a subscribed RESP2 client, which cannot tell ordinary replies from messages.
    /// Returns nil if the command runs normally.
    func replyAsSubscriber(_ command: Command?, _ arguments: Arguments) -> Reply? {
        guard self.isSubscribed, self.state.version == .two else { return nil }
        guard command?.flags.contains(.whileSubscribed) ?? false else {
            return .error(
                "ERR Can't execute '\(arguments.name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
            )
        }
        guard command?.name == "ping", arguments.count <= 2 else { return nil }
        return .array([.text("pong"), arguments.count == 2 ? .bulk(arguments[1]) : .text("")])
    }

    // MARK: - Messages among replies

    /// Sends a message to the client, or queues it while messages are delayed.
    func push(_ message: Reply) {
        guard let subscriber = self.subscriber,
            self.connection?.admits(message, behind: subscriber.delayedBytes.bytes) ?? false
        else { return }
        guard subscriber.delaysEnded < subscriber.delaysBegun else {
            return self.connection?.write(message, self.state.version) ?? ()
        }
        subscriber.delayed.append((message, subscriber.delaysBegun))
        subscriber.delayedBytes.bytes += message.bytesExpected
    }

    /// Delays messages until a reply has been sent, if the client can receive any. If this returns true, the caller
    /// must call `releaseMessages`.
    func delayMessages() -> Bool {
        guard self.isSubscribed || self.isMonitor || self.subscriber?.invalidationSources ?? 0 > 0 else { return false }
        self.subscriber?.delaysBegun += 1
        return true
    }

    /// Releases the delayed messages after all currently pending replies have been sent.
    func releaseMessagesBehindReplies() {
        guard !self.pipeline.isEmpty else { return self.releaseMessages() }
        let marker = self.append(.null)
        (marker.isSilent, marker.releasesMessages) = (true, true)
    }

    /// Ends one delay and sends the messages that waited for it. Call this only between two replies.
    func releaseMessages() {
        guard let subscriber = self.subscriber else { return }
        subscriber.delaysEnded += 1
        let released = subscriber.delayed.prefix { $0.delay <= subscriber.delaysEnded }.map(\.message)
        subscriber.delayed.removeFirst(released.count)
        subscriber.delayedBytes.bytes -= released.reduce(0) { $0 + $1.bytesExpected }
        for message in released { self.connection?.write(message, self.state.version) }
    }
}
