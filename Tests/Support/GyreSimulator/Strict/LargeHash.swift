import GyreBase
import GyreCausality
import GyreRedis
import NIOCore

/// Changes a hash that exceeds the run's threshold for large collections, so that its journal is trimmed under faults
/// (INV 39).
///
/// A field is set once and removed at most once. A read must find it if its write was acknowledged before the read
/// began and no removal has begun since, and must not find it after an acknowledged removal.
final class LargeHash {
    /// The known state of a field.
    private enum State {
        case beingSet
        case present
        case beingRemoved
        case removed
    }

    static let limits = CollectionLimits(largeAboveBytes: 512, bytesMax: 1 << 20)
    private static let key = "large"
    private static let interval = TimeSpan.milliseconds(60)
    /// The number of fields that the hash should have. The older half is never removed, so each trim of the journal
    /// must copy those fields.
    private static let fieldsKept = 16
    private static let value = String(repeating: "v", count: 40)

    private unowned let world: SimWorld
    private var random: SeededRandom
    private var fields: [State] = []
    private var incrementsSent = 0
    /// The replies to the increments, which must all differ.
    private var sums: Set<Int64> = []
    private var nextAt = Instant.start

    init(_ world: SimWorld) {
        self.world = world
        self.random = SeededRandom(seed: world.options.seed).split("large hash")
    }

    /// Sends a command through any node, unless the previous one was sent recently.
    func sendIfDue() {
        let now = self.world.queue.now
        guard now >= self.nextAt else { return }
        self.nextAt = now.advanced(by: Self.interval)
        let hosts = self.world.members.compactMap { $0.incarnation?.redis }.filter(\.servesClients)
        guard let host = hosts.randomElement(using: &self.random) else { return }
        let present = self.fields.indices.filter { self.fields[$0] == .present }
        let roll = self.random.below(10)
        if present.count < Self.fieldsKept {
            self.add(count: present.isEmpty ? Self.fieldsKept : 2, at: host)
        } else if roll < 5, let field = present.dropFirst(Self.fieldsKept / 2).randomElement(using: &self.random) {
            self.fields[field] = .beingRemoved
            self.write("HDEL \(Self.key) \(field)", at: host) { _ in self.fields[field] = .removed }
        } else if roll < 8 {
            self.increment(at: host)
        } else {
            self.read(at: host) { _ in }
        }
    }

    /// Reads the hash through each of the machines. No read may fail.
    func check(through machines: [SimNode]) throws(Violation) {
        for host in machines.compactMap({ $0.incarnation?.redis }) {
            var reply: Reply?
            self.read(at: host) { reply = $0 }
            try self.world.run(until: self.world.queue.now.advanced(by: .seconds(30)), isDone: { reply != nil })
            guard case .map? = reply else {
                throw Violation(
                    "availability", "the large hash cannot be read at node \(host.index): \(reply ?? .null)")
            }
        }
        if self.world.latest(Self.key)?.journalStart.length ?? 0 > 0 { self.world.mark(.trimmed) }
    }

    private func add(count: Int, at host: SimRedisHost) {
        // Limit the fields with unacknowledged writes, which would otherwise fill the hash.
        guard self.fields.count(where: { $0 == .beingSet }) < 8 * Self.fieldsKept else {
            return self.increment(at: host)
        }
        let new = self.fields.count..<self.fields.count + count
        self.fields += new.map { _ in .beingSet }
        self.write("HSET \(Self.key) " + new.map { "\($0) \(Self.value)" }.joined(separator: " "), at: host) { _ in
            for field in new { self.fields[field] = .present }
        }
    }

    private func increment(at host: SimRedisHost) {
        self.incrementsSent += 1
        self.write("HINCRBY \(Self.key) sum 1", at: host) { sum throws(Violation) in
            guard self.sums.insert(sum).inserted else {
                throw Violation("INV 39", "two increments in the large hash returned \(sum)")
            }
        }
    }

    /// Sends a write by itself or in a transaction with another key. `acknowledged` gets its integer reply.
    private func write(
        _ command: String, at host: SimRedisHost, acknowledged: @escaping (Int64) throws(Violation) -> Void
    ) {
        let commands = self.random.chance(1, in: 4) ? ["MULTI", command, "INCR large:count", "EXEC"] : [command]
        host.connect().send(commands) { replies throws(Violation) in
            let reply = replies[commands.count - 1]
            if case .integer(let number) = reply.items?.first ?? reply { return try acknowledged(number) }
            guard self.world.plan.faults.isEmpty else { return }
            throw Violation("availability", "\(command.prefix(20)) failed although there is no fault: \(reply)")
        }
    }

    private func read(at host: SimRedisHost, then: @escaping (Reply) -> Void) {
        let before = self.fields
        let sumLeast = self.sums.max() ?? 0
        host.connect().send(["HGETALL \(Self.key)"]) { replies throws(Violation) in
            then(replies[0])
            guard case .map(let pairs) = replies[0] else { return }
            var found: [String: Reply] = [:]
            for case (.bulk(let name), let value) in pairs { found[String(buffer: name)] = value }
            for (field, state) in before.enumerated() {
                if found["\(field)"] == nil, state == .present, self.fields[field] == .present {
                    throw Violation("INV 39", "field \(field) of the large hash is lost")
                }
                if found["\(field)"] != nil, state == .removed {
                    throw Violation("INV 39", "field \(field) of the large hash reappeared after it was removed")
                }
            }
            let sum = found["sum"]?.number ?? 0
            guard sum >= sumLeast, sum <= self.incrementsSent else {
                throw Violation("INV 39", "the sum in the large hash is \(sum), but \(sumLeast) was acknowledged")
            }
        }
    }
}
