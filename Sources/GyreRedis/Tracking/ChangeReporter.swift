import GyreBase
import GyreExecutor
import GyreMessages
import NIOCore

/// Reports what happens on this node to the nodes that have tracking clients (docs/internals/messaging.md#tracking).
final class ChangeReporter {
    /// The reports to one peer.
    private struct Stream {
        let node: NodeID
        let id: UInt64
        var sequence: UInt64 = 0
        var expiresAt: Instant
    }

    /// The version of a hash, and the time, when it was last scanned for its next field expiry.
    private struct Scan {
        let version: KeyVersion
        let time: UInt64
    }

    /// A subscription ends if it is not renewed for this long.
    private static let lease = TimeSpan.seconds(10)
    /// Events are sent at the end of the event loop's turn, or as soon as they have this size.
    private static let reportBytesMax = 32 << 10
    /// The maximum number of keys with a scheduled expiry. Any further key is reported as expired at once.
    private static let expiriesMax = 65_536
    /// The fields of a hash above this size are scanned at most once every `scanPauseMilliseconds`.
    private static let largeHashBytes = 64 << 10
    private static let scanPauseMilliseconds: UInt64 = 1_000
    private static let idleScanMilliseconds: UInt64 = 3_600_000

    private unowned let service: RedisService
    private var streams: [Stream] = []
    private var streamsBegun: UInt64 = 0
    private var isActive = false
    private var pending: [TrackingEvent] = []
    private var pendingBytes = 0
    private var expiries = ExpirySchedule()
    private var scans: [ObjectName: Scan] = [:]
    private var scanBytes: Reservation

    /// Whether this node itself has tracking clients.
    var reportsLocally = false {
        didSet { self.review() }
    }

    init(_ service: RedisService) {
        self.service = service
        self.scanBytes = Reservation(in: service.memory)
    }

    // MARK: - Subscribers

    func onSubscribe(from node: NodeID) {
        let expiresAt = self.service.host.instant.advanced(by: Self.lease)
        self.sendPending()
        if let index = self.streams.firstIndex(where: { $0.node == node }) {
            self.streams[index].expiresAt = expiresAt
            return self.send([], on: index)
        }
        self.streamsBegun += 1
        self.streams.append(
            Stream(node: node, id: self.service.clientNumber &+ self.streamsBegun, expiresAt: expiresAt))
        self.review()
        self.send([], on: self.streams.count - 1)
    }

    func endStream(to node: NodeID) {
        self.streams.removeAll { $0.node == node }
        self.review()
    }

    func onTick(at now: Instant) {
        guard self.isActive else { return }
        self.streams.removeAll { $0.expiresAt <= now }
        self.review()
        guard !self.expiries.isEmpty else { return }
        for name in self.expiries.takeDue(at: self.service.host.clusterTime.milliseconds) {
            self.scans[name] = nil
            self.scanBytes.bytes -= Self.scanBytes(of: name)
            self.report(.expired(name))
        }
    }

    /// Turns the sources of events on or off.
    private func review() {
        let isWanted = self.reportsLocally || !self.streams.isEmpty
        guard isWanted != self.isActive else { return }
        self.isActive = isWanted
        self.service.host.reportStoredChanges(isWanted)
        if isWanted {
            self.service.executor.onExpiringFields = { [unowned self] in self.onUse($0) }
        } else {
            self.service.executor.onExpiringFields = nil
            self.expiries = ExpirySchedule()
            self.scans = [:]
            self.scanBytes.bytes = 0
        }
    }

    // MARK: - Events

    func report(_ event: TrackingEvent) {
        guard self.isActive else { return }
        switch event {
        case .stored(let name, _), .expired(let name):
            guard Database.buckets.contains(name.bucket) else { return }
        case .flush: break
        }
        if !self.streams.isEmpty {
            if self.pending.isEmpty { self.service.host.schedule(after: .zero) { self.sendPending() } }
            self.pending.append(event)
            self.pendingBytes += event.bytes
            if self.pendingBytes >= Self.reportBytesMax { self.sendPending() }
        }
        if self.reportsLocally { self.service.tracking.onEvent(event, from: self.service.host.nodeID) }
    }

    private func sendPending() {
        guard !self.pending.isEmpty else { return }
        let events = self.pending.takeAll()
        self.pendingBytes = 0
        for index in self.streams.indices { self.send(events, on: index) }
    }

    private func send(_ events: [TrackingEvent], on index: Int) {
        self.streams[index].sequence += 1
        let stream = self.streams[index]
        let message = TrackingMessage.report(stream: stream.id, sequence: stream.sequence, events)
        self.service.send(.tracking(message.encoded), to: stream.node)
    }

    // MARK: - Expiries that are not in the node's expiry index

    /// Schedules the next field expiry of a hash. Nothing is written when a field expires, so each node reports field
    /// expiries for the hashes that it has read or written.
    private func onUse(_ key: KeyState) {
        let isLarge = key.bytes > Self.largeHashBytes
        if let scan = self.scans[key.name] {
            if scan.version == key.version, scan.time <= key.now, !key.isModified { return }
            let nextScan = scan.time + Self.scanPauseMilliseconds
            // A large hash that keeps changing is invalidated once more instead of being scanned for every command.
            if isLarge, key.now < nextScan {
                return self.scheduleExpiry(of: key.name, at: nextScan)
            }
        }
        // The scan of a large hash is remembered even if its expiries have all passed.
        guard let expiry = key.nextFieldExpiry ?? (isLarge ? key.now + Self.idleScanMilliseconds : nil) else { return }
        self.scheduleExpiry(of: key.name, at: expiry)
        guard self.expiries.contains(key.name) else { return }
        self.scans[key.name.copied] = Scan(version: key.version, time: key.now)
    }

    func scheduleExpiry(of name: ObjectName, at expiry: UInt64) {
        guard self.isActive else { return }
        let name = name.copied
        if !self.expiries.contains(name) {
            guard self.expiries.count < Self.expiriesMax, self.scanBytes.grow(by: Self.scanBytes(of: name)) else {
                // Defer the report, so that the read that is ending now is registered first and gets invalidated.
                self.service.host.schedule(after: .zero) { self.report(.expired(name)) }
                return
            }
        }
        self.expiries.add(name, at: expiry)
    }

    private static func scanBytes(of name: ObjectName) -> Int { 2 * name.key.readableBytes + 3 * Reservation.itemBytes }
}
