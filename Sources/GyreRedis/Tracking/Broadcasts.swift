import GyreBase
import GyreData
import NIOCore

/// The prefixes of the clients in `BCAST` mode, and the changes that they have not been told yet.
///
/// Such a client may read a key again on any connection, so it is told only when every owner has the change.
final class Broadcasts {
    /// A stored record, or with nil an expiry.
    private struct Change: Hashable {
        let name: ObjectName
        let digest: UInt64?
    }

    private struct Deadline {
        let change: Change
        let at: Instant
    }

    /// The most different prefixes on one node.
    static let prefixesMax = 4_096
    /// How long a change waits for the reports of the other owners, and an expiry for the clocks of other nodes.
    private static let delayMax = TimeSpan.milliseconds(100)
    /// The most bytes of waiting changes. Beyond that, the oldest are announced at once.
    private static let waitingBytesMax = 8 << 20

    private unowned let service: RedisService
    private var listeners: [ByteBuffer: [Tracker]] = [:]
    /// The different lengths of the prefixes, ascending.
    private var lengths: [Int] = []
    /// The nodes that have reported each waiting change.
    private var reporters: [Change: [NodeID]] = [:]
    private var deadlines = CircularBuffer<Deadline>()
    private var waiting: Reservation

    init(_ service: RedisService) {
        self.service = service
        self.waiting = Reservation(in: service.memory)
    }

    var prefixCount: Int { self.listeners.count }

    func hasRoom(for prefixes: [ByteBuffer]) -> Bool {
        self.listeners.count + prefixes.count(where: { self.listeners[$0] == nil }) <= Self.prefixesMax
    }

    func add(_ listener: Tracker, prefixes: [ByteBuffer]) {
        for prefix in prefixes { self.listeners[prefix, default: []].append(listener) }
        self.lengths = Set(self.lengths + prefixes.map(\.readableBytes)).sorted()
    }

    func remove(_ listener: Tracker) {
        guard !listener.prefixes.isEmpty else { return }
        for prefix in listener.prefixes {
            self.listeners[prefix]?.removeAll { $0 === listener }
            if self.listeners[prefix]?.isEmpty == true { self.listeners[prefix] = nil }
        }
        self.lengths = Set(self.listeners.keys.map(\.readableBytes)).sorted()
    }

    func onStored(_ name: ObjectName, digest: UInt64, at node: NodeID) {
        guard !self.prefixes(of: name).isEmpty else { return }
        let change = Change(name: name.copied, digest: digest)
        let reporters = (self.reporters[change] ?? []) + [node]
        guard self.service.host.reachableOwners(of: name).allSatisfy({ reporters.contains($0) }) else {
            return self.delay(change, reporters: reporters)
        }
        self.reporters[change] = nil
        self.announce(change)
    }

    func onExpired(_ name: ObjectName) {
        guard !self.prefixes(of: name).isEmpty else { return }
        self.delay(Change(name: name.copied, digest: nil), reporters: [])
    }

    func onTick(at now: Instant) {
        while let first = self.deadlines.first, first.at <= now { self.endOldest() }
    }

    private func delay(_ change: Change, reporters: [NodeID]) {
        guard self.reporters.updateValue(reporters, forKey: change) == nil else { return }
        self.deadlines.append(Deadline(change: change, at: self.service.host.instant.advanced(by: Self.delayMax)))
        self.waiting.bytes += Self.bytes(of: change)
        while self.waiting.bytes > Self.waitingBytesMax { self.endOldest() }
    }

    private func endOldest() {
        let change = self.deadlines.removeFirst().change
        self.waiting.bytes -= Self.bytes(of: change)
        if self.reporters.removeValue(forKey: change) != nil { self.announce(change) }
    }

    private static func bytes(of change: Change) -> Int { change.name.key.readableBytes + 2 * Reservation.itemBytes }

    private func announce(_ change: Change) {
        for prefix in self.prefixes(of: change.name) {
            for listener in self.listeners[prefix] ?? [] {
                listener.broadcast(change.name, prefixLength: prefix.readableBytes, isWrite: change.digest != nil)
            }
        }
    }

    /// The prefixes of a key that have a listener.
    private func prefixes(of name: ObjectName) -> [ByteBuffer] {
        let key = name.key
        return self.lengths.compactMap { key.getSlice(at: key.readerIndex, length: $0) }
            .filter { self.listeners[$0] != nil }
    }
}
