import GyreBase
import NIOCore

/// The keys whose records are known to be corrupt, and when each is due for another attempt to heal it.
struct CorruptKeys {
    private struct Entry {
        var attempts = 0
        var acceptsLoss = false
        /// Identifies the key's current place in `queues`. Its earlier places are skipped.
        var ticket: UInt64 = 0
    }

    /// The maximum number of keys. The scrub finds any others again.
    static let countMax = 65_536
    /// The pause before each attempt. The last one repeats.
    private static let pauses: [TimeSpan] = [.zero, .milliseconds(200), .seconds(1), .seconds(2), .seconds(5)]

    private var entries: [ObjectName: Entry] = [:]
    /// One queue for each pause, so that each is sorted by time.
    private var queues = Self.pauses.map { _ in CircularBuffer<(name: ObjectName, ticket: UInt64, due: Instant)>() }
    private var tickets: UInt64 = 0

    var count: Int { self.entries.count }
    var isEmpty: Bool { self.entries.isEmpty }
    var isFull: Bool { self.entries.count >= Self.countMax }
    var names: [ObjectName] { self.entries.keys.sorted() }
    var tokens: some Sequence<Token> { self.entries.keys.lazy.map(\.token) }

    /// Whether several attempts to heal a key have failed.
    var isBlocked: Bool { self.entries.values.contains { $0.attempts >= Self.pauses.count - 1 } }

    func acceptsLoss(of name: ObjectName) -> Bool { self.entries[name]?.acceptsLoss ?? false }

    /// Adds a key. Returns false if it is known already, or if there is no room.
    mutating func insert(_ name: ObjectName, isHealing: Bool, at now: Instant) -> Bool {
        guard self.entries[name] == nil, !self.isFull else { return false }
        self.schedule(name.copied, Entry(attempts: isHealing ? 1 : 0), at: now)
        return true
    }

    /// Returns whether the key was known.
    mutating func remove(_ name: ObjectName) -> Bool {
        guard self.entries.removeValue(forKey: name) != nil else { return false }
        if self.entries.isEmpty { self = CorruptKeys() }
        return true
    }

    /// Returns a key that is due, and schedules its next attempt.
    mutating func takeDue(at now: Instant) -> ObjectName? {
        for level in self.queues.indices {
            while let (name, ticket, due) = self.queues[level].first, due <= now {
                self.queues[level].removeFirst()
                guard var entry = self.entries[name], entry.ticket == ticket else { continue }
                entry.attempts += 1
                self.schedule(name, entry, at: now)
                return name
            }
        }
        return nil
    }

    /// Makes all keys due, and forgets their earlier attempts.
    mutating func retry(at now: Instant) {
        for level in self.queues.indices { self.queues[level].removeAll() }
        for name in self.names { self.schedule(name, Entry(acceptsLoss: self.acceptsLoss(of: name)), at: now) }
    }

    /// Makes all keys due, and lets their heals settle for the remaining copies.
    mutating func acceptLoss(at now: Instant) {
        self.entries = self.entries.mapValues { _ in Entry(acceptsLoss: true) }
        self.retry(at: now)
    }

    private mutating func schedule(_ name: ObjectName, _ entry: Entry, at now: Instant) {
        self.tickets += 1
        var entry = entry
        entry.ticket = self.tickets
        self.entries[name] = entry
        let level = min(entry.attempts, Self.pauses.count - 1)
        self.queues[level].append((name, entry.ticket, now.advanced(by: Self.pauses[level])))
    }
}
