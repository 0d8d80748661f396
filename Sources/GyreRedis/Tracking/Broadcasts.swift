import GyreBase
import GyreExecutor
import NIOCore

/// The prefixes of the clients in `BCAST` mode, and the changes that have not been announced to them yet.
///
/// Such a client may read a key again on any connection, so a change is announced only when every owner has it.
final class Broadcasts {
    /// A write to a key, identified by the digest of the new record, or an expiry if `digest` is nil.
    private struct Change: Hashable {
        let name: ObjectName
        let digest: UInt64?
    }

    private struct Deadline {
        let change: Change
        let at: Instant
    }

    /// The maximum number of distinct prefixes on one node.
    static let prefixesMax = 4_096
    /// How long a change waits for the reports of the other owners, and an expiry for the clocks of other nodes.
    private static let delayMax = TimeSpan.milliseconds(100)
    /// The maximum size of the waiting changes. Beyond it, the oldest are announced at once.
    private static let waitingBytesMax = 8 << 20

    private unowned let service: RedisService
    private var listeners: [ByteBuffer: OrderedObjectSet<Tracker>] = [:]
    /// The different lengths of the prefixes, ascending.
    private var lengths: [Int] = []
    /// How many prefixes have each length.
    private var prefixCounts: [Int: Int] = [:]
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
        for prefix in prefixes {
            if self.listeners[prefix] == nil { self.count(prefix, change: 1) }
            self.listeners[prefix, default: OrderedObjectSet()].append(listener)
        }
        self.updateLengths()
    }

    func remove(_ listener: Tracker) {
        for prefix in listener.prefixes {
            self.listeners[prefix]?.remove(listener)
            guard self.listeners[prefix]?.isEmpty == true else { continue }
            self.listeners[prefix] = nil
            self.count(prefix, change: -1)
        }
        self.updateLengths()
    }

    private func count(_ prefix: ByteBuffer, change: Int) {
        let count = self.prefixCounts[prefix.readableBytes, default: 0] + change
        self.prefixCounts[prefix.readableBytes] = count > 0 ? count : nil
    }

    /// Recomputes `lengths`. Each caller either adds or removes prefixes, never both, so the set of lengths has changed
    /// only if its size has.
    private func updateLengths() {
        if self.lengths.count != self.prefixCounts.count { self.lengths = self.prefixCounts.keys.sorted() }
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
            for listener in self.listeners[prefix] ?? OrderedObjectSet() {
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
