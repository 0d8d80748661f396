import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// The tracking state of one client, and the invalidations that it has not been sent yet.
///
/// An invalidation waits for the replies that were outstanding when it arose, so it never overtakes the value that it
/// invalidates.
final class Tracker {
    /// If the queued invalidations exceed this size, they are replaced by one invalidation of all keys.
    private static let queueBytesMax = 4 << 20
    /// The maximum number of keys in one message.
    private static let messageKeysMax = 1_024
    /// How long `NOLOOP` waits for the change report of the client's own write. At most `ownWritesMax` keys wait.
    private static let ownWriteSpan = TimeSpan.seconds(1)
    private static let ownWritesMax = 1_024
    private static let channel = "__redis__:invalidate"

    private weak var client: Client?
    private unowned let service: RedisService
    private(set) var options: TrackingOptions
    /// The client that receives the invalidations. `receiverUser` is the user of that client when it was chosen.
    private weak var receiver: Client?
    private var receiverUser: UserName?
    /// In `BCAST` mode, the prefixes in ascending order.
    var prefixes: [ByteBuffer] = []
    /// The client's keys in the `TrackingTable`, which maintains this set.
    var keys: Set<ObjectName> = []
    /// Whether `CLIENT CACHING` applies to the next command.
    var hasCachingChoice = false
    /// True from the reply to `CLIENT TRACKING ON` until tracking ends.
    var isActive = false
    private(set) var isRedirectBroken = false
    /// The number of times that the queue of invalidations was discarded.
    private(set) var interruptions = 0
    /// The client's user at the last `review`, whose rights applied when the client cached its keys.
    private var user: User
    private var queue = InvalidationQueue()
    private var queued: Reservation
    private var isSendScheduled = false
    /// The number of the last unanswered command that may return a value which is already invalidated.
    private var lastRead: UInt32?
    /// In `BCAST` mode with `NOLOOP`, the client's own writes that have not been announced yet, with their deadlines.
    private var ownWrites: [ObjectName: Instant] = [:]

    init(_ client: Client, options: TrackingOptions) {
        self.client = client
        self.service = client.service
        self.options = options
        self.user = client.user
        self.queued = Reservation(in: client.service.memory)
        client.countInvalidationSources(1)
    }

    /// Whether the reads of the current command are tracked.
    var tracksReads: Bool {
        switch self.options.mode {
        case .standard: true
        case .optIn: self.hasCachingChoice
        case .optOut: !self.hasCachingChoice
        case .broadcast: false
        }
    }

    // MARK: - The client's commands

    func onRead(_ read: TrackedCall.Read, since position: Tracking.Position) {
        guard self.isActive else { return }
        self.lastRead = self.client?.pipeline.last?.number
        self.service.tracking.register(read, for: self, since: position)
    }

    /// Invalidates `names` at once, because the latest command reads them in a way that cannot be tracked.
    func onUntrackableRead(of names: [ObjectName]) {
        guard self.tracksReads else { return }
        self.lastRead = self.client?.pipeline.last?.number
        for name in names { self.invalidate(name) }
    }

    /// Handles a write by the client itself under `NOLOOP`. `isIdentifiable` is false if other work shares the write,
    /// or if its announcement may have been dropped. Skipping an announcement could then hide the write of another
    /// client.
    func onOwnWrite(of name: ObjectName, isIdentifiable: Bool) {
        guard self.isActive else { return }
        let isBroadcast = self.options.mode == .broadcast
        if isBroadcast, !(isIdentifiable && self.service.tracking.claimWrite(of: name)) { return }
        self.service.tracking.table.remove(self, from: name)
        // An invalidation that waits for the reply to an earlier read is still needed.
        guard isBroadcast || self.lastRead == nil else { return self.invalidateUnlessQueued(name) }
        if let withdrawn = self.queue.withdrawWrite(of: name) {
            self.queued.bytes -= withdrawn.bytes
        } else if isBroadcast, self.ownWrites.count < Self.ownWritesMax {
            self.ownWrites[name.copied] = self.service.host.instant.advanced(by: Self.ownWriteSpan)
        }
    }

    private func invalidateUnlessQueued(_ name: ObjectName) {
        if !self.queue.contains(name) { self.invalidate(name) }
    }

    // MARK: - Invalidating

    func invalidate(_ name: ObjectName, isWrite: Bool = false) {
        self.enqueue(Invalidation(name: name, isWrite: isWrite))
        self.sendDue()
    }

    func invalidateAll() {
        self.dropQueue()
        self.enqueue(Invalidation(name: nil))
        self.sendDue()
    }

    /// Announces a change to a key with one of the client's prefixes. Keys that change in the same turn share a
    /// message.
    func broadcast(_ name: ObjectName, prefixLength: Int, isWrite: Bool) {
        guard self.isActive, self.client?.user.rights()?.mayRead(name) ?? true else { return }
        if isWrite, let until = self.ownWrites.removeValue(forKey: name), self.service.host.instant < until { return }
        self.enqueue(Invalidation(name: name, prefixLength: prefixLength, isWrite: isWrite))
        guard !self.isSendScheduled else { return }
        self.isSendScheduled = true
        self.service.host.schedule(after: .zero) {
            self.isSendScheduled = false
            self.sendDue()
        }
    }

    func end() {
        self.isActive = false
        self.client?.countInvalidationSources(-1)
        self.receiver?.countInvalidationSources(-1)
        self.dropQueue()
    }

    private func dropQueue() {
        self.interruptions += 1
        self.ownWrites = [:]
        self.queue = InvalidationQueue()
        self.queued.bytes = 0
    }

    private func enqueue(_ invalidation: Invalidation) {
        guard self.isActive else { return }
        var invalidation = invalidation
        if self.queued.bytes >= Self.queueBytesMax {
            self.dropQueue()
            invalidation = Invalidation(name: nil)
        }
        invalidation.barrier = self.client?.pipeline.last?.number
        self.queue.append(invalidation)
        self.queued.bytes += invalidation.bytes
    }

    // MARK: - Sending

    /// Sends the invalidations that no longer wait for a reply.
    func sendDue() {
        if self.isAnswered(self.lastRead) { self.lastRead = nil }
        var due: [Invalidation] = []
        while let first = self.queue.first, self.isAnswered(first.barrier) {
            self.queue.removeFirst()
            due.append(first)
            self.queued.bytes -= first.bytes
        }
        self.send(due)
    }

    /// Expires `ownWrites`, handles a change of user and sends due invalidations. Called several times a second.
    func review(at now: Instant) {
        if !self.ownWrites.isEmpty { self.ownWrites = self.ownWrites.filter { now < $0.value } }
        if let user = self.client?.user, user !== self.user {
            // Invalidate everything, because the client gets no announcements for cached keys that the new user may not
            // read.
            if self.options.mode == .broadcast, user.name != self.user.name { self.invalidateAll() }
            self.user = user
        }
        self.sendDue()
    }

    private func isAnswered(_ number: UInt32?) -> Bool {
        guard let number, let first = self.client?.pipeline.first else { return true }
        // A blocked client will read its keys again before it replies, so it cannot return a stale value.
        if first.isBlocking, self.client?.blocked?.isLooking == false { return true }
        return Int32(truncatingIfNeeded: first.number &- number) > 0
    }

    private func send(_ invalidations: [Invalidation]) {
        var groups: [[ByteBuffer]] = []
        var groupOfPrefix: [ByteBuffer: Int] = [:]
        for invalidation in invalidations {
            guard let key = invalidation.name?.key else {
                self.push(.null)
                continue
            }
            let prefix = invalidation.prefixLength.flatMap { key.getSlice(at: key.readerIndex, length: $0) }
            if let prefix, let place = groupOfPrefix[prefix], groups[place].count < Self.messageKeysMax {
                groups[place].append(key)
            } else {
                if let prefix { groupOfPrefix[prefix] = groups.count }
                groups.append([key])
            }
        }
        for keys in groups { self.push(.bulks(keys)) }
    }

    private func push(_ keys: Reply) {
        guard let client = self.client else { return }
        // A connection on which another user has logged in must not learn the names of the keys.
        guard let receiver = self.receiver, receiver.isConnected,
            receiver === client || receiver.user.name == self.receiverUser
        else {
            self.isRedirectBroken = true
            guard client.state.version != .two, let number = self.options.redirect else { return }
            return client.push(.push([.text("tracking-redir-broken"), .count(number)]))
        }
        if receiver.state.version != .two {
            receiver.push(.push([.text("invalidate"), keys]))
        } else if self.options.redirect != nil, receiver.isSubscribed {
            receiver.push(.push([.text("message"), .text(Self.channel), keys]))
        }
    }

    /// Applies a `CLIENT TRACKING ON`, which may be repeated.
    func update(_ options: TrackingOptions, receiver: Client) {
        self.receiver?.countInvalidationSources(-1)
        receiver.countInvalidationSources(1)
        self.receiver = receiver
        self.receiverUser = receiver.user.name
        self.options = options
        self.isRedirectBroken = false
    }
}
