public import GyreBase
import GyreCausality
public import GyreExecutor
public import GyreMessages
public import NIOCore

/// The state that the Redis clients of one node share. Clocks, sockets and threads are provided by the `RedisHost`.
public final class RedisService {
    /// Up to this many members, each `Offer` and each report about blocked clients goes to every node.
    private static let smallClusterMax = 9

    /// The maximum total size of the keys in a `KEYS` reply, or of the values in an `MGET` reply.
    static let replyBytesMax = 32 << 20

    unowned let host: any RedisHost
    /// Runs the transactions of all clients.
    public let executor: Executor
    /// The hot-key statistics, which sample the keys requested over all protocols.
    public let traffic: KeyTraffic
    /// The per-command statistics.
    public let statistics = CommandStatistics()
    let memory: any Memory
    /// The part of the memory that requests may take.
    let requests: Account
    /// Identifies this process among the clients of all nodes.
    let clientNumber: UInt64
    let timeout: TimeSpan
    let watches = Watches()
    /// The entries of `SLOWLOG`.
    public let slowLog = SlowLog()
    private(set) lazy var scripts = ScriptStore(self)
    private(set) lazy var functions = FunctionStore(self)
    private(set) lazy var blocked = BlockedClients(self)
    private(set) lazy var subscriptions = Subscriptions(self)
    private(set) lazy var subscriptionExchange = SubscriptionExchange(self)
    private(set) lazy var waiterRegistry = WaiterRegistry(self)
    private(set) lazy var fillReports = FillReports(self)
    /// The peers to which this node has a link, sorted.
    private(set) var linkedPeers: [NodeID] = []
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
    /// The number of scripts that are running or waiting for a thread, and the number of flushes in progress.
    var (scriptsRunning, flushes) = (0, 0)
    /// The number of unfinished commands that run even if their clients disconnect.
    var outliving = 0
    /// Whether a reply is being collected beyond the memory limit. One reply at a time may do so, so that at least one
    /// of several competing large replies can finish.
    var isExceedingMemory = false
    private var secondAt = Instant.start

    /// `requests` is a part of `memory`.
    public init(_ host: any RedisHost, memory: any Memory, requests: Account, timeouts: Timeouts, clientNumber: UInt64)
    {
        (self.host, self.memory, self.requests) = (host, memory, requests)
        (self.clientNumber, self.timeout) = (clientNumber, timeouts.plain)
        self.traffic = KeyTraffic(seed: clientNumber)
        self.executor = Executor(host, memory: memory, timeouts: timeouts, client: clientNumber)
        self.executor.onCommit = { [unowned self] in self.onCommit(&$0) }
    }

    /// Whether a stop now would leave a transaction partly written.
    public var isAmidWrites: Bool { self.outliving > 0 || self.executor.isAmidCommit }
    /// How many clients wait in commands such as `BLPOP`.
    public var blockedCount: Int { self.blocked.count }
    /// The connected client with this `CLIENT ID`.
    public func client(numbered number: UInt64) -> Client? { self.clients[number]?.client }
    /// The lines of `INFO clients` about the keys that blocked clients wait for.
    public var blockedKeyStats: [String] { self.blocked.keyStats }
    /// What `CONFIG GET notify-keyspace-events` shows.
    public var notificationSetting: String { self.notifications.setting.text }
    /// Whether any client in the cluster is known to have a subscription.
    public var hasSubscribers: Bool { !self.subscriptions.isEmpty }
    /// The number of subscribers with which a `PUBLISH` on this channel replies.
    public func subscribers(of channel: ByteBuffer, forClusterClient: Bool) -> Int {
        self.subscriptions.receivers(of: channel, forClusterClient: forClusterClient)
    }

    /// Whether the node answers Redis Cluster clients.
    public var isClusterNode: Bool { self.clusterSupport != .off }
    public var clusterSupport: ClusterSupport { self.sentinel.settings?.clusterSupport ?? .off }

    /// Whether the node has just given up its slots, and must stay reachable to redirect Redis Cluster clients.
    public var isHandingOverSlots: Bool { self.clusterMode.redirection.isHandingOver }
    /// The nodes to which Redis Cluster clients are sent.
    public var slotHolders: [NodeID] { self.clusterMode.holders.map(\.node) }

    /// Whether this node and all its peers are known to sync each write before they acknowledge it.
    public var allNodesSync: Bool { self.sentinel.unsyncedCount == 0 }

    /// Whether the cluster is too large for frequent messages to every node.
    var isLargeCluster: Bool { self.host.memberCount > Self.smallClusterMax }

    // MARK: - Inputs

    /// Adopts the value of `notify-keyspace-events` that an earlier process has saved. Returns false if it is malformed.
    public func restoreNotificationSetting(_ saved: String) -> Bool { self.notifications.restore(saved) }

    /// Calls `save` with a line of text whenever `notify-keyspace-events` changes.
    public func saveNotificationSetting(with save: @escaping (String) -> Void) { self.notifications.save = save }

    /// Starts answering as a Sentinel, and telling other nodes where this node accepts clients.
    public func beginSentinel(_ settings: SentinelSettings) { self.sentinel.settings = settings }

    /// Call this when the node stops or leaves, before client connections are closed, so that clients learn which node
    /// to use.
    public func onStopping() { self.sentinel.review() }

    /// Gives up the node's slots before a planned stop. The stop should wait while `isHandingOverSlots` is true.
    public func handOverSlots() {
        self.sentinel.isAboutToStop = true
        self.sentinel.review()
    }

    /// Withdraws or renews the node's Sentinel offer at once.
    public func onHealthChange() { self.sentinel.review() }

    /// Call this on every tick of the node.
    public func onTick() {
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

    /// Handles a write that the node has acknowledged over any protocol.
    public func onChange(_ change: Change) {
        // The executor's writes are announced in `onCommit`, after the whole transaction and with their commands' event
        // names.
        guard !self.executor.owns(change.id) else { return }
        if case .members(let kind) = change.kind, kind.isQueue || kind == .stream {
            self.blocked.onFilled([change.name])
        }
        self.notifications.send(change)
    }

    /// Handles tombstones that garbage collection is about to remove.
    public func onCollecting(_ marks: [TombstoneMark]) {
        self.executor.onCollecting()
        self.watches.onCollecting(marks, in: self)
    }

    /// Reports expired keys to subscribers and tracking clients.
    public func onExpired(_ names: [ObjectName]) {
        for name in names { self.notifications.send(KeyEvent(name, .expired, "expired")) }
        for name in names { self.changeReporter.report(.expired(name)) }
    }

    /// Handles a new link to another node, which may have just started.
    public func onPeerUp(_ node: NodeID) {
        if !self.linkedPeers.contains(node) { self.linkedPeers = (self.linkedPeers + [node]).sorted() }
        self.notifications.onPeerUp(node)
        self.subscriptionExchange.onPeerUp(node)
        self.blocked.onPeerUp(node)
        self.tracking.onPeerUp(node)
        self.sentinel.onPeerUp(node)
    }

    /// Handles a closed link to another node.
    public func onPeerDown(_ node: NodeID) {
        self.linkedPeers.removeAll { $0 == node }
        self.subscriptionExchange.onPeerDown(node)
        self.changeReporter.endStream(to: node)
        self.tracking.onPeerDown(node)
        self.sentinel.onPeerDown(node)
    }

    /// Handles a message from another node.
    public func receive(_ message: RedisMessage, from node: NodeID) {
        switch message {
        case .published(let channel, let text): self.subscriptions.deliver(text, on: channel)
        case .filled(let body): self.blocked.receive(body)
        case .scriptsFlushed: self.scripts.forget()
        case .notificationsWanted: self.notifications.onWanted()
        case .subscribers(let body): self.subscriptionExchange.receive(body)
        case .waiters(let body):
            if let message = WaiterMessage(decoding: body) { self.receive(message, from: node) }
        case .tracking(let body): self.receiveTracking(body, from: node)
        case .offer(let body): self.sentinel.receive(body, from: node)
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
            // Look again if the fill may be newer than the last read. Network delay at worst causes a needless read.
            if self.host.instant.since(lookedAt) >= age { self.blocked.onWake(name, nextSince: nil) }
        }
    }

    private func onCommit(_ transaction: inout Transaction) {
        for (message, channel) in transaction.messages { self.publish(message, on: channel) }
        let filled = transaction.filledNames()
        if !filled.isEmpty { self.blocked.onFilled(filled) }
        self.tracking.onCommit(transaction)
        for event in transaction.events ?? [] { self.notifications.send(event) }
    }

    // MARK: - For commands

    func ask(_ request: ClientRequest, then: @escaping (ClientResponse) -> Void) {
        self.host.askPatiently(request, timeout: self.timeout, then: then)
    }

    /// Reads keys concurrently, without their values and without locks. `then` receives the first failure, or nil.
    func readHeads(_ names: [ObjectName], each: @escaping (KeyState) -> Void, then: @escaping (Reply?) -> Void) {
        var failure: Reply?
        Fanout.run(names.count, on: self.host) { place, fanout in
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

    /// Publishes a message in all regions. Keyspace notifications stay local, because each region generates its own
    /// when it receives the change.
    func publish(_ message: ByteBuffer, on channel: ByteBuffer) {
        if self.host.isLinked, !Notifications.isNotificationChannel(channel) {
            self.host.sendToRegions(message, on: channel)
        }
        self.publishInRegion(message, on: channel)
    }

    /// Publishes a message to the subscribers on all members of this cluster.
    public func publishInRegion(_ message: ByteBuffer, on channel: ByteBuffer) {
        for node in self.subscriptionExchange.recipients(of: channel) {
            self.host.send(.published(channel: channel, message: message), to: node)
        }
        self.subscriptions.deliver(message, on: channel)
    }

    func send(_ message: RedisMessage, to node: NodeID? = nil) { self.host.send(message, to: node) }

    /// Sends a message to a peer or to this node. It is never delivered before the call returns.
    func send(_ message: WaiterMessage, to node: NodeID) {
        guard node == self.host.nodeID else { return self.send(.waiters(message.encoded), to: node) }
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
