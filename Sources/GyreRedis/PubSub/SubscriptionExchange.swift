import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// Exchanges subscriber counts with the other nodes, and decides which of them get a message.
///
/// A peer is left out of a `PUBLISH` only while its digest has proved that all its subscriptions are known here. Any
/// doubt, such as a lost update or a lack of memory, makes it get every message until it has sent all counts again.
///
/// The body of `RedisMessage.subscribers` has a u8 type, the sending node and these fields:
///
/// - 0 counts: (varint value, counted name), repeated until the end
/// - 1 counts that replace all earlier ones: as 0
/// - 2 digest: u64 digest, varint time, counted letters of `notify-keyspace-events`
/// - 3 request for all counts
/// - 4 update: u64 process, varint serial number, u64 digest, u8 flags, then counts as in 0
/// - 5 acknowledgement: u64 process, varint serial number
///
/// The value is the number of subscribers times 2, plus 1 if the name is a pattern. The digest is the sum modulo 2⁶⁴ of
/// the XXH3 hashes of all names, each seeded with its value. The time is when `notify-keyspace-events` was set, in ms,
/// or 0 if it has never been set. If two settings differ, the later one wins.
///
/// A node sends each count in an update when it changes, and all counts on each new connection. The *process*
/// identifies one run of the sender. The receiver ignores the counts of an update whose serial number is lower than the
/// last one from that process. The digest covers all counts of the sender after the update. Flag 1 means that the
/// counts replace all earlier ones, and flag 2 requests an acknowledgement, which repeats the process and the highest
/// serial number received.
///
/// Counts that exceed 32 KiB are split into messages of types 0 and 1, followed by one update.
final class SubscriptionExchange {
    /// What another node has reported.
    private final class Peer {
        var counts: [Subscription: Int] = [:]
        var digest: UInt64 = 0
        /// Whether `counts` is what the peer had when it sent its latest update.
        var isComplete = false
        /// The process that sent the latest update, and the serial number of that update.
        var process: UInt64 = 0
        var serial: UInt64 = 0
        var heardAt = Instant.start
        var askAt = Instant.start
        var reservation: Reservation

        init(_ memory: any Memory) { self.reservation = Reservation(in: memory) }
    }

    // The first byte of a message. Never change these values.
    private enum Message: UInt8 {
        /// Counts that are merged with the known ones.
        case counts = 0
        /// Counts that replace all known counts of the sender.
        case allCounts = 1
        case digest = 2
        /// Asks for all counts.
        case request = 3
        /// Counts with a serial number and the digest that they result in.
        case update = 4
        case acknowledgement = 5
    }

    /// The flags of an update.
    private struct Flags: OptionSet {
        let rawValue: UInt8

        static let replacesAll = Flags(rawValue: 1)
        static let wantsAcknowledgement = Flags(rawValue: 2)
    }

    /// A peer is asked for all its counts at most this often.
    private static let requestInterval = TimeSpan.seconds(3)
    /// The counts of a peer are dropped when this many of its digests are overdue.
    private static let missedDigestsMax: Int64 = 3
    private static let messageBytesMax = 32 << 10

    private unowned let service: RedisService
    private var peers: [NodeID: Peer] = [:]
    /// The linked peers whose subscriptions are not fully known, and which therefore get every message.
    private var incomplete: Set<NodeID> = []
    /// The subscriptions whose counts have changed since the last update.
    private var unsent: [Subscription] = []
    /// The serial number of the last update.
    private var serial: UInt64 = 0
    private var acknowledgements = SubscriptionAcknowledgements()
    private var rotation: Rotation

    init(_ service: RedisService) {
        self.service = service
        self.rotation = Rotation(after: service.host.nodeID)
    }

    /// The peers that must get a message on this channel, sorted.
    func recipients(of channel: ByteBuffer) -> [NodeID] {
        let subscribed = self.service.subscriptions.nodes(subscribedTo: channel)
        guard subscribed.count > 1 || !self.incomplete.isEmpty else { return subscribed }
        return self.incomplete.union(subscribed).sorted()
    }

    // MARK: - Changes of this node

    /// Notes that a count changes, and returns the serial number of the update that will report it.
    func noteChange(of subscription: Subscription, isFirst: Bool) -> UInt64 {
        self.unsent.append(subscription)
        if isFirst { self.acknowledgements.required = self.serial + 1 }
        return self.serial + 1
    }

    /// Tells the other nodes the counts that have changed.
    func sendChanges() {
        let changed = self.unsent.takeAll()
        guard !changed.isEmpty else { return }
        self.serial += 1
        let isAwaited = self.acknowledgements.required == self.serial
        if isAwaited { self.acknowledgements.noteSent(at: self.service.host.instant) }
        self.send(changed, isAwaited ? .wantsAcknowledgement : [], to: self.service.linkedPeers)
    }

    /// Whether the reply to a `SUBSCRIBE` must wait for acknowledgements of this update.
    func isAwaited(serial: UInt64) -> Bool { self.acknowledgements.isMissing(serial, from: self.service.linkedPeers) }

    /// Calls `body` when the peers have acknowledged this update, or when the wait has timed out.
    func whenAcknowledged(serial: UInt64, _ body: @escaping () -> Void) {
        self.acknowledgements.addWaiter(for: serial, at: self.service.host.instant, body)
    }

    private func finishWaiters() {
        let host = self.service.host
        let finished = self.acknowledgements.takeFinished(
            peers: self.service.linkedPeers, isPrompt: host.isPrompt, at: host.instant)
        for body in finished { body() }
    }

    // MARK: - Sending

    private func writer(_ kind: Message) -> ByteWriter {
        var writer = ByteWriter()
        writer.writeInteger(kind.rawValue)
        writer.writeInteger(self.service.host.nodeID.rawValue)
        return writer
    }

    /// Sends counts in as many messages as they need. Only the last one is an update, whose digest covers them all.
    private func send(_ subscriptions: [Subscription], _ flags: Flags, to nodes: [NodeID]) {
        guard !nodes.isEmpty else { return }
        var rest = subscriptions[...]
        var flags = flags
        repeat {
            var counts = ByteWriter()
            while counts.writerIndex < Self.messageBytesMax, let subscription = rest.popFirst() {
                let count = UInt64(self.service.subscriptions.localCount(of: subscription))
                counts.writeVarint(count << 1 | (subscription.isPattern ? 1 : 0))
                counts.writeCounted(subscription.name)
            }
            var message = self.header(flags, isUpdate: rest.isEmpty)
            message.writeImmutableBuffer(counts.finish())
            for node in nodes { self.service.send(.subscribers(message), to: node) }
            flags.remove(.replacesAll)
        } while !rest.isEmpty
    }

    private func header(_ flags: Flags, isUpdate: Bool) -> ByteBuffer {
        guard isUpdate else { return self.writer(flags.contains(.replacesAll) ? .allCounts : .counts).finish() }
        var writer = self.writer(.update)
        writer.writeInteger(self.service.clientNumber)
        writer.writeVarint(self.serial)
        writer.writeInteger(self.service.subscriptions.digest)
        writer.writeInteger(flags.rawValue)
        return writer.finish()
    }

    private func sendAll(to node: NodeID) {
        self.send(
            self.service.subscriptions.local, [.replacesAll, .wantsAcknowledgement], to: [node])
    }

    /// Sends the digest to one peer, or to all if `node` is nil. The message includes the keyspace notification
    /// setting, so that a starting node learns it.
    func sendDigest(to node: NodeID?) {
        let digest = self.service.subscriptions.digest
        guard digest != 0 || self.service.notifications.setting.setAt > 0 else { return }
        var writer = self.writer(.digest)
        writer.writeInteger(digest)
        self.service.notifications.setting.encode(into: &writer)
        self.service.send(.subscribers(writer.finish()), to: node)
    }

    private func requestAll(from node: NodeID) {
        let now = self.service.host.instant
        let peer = self.peer(node)
        guard now >= peer.askAt, self.service.linkedPeers.contains(node) else { return }
        peer.askAt = now.advanced(by: Self.requestInterval)
        self.service.send(.subscribers(self.writer(.request).finish()), to: node)
    }

    // MARK: - Inputs

    func onPeerUp(_ node: NodeID) {
        self.sendDigest(to: node)
        self.sendAll(to: node)
        guard !self.peer(node).isComplete else { return }
        self.setComplete(false, node)
        self.requestAll(from: node)
    }

    func onPeerDown(_ node: NodeID) {
        self.forgetCounts(of: node)
        self.peers[node] = nil
        self.incomplete.remove(node)
        self.acknowledgements.forget(node)
    }

    func onTick(at now: Instant) {
        self.finishWaiters()
        let overdue = self.acknowledgements.takeOverdue(among: self.service.linkedPeers, at: now)
        self.send([], .wantsAcknowledgement, to: overdue.filter(self.service.host.canReach))
    }

    func onSecond(at now: Instant) {
        let linked = self.service.linkedPeers
        let silenceMax = Rotation.duration(peers: max(1, self.service.host.peerCount)) * Self.missedDigestsMax
        for (node, peer) in self.peers where now.since(peer.heardAt) > silenceMax {
            if !peer.counts.isEmpty { self.forgetCounts(of: node) }
            if !linked.contains(node) { self.peers[node] = nil }
        }
        for node in self.rotation.next(among: linked) { self.sendDigest(to: node) }
        for node in linked where self.incomplete.contains(node) && self.service.host.canReach(node) {
            self.requestAll(from: node)
        }
    }

    func receive(_ message: ByteBuffer) {
        var reader = ByteReader(message)
        guard let kind = (try? reader.readFixed(as: UInt8.self)).flatMap(Message.init),
            let node = (try? reader.readFixed(as: UInt64.self)).map(NodeID.init(rawValue:))
        else { return }
        if kind != .request, kind != .acknowledgement { self.peer(node).heardAt = self.service.host.instant }
        switch kind {
        case .counts, .allCounts:
            if kind == .allCounts { self.forgetCounts(of: node) }
            self.readCounts(&reader, of: node, bytesMax: message.readableBytes)
            self.setComplete(false, node)
        case .update: self.readUpdate(&reader, of: node, bytesMax: message.readableBytes)
        case .digest:
            guard let digest = try? reader.readFixed(as: UInt64.self),
                let setting = NotificationSetting(decoding: &reader)
            else { return }
            self.service.notifications.setting = max(self.service.notifications.setting, setting)
            guard digest != self.peer(node).digest else { return }
            self.setComplete(false, node)
            self.requestAll(from: node)
        case .request: self.sendAll(to: node)
        case .acknowledgement:
            guard (try? reader.readFixed(as: UInt64.self)) == self.service.clientNumber,
                let serial = try? reader.readVarint(), self.service.linkedPeers.contains(node)
            else { return }
            self.acknowledgements.note(serial, from: node)
            self.finishWaiters()
        }
    }

    private func readUpdate(_ reader: inout ByteReader, of node: NodeID, bytesMax: Int) {
        guard let process = try? reader.readFixed(as: UInt64.self), let serial = try? reader.readVarint(),
            let digest = try? reader.readFixed(as: UInt64.self),
            let flags = (try? reader.readFixed(as: UInt8.self)).map(Flags.init(rawValue:))
        else { return }
        let peer = self.peer(node)
        // Ignore an update that arrives after a newer one, or its outdated counts would look complete.
        if process != peer.process || serial >= peer.serial {
            peer.process = process
            peer.serial = serial
            if flags.contains(.replacesAll) { self.forgetCounts(of: node) }
            self.readCounts(&reader, of: node, bytesMax: bytesMax)
            self.setComplete(digest == peer.digest, node)
            if !peer.isComplete { self.requestAll(from: node) }
        }
        // Whether or not its counts are complete, the peer now gets every message that its subscribers need.
        guard flags.contains(.wantsAcknowledgement) else { return }
        var writer = self.writer(.acknowledgement)
        writer.writeInteger(process)
        writer.writeVarint(peer.serial)
        self.service.send(.subscribers(writer.finish()), to: node)
    }

    // MARK: - Counts of peers

    private func peer(_ node: NodeID) -> Peer {
        if let peer = self.peers[node] { return peer }
        let peer = Peer(self.service.memory)
        self.peers[node] = peer
        return peer
    }

    private func setComplete(_ isComplete: Bool, _ node: NodeID) {
        self.peers[node]?.isComplete = isComplete
        if isComplete {
            self.incomplete.remove(node)
        } else if self.service.linkedPeers.contains(node) {
            self.incomplete.insert(node)
        }
    }

    private func readCounts(_ reader: inout ByteReader, of node: NodeID, bytesMax: Int) {
        while let field = try? reader.readVarint(), field < 1 << 32,
            let name = try? reader.readCounted(bytesMax: bytesMax)
        {
            let subscription = Subscription(name: ByteBuffer(bytes: name.readableBytesView), isPattern: field & 1 == 1)
            self.set(subscription, Int(field >> 1), of: node)
        }
    }

    /// Stores a peer's count. If there is no memory for it, it is dropped, and later requested again.
    private func set(_ subscription: Subscription, _ count: Int, of node: NodeID) {
        let peer = self.peer(node)
        let old = peer.counts[subscription] ?? 0
        guard count != old, old > 0 || peer.reservation.grow(by: subscription.bytes) else { return }
        if count == 0 { peer.reservation.bytes -= subscription.bytes }
        peer.counts[subscription] = count > 0 ? count : nil
        peer.digest &+= subscription.digest(count: count) &- subscription.digest(count: old)
        self.service.subscriptions.setCount(of: subscription, at: node, from: old, to: count)
    }

    private func forgetCounts(of node: NodeID) {
        guard let peer = self.peers[node] else { return }
        for subscription in Array(peer.counts.keys) { self.set(subscription, 0, of: node) }
        self.setComplete(false, node)
    }
}
