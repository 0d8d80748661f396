import GyreCausality
import GyreData
import NIOCore

/// Messages between clients.
enum PubSub {
    private static let flags: Command.Flags = [.pubSub, .noScript, .anytime, .noMulti, .whileSubscribed]

    static let commands: [Command] = [
        Command("publish", arity: 3, [.pubSub, .anytime, .fast, .feedsConsumers], handler: .publish),
        Command("spublish", arity: 3, [.pubSub, .anytime, .fast, .feedsConsumers], handler: .publish),
        .client("subscribe", arity: -2, Self.flags) { try $1.subscribe($0, .channel) },
        .client("psubscribe", arity: -2, Self.flags) { try $1.subscribe($0, .pattern) },
        .client("ssubscribe", arity: -2, Self.flags) { try $1.subscribe($0, .shard) },
        Self.unsubscribe("unsubscribe", .channel), Self.unsubscribe("punsubscribe", .pattern),
        Self.unsubscribe("sunsubscribe", .shard),
        .client("pubsub", arity: -2, .container) { arguments, client in
            let (all, rights) = (client.service.subscriptions, client.user.rights())
            func hears(_ channel: ByteBuffer) -> Bool { rights?.hears(ByteBuffer(), on: channel) ?? true }
            switch (arguments.keyword(1), arguments.count) {
            case ("CHANNELS", 2...3), ("SHARDCHANNELS", 2...3):
                let isShard = arguments.keyword(1) != "CHANNELS"
                let names = all.channelNames.filter { Channel.isShard($0) == isShard }.map(Channel.shown).filter(hears)
                guard let found = arguments.count == 2 ? names : try GlobPattern(arguments[2]).filter(names) else {
                    throw GlobPattern.tooCostly
                }
                return .bulks(found)
            case ("NUMSUB", _), ("SHARDNUMSUB", _):
                let isShard = arguments.keyword(1) != "NUMSUB"
                func count(_ name: ByteBuffer) -> Int {
                    hears(name) && !Channel.isShard(name) ? all.count(of: isShard ? Channel.shard(name) : name) : 0
                }
                return .array(arguments.from(2).flatMap { [.bulk($0), .count(count($0))] })
            case ("NUMPAT", 2): return .count(all.patternCount)
            default: throw ReplyError.subcommand(arguments)
            }
        },
    ]

    /// With one name it has one reply, as the commands of a transaction must.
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

/// What one client has subscribed to.
final class Subscriber {
    /// The most subscriptions of one connection.
    fileprivate static let countMax = 65_536

    fileprivate var subscriptions: Set<Subscription> = []
    /// How many of them are to shard channels, which replies count apart.
    fileprivate var shards = 0
    fileprivate var isMonitor = false
    fileprivate var reservation: Reservation
    /// How many replies are under way that a message must not come before or into.
    fileprivate var holds = 0
    /// The messages that wait for those replies.
    fileprivate var held: [Reply] = []
    fileprivate var heldBytes: Reservation

    fileprivate init(_ memory: any Memory) {
        self.reservation = Reservation(in: memory)
        self.heldBytes = Reservation(in: memory)
    }
}

extension Client {
    /// Whether it has a subscription of any kind.
    package var isSubscribed: Bool { self.subscriber?.subscriptions.isEmpty == false }
    /// Whether it has sent `MONITOR`.
    package var isMonitor: Bool { self.subscriber?.isMonitor ?? false }

    /// To how many channels, patterns and shard channels it has subscribed.
    package var subscriptionCounts: (channels: Int, patterns: Int, shards: Int) {
        let all = self.subscriber?.subscriptions ?? []
        return (all.count { $0.kind == .channel }, all.count { $0.isPattern }, self.subscriber?.shards ?? 0)
    }

    /// Replies to `MONITOR`. Its lines go out between replies, as messages do.
    func beginMonitoring() {
        let subscriber = self.subscriber ?? Subscriber(self.service.memory)
        (self.subscriber, subscriber.isMonitor) = (subscriber, true)
        subscriber.holds += 1
        self.reply(.ok)
        self.releaseMessagesBehindReplies()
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
        subscriber.holds += 1
        defer {
            self.service.subscriptions.sendChanges()
            self.releaseMessagesBehindReplies()
        }
        for name in arguments.copied.from(1) {
            let subscription = Subscription(name, kind)
            if subscriber.subscriptions.insert(subscription).inserted {
                if kind == .shard { subscriber.shards += 1 }
                self.service.subscriptions.set(self, subscription, isSubscribed: true)
            }
            self.confirm(arguments, name, kind)
        }
        return nil
    }

    /// Without names it ends all subscriptions of that kind.
    fileprivate func unsubscribe(_ arguments: Arguments, _ kind: Subscription.Kind) -> Reply? {
        let own = (self.subscriber?.subscriptions ?? []).lazy.filter { $0.kind == kind }
            .map { kind == .shard ? Channel.shown($0.name) : $0.name }
        let names =
            arguments.count > 1
            ? arguments.from(1) : own.sorted { Collection.order($0, $1) < 0 }
        for name in names {
            self.end(Subscription(name, kind))
            self.confirm(arguments, name, kind)
        }
        if names.isEmpty { self.confirm(arguments, nil, kind) }
        self.service.subscriptions.sendChanges()
        return nil
    }

    /// The connection has ended, or begins anew.
    func unsubscribeFromAll() {
        guard let subscriber = self.subscriber else { return }
        for subscription in subscriber.subscriptions.ordered {
            self.end(subscription)
        }
        self.service.monitors.remove(self)
        (subscriber.held, subscriber.heldBytes.bytes, subscriber.isMonitor) = ([], 0, false)
        self.service.subscriptions.sendChanges()
    }

    private func end(_ subscription: Subscription) {
        guard let subscriber = self.subscriber, subscriber.subscriptions.remove(subscription) != nil else { return }
        subscriber.reservation.bytes -= subscription.bytes
        if subscription.kind == .shard { subscriber.shards -= 1 }
        self.service.subscriptions.set(self, subscription, isSubscribed: false)
    }

    private func confirm(_ arguments: Arguments, _ name: ByteBuffer?, _ kind: Subscription.Kind) {
        let (all, shards) = (self.subscriber?.subscriptions.count ?? 0, self.subscriber?.shards ?? 0)
        // `CLIENT REPLY` silences no push.
        let wasSilent = self.state.isSilent
        self.state.isSilent = false
        defer { self.state.isSilent = wasSilent }
        self.reply(.push([.text(arguments.name), .value(name), .count(kind == .shard ? shards : all - shards)]))
    }

    /// What a subscriber gets that speaks RESP2, and so could not tell replies from messages; nil for a command that runs as always.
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

    /// Hands the client a message.
    func push(_ message: Reply) {
        guard let subscriber = self.subscriber,
            self.connection?.admits(message, behind: subscriber.heldBytes.bytes) ?? false
        else { return }
        guard subscriber.holds > 0 else { return self.connection?.write(message, self.state.version) ?? () }
        subscriber.held.append(message)
        subscriber.heldBytes.bytes += message.bytesExpected
    }

    /// Keeps messages back until a reply has gone out, if the client can get any; `releaseMessages` follows where this is true.
    func holdMessages() -> Bool {
        guard self.isSubscribed || self.isMonitor else { return false }
        self.subscriber?.holds += 1
        return true
    }

    /// Releases them when all replies that are waited for now are sent.
    func releaseMessagesBehindReplies() {
        guard !self.pipeline.isEmpty else { return self.releaseMessages() }
        let marker = self.append(.null)
        (marker.isSilent, marker.releasesMessages) = (true, true)
    }

    /// Called between two replies.
    func releaseMessages() {
        guard let subscriber = self.subscriber else { return }
        subscriber.holds -= 1
        subscriber.heldBytes.bytes = 0
        for message in subscriber.held.takeAll() { self.connection?.write(message, self.state.version) }
    }
}
