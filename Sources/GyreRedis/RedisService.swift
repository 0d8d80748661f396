package import GyreBase
import GyreCausality
package import GyreData
package import GyreMessages
package import NIOCore

/// What the Redis clients of one node share. It owns no clock, socket or thread: all of that is its host's.
package final class RedisService {
    /// The channels on which nodes talk to each other. No client's message goes out on them.
    enum NodeChannel: String, CaseIterable {
        /// Who waits for a key, and that one was filled.
        case filled = "\0filled"
        /// All scripts were flushed.
        case scripts = "\0scripts"
        /// Somebody wants keyspace notifications.
        case notifications = "\0notices"
        /// How many subscribers a node has.
        case subscribers = "\0subscribers"
        /// Whether a node takes clients, and where.
        case offers = "\0offers"
        /// Blocked clients register at the owners of their keys, which wake them.
        case waiters = "\0waiters"
        /// Nodes with tracking clients subscribe to the changes of the others.
        case tracking = "\0tracking"

        /// The first format whose nodes understand the channel.
        var format: FormatVersion {
            switch self {
            case .filled, .scripts, .notifications: .messages
            case .subscribers: .subscriptionCounts
            case .offers: .streams
            case .waiters: .directMessages
            case .tracking: .tracking
            }
        }

        init?(_ channel: ByteBuffer) {
            guard channel.readableBytesView.first == 0, channel.readableBytes <= 16 else { return nil }
            self.init(rawValue: String(buffer: channel))
        }
    }

    /// The most bytes of keys that `KEYS` replies with, and of values that `MGET` does.
    static let replyBytesMax = 32 << 20

    unowned let host: any RedisHost
    /// Runs all their transactions.
    package let executor: Executor
    /// Which keys clients ask for, those of other protocols too.
    package let traffic: KeyTraffic
    /// Which commands they run.
    package let statistics = CommandStatistics()
    let memory: any Memory
    /// The part of the memory that requests may take.
    let requests: Account
    /// Names this process among the clients of all nodes.
    let clientNumber: UInt64
    private let timeout: TimeSpan
    let watches = Watches()
    /// The entries of `SLOWLOG`.
    package let slowLog = SlowLog()
    private(set) lazy var scripts = ScriptStore(self)
    private(set) lazy var functions = FunctionStore(self)
    private(set) lazy var blocked = BlockedClients(self)
    private(set) lazy var subscriptions = Subscriptions(self)
    private(set) lazy var subscriptionExchange = SubscriptionExchange(self)
    private(set) lazy var waiterRegistry = WaiterRegistry(self)
    private(set) lazy var fillReports = FillReports(self)
    private(set) var links = PeerLinks()
    private(set) lazy var notifications = Notifications(self)
    private(set) lazy var sentinel = Sentinel(self)
    private(set) lazy var clusterMode = ClusterMode(self)
    /// Whether the node runs in cluster mode and reaches too few nodes for a read. Every command checks it.
    var lacksQuorum = false
    private(set) lazy var monitors = Monitors(self)
    private(set) lazy var tracking = Tracking(self)
    private(set) lazy var changeReporter = ChangeReporter(self)
    /// The connected clients, by their IDs.
    var clients: [UInt64: ClientReference] = [:]
    /// Scripts that run or wait for a thread, and flushes under way.
    var (scriptsRunning, flushes) = (0, 0)
    /// Commands that are done though their clients are gone.
    var outliving = 0
    /// Whether one reply is being collected beyond the memory, so that of many who collect more than all can have, somebody comes to the end.
    var isExceedingMemory = false
    private var secondAt = Instant.start

    /// `requests` is a part of `memory`.
    package init(_ host: any RedisHost, memory: any Memory, requests: Account, timeouts: Timeouts, clientNumber: UInt64)
    {
        (self.host, self.memory, self.requests) = (host, memory, requests)
        (self.clientNumber, self.timeout) = (clientNumber, timeouts.plain)
        self.traffic = KeyTraffic(seed: clientNumber)
        self.executor = Executor(host, memory: memory, timeouts: timeouts, client: clientNumber)
        self.executor.onCommit = { [unowned self] in self.onCommit($0) }
    }

    /// Whether a stop now would leave a transaction partly written.
    package var isAmidWrites: Bool { self.outliving > 0 || self.executor.isAmidCommit }
    /// How many clients wait in commands such as `BLPOP`.
    package var blockedCount: Int { self.blocked.count }
    /// The connected client with this `CLIENT ID`.
    package func client(numbered number: UInt64) -> Client? { self.clients[number]?.client }
    /// The lines of `INFO clients` about the keys that those clients wait for.
    package var blockedKeyStats: [String] { self.blocked.keyStats }
    /// What `CONFIG GET notify-keyspace-events` shows.
    package var notificationSetting: String { self.notifications.setting.text }
    /// Whether anybody in the cluster is known to have subscribed to anything.
    package var hasSubscribers: Bool { !self.subscriptions.isEmpty }
    /// How many clients of the cluster get a message on this channel.
    package func subscribers(of channel: ByteBuffer) -> Int { self.subscriptions.receivers(of: channel) }

    /// Whether the node answers Redis Cluster clients.
    package var isClusterNode: Bool { self.sentinel.settings?.isClusterNode ?? false }

    /// Whether this node and all its peers are known to sync each write before they acknowledge it.
    package var allNodesSync: Bool { self.sentinel.unsyncedCount == 0 }

    /// Whether the cluster is too large for frequent messages to every node.
    var isLargeCluster: Bool { self.host.memberCount > PeerLinks.smallClusterMax }

    // MARK: - Inputs

    /// From now on the node answers as a Sentinel, and tells the others where it takes clients.
    package func beginSentinel(_ settings: SentinelSettings) { self.sentinel.settings = settings }

    /// The node stops or leaves; wanted before the connections of its clients are closed, so that they learn where to go.
    package func onStopping() { self.sentinel.review() }

    /// Withdraws or renews the node's Sentinel offer at once.
    package func onHealthChange() { self.sentinel.review() }

    /// Wanted with every tick of the node.
    package func onTick() {
        self.executor.onTick()
        self.sentinel.onTick()
        let now = self.host.instant
        self.subscriptionExchange.onTick(at: now)
        self.blocked.reviewRouting()
        self.waiterRegistry.onTick(at: now)
        self.fillReports.onTick(at: now)
        self.changeReporter.onTick(at: now)
        self.tracking.onTick(at: now)
        guard now >= self.secondAt else { return }
        self.secondAt = now.advanced(by: .seconds(1))
        self.traffic.beginSecond(at: now)
        self.blocked.sweep(at: now)
        self.waiterRegistry.sweep(at: now)
        self.subscriptionExchange.onSecond(at: now)
        self.notifications.onSecond(at: now)
    }

    /// The node has acknowledged a write, over whichever protocol.
    package func onChange(_ change: Change) {
        // The executor's writes are announced when their whole transaction is stored, and under the names of their commands.
        guard !self.executor.owns(change.id) else { return }
        if case .members(let kind) = change.kind, kind.isQueue || kind == .stream {
            self.blocked.onFilled([change.name])
        }
        self.notifications.send(change)
    }

    /// These tombstones are about to be removed.
    package func onCollecting(_ marks: [TombstoneMark]) {
        self.executor.onCollecting()
        self.watches.onCollecting(marks, in: self)
    }

    /// Keys have expired.
    package func onExpired(_ names: [ObjectName]) {
        for name in names { self.notifications.send(KeyEvent(name, .expired, "expired")) }
        for name in names { self.changeReporter.report(.expired(name)) }
    }

    /// A link to another node has opened, which may just have started.
    package func onPeerUp(_ node: NodeID) {
        self.links.add(node, isCurrent: self.host.hasLink(to: node, format: .directMessages))
        self.notifications.onPeerUp(node)
        self.subscriptionExchange.onPeerUp(node)
        self.blocked.onPeerUp(node)
        self.tracking.onPeerUp(node)
        self.sentinel.onPeerUp(node)
    }

    /// The link to another node has closed.
    package func onPeerDown(_ node: NodeID) {
        self.links.remove(node)
        self.subscriptionExchange.onPeerDown(node)
        self.changeReporter.endStream(to: node)
        self.tracking.onPeerDown(node)
        self.sentinel.onPeerDown(node)
    }

    /// Another node has handed on a message.
    package func receive(_ message: ByteBuffer, on channel: ByteBuffer, from node: NodeID) {
        switch NodeChannel(channel) {
        case .filled: self.blocked.receive(message)
        case .scripts: self.scripts.forget()
        case .notifications: self.notifications.onWanted()
        case .subscribers: self.subscriptionExchange.receive(message)
        case .waiters:
            // An older node forwards whatever a client publishes on this channel.
            guard !self.links.older.contains(node), let message = WaiterMessage(decoding: message) else { return }
            self.receive(message, from: node)
        case .tracking: self.receiveTracking(message, from: node)
        case .offers: self.sentinel.receive(message, from: node)
        // Older nodes let clients publish there.
        case nil: if !SentinelChannels.contains(channel) { self.subscriptions.deliver(message, on: channel) }
        }
    }

    private func receive(_ message: WaiterMessage, from node: NodeID) {
        switch message {
        case .register(let name, let request): self.waiterRegistry.register(node, for: name, request)
        case .filled(let name, let serial):
            self.waiterRegistry.onFilled(name)
            if serial != 0 { self.send(.acknowledged(name, serial: serial), to: node) }
        case .acknowledged(_, let serial): self.fillReports.onAcknowledged(serial)
        case .wake(let name, let nextSince):
            if nextSince != nil { self.send(.woken(name), to: node) }
            self.blocked.onWake(name, nextSince: nextSince)
        case .woken(let name): self.waiterRegistry.onWoken(node, for: name)
        case .filledRecently(let name, let lookedAt, let age):
            // The time that this answer took to arrive can only cause a needless read.
            if self.host.instant.since(lookedAt) >= age { self.blocked.onWake(name, nextSince: nil) }
        }
    }

    private func onCommit(_ transaction: borrowing Transaction) {
        for (message, channel) in transaction.messages { self.publish(message, on: channel) }
        self.blocked.onFilled(transaction.keys.compactMap { $0.isFilled ? $0.name : nil })
        self.tracking.onCommit(transaction)
        for event in transaction.events ?? [] { self.notifications.send(event) }
    }

    // MARK: - For commands

    func ask(_ request: ClientRequest, then: @escaping (ClientResponse) -> Void) {
        self.host.ask(request, timeout: self.timeout, then: then)
    }

    /// Reads the heads of keys side by side, without locks; `then` gets the first failure.
    func readHeads(_ names: [ObjectName], each: @escaping (KeyState) -> Void, then: @escaping (Reply?) -> Void) {
        var failure: Reply?
        Fanout.run(names.count) { place, fanout in
            self.executor.read(names[place], headOnly: true) { result in
                switch result {
                case .success(let key): each(key)
                case .failure(let error):
                    failure = failure ?? Reply(error)
                    fanout.stop()
                }
                fanout.end()
            }
        } finish: {
            then(failure)
        }
    }

    /// Hands a message to the subscribers of all regions. Each makes its own keyspace notifications, when it has the change.
    func publish(_ message: ByteBuffer, on channel: ByteBuffer) {
        if self.host.isLinked, !Notifications.isNotificationChannel(channel) {
            self.host.sendToRegions(message, on: channel)
        }
        self.publishInRegion(message, on: channel)
    }

    /// Hands a message to the subscribers of all members.
    package func publishInRegion(_ message: ByteBuffer, on channel: ByteBuffer) {
        // Older nodes of other regions let clients publish there.
        guard !SentinelChannels.contains(channel) else { return }
        let format: FormatVersion = Channel.isShard(channel) ? .streams : .messages
        if NodeChannel(channel) == nil {
            for node in self.subscriptionExchange.recipients(of: channel) {
                self.host.send(message, on: channel, to: node, format: format)
            }
        }
        self.subscriptions.deliver(message, on: channel)
    }

    func send(_ message: ByteBuffer, on channel: NodeChannel, to node: NodeID? = nil) {
        self.host.send(message, on: ByteBuffer(string: channel.rawValue), to: node, format: channel.format)
    }

    /// Sends a message to a peer, or to this node. It never arrives within the call.
    func send(_ message: WaiterMessage, to node: NodeID) {
        guard node == self.host.nodeID else { return self.send(message.encoded, on: .waiters, to: node) }
        self.host.schedule(after: .zero) { self.receive(message, from: node) }
    }

    /// Parses a value of `notify-keyspace-events` into a setting that supersedes the current one.
    func nextNotificationSetting(_ text: ByteBuffer) throws(ReplyError) -> NotificationSetting {
        let setAt = max(self.host.clusterTime.milliseconds, self.notifications.setting.setAt + 1)
        return try NotificationSetting(text, setAt: setAt)
    }

    /// `CONFIG SET notify-keyspace-events`, for the whole cluster.
    func configureNotifications(_ setting: NotificationSetting) {
        self.notifications.setting = setting
        self.subscriptionExchange.sendDigest(to: nil)
    }
}
