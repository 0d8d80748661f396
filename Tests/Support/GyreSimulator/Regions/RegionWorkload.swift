import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import GyreRedis
import GyreStorage
import NIOCore

/// Clients in all regions, and the checks that every region reflects their writes (INV 28).
final class RegionWorkload {
    /// The known state of a member or key that is written only once.
    private enum Fate { case unknown, there, gone }

    private var random: SeededRandom
    private let expires: Bool
    private var number = 0
    private var counters = Array(repeating: (least: 0, most: 0), count: 4)
    private var (members, strings, objects): ([Int: Fate], [Int: Fate], [Int: Fate]) = ([:], [:], [:])
    private var (jobs, unansweredPops) = (Set<String>(), 0)
    private var popped: Set<String> = []
    private let shared: SharedCollections

    init(random: SeededRandom, expires: Bool) {
        self.random = random
        self.expires = expires
        self.shared = SharedCollections(random: random.split("shared collections"), expires: expires)
    }

    private static func object(_ number: Int) -> ObjectName? {
        try? ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "o\(number)"))
    }

    /// Draws the number of a member or key that is known to exist, usually one of the two newest.
    private func draw(_ fates: [Int: Fate]) -> Int? {
        fates.filter { $0.value == .there }.keys.sorted().suffix(self.random.chance(3, in: 4) ? 2 : .max).randomElement(
            using: &self.random)
    }

    /// Sends one random request.
    func act(at host: SimRedisHost) {
        func send(_ commands: String..., then: @escaping (Reply) -> Void) {
            host.connect().send(commands) { if let reply = $0.last, !reply.isErrorReply { then(reply) } }
        }
        self.shared.act(at: host)
        self.number += 1
        let (new, index) = (self.number, Int(self.random.below(3)))
        switch self.random.below(14) {
        case 0:
            self.counters[index].most += 1
            send("INCR c\(index)") { _ in self.counters[index].least += 1 }
        case 1:
            for one in [index, 3] { self.counters[one].most += 1 }
            send("MULTI", "INCR c\(index)", "INCR c3", "EXEC") { reply in
                guard case .array(let replies) = reply else { return }
                for (one, reply) in zip([index, 3], replies) where !reply.isErrorReply { self.counters[one].least += 1 }
            }
        case 2, 3: send("SADD s\(new % 2) m\(new)") { _ in self.members[new] = .there }
        case 4:
            guard let old = self.draw(self.members) else { return }
            self.members[old] = .unknown
            send("SREM s\(old % 2) m\(old)") { self.members[old] = $0 == .integer(1) ? .gone : .unknown }
        case 5, 6: send("RPUSH q job-\(new)") { _ in self.jobs.insert("job-\(new)") }
        case 7:
            self.unansweredPops += 2
            send("LPOP q 2") { reply in
                self.unansweredPops -= 2
                if case .array(let all) = reply {
                    for case .bulk(let job) in all { self.popped.insert(String(buffer: job)) }
                }
            }
        case 8, 9: send("SET k\(new) v") { _ in self.strings[new] = .there }
        case 10:
            guard let old = self.draw(self.strings) else { return }
            self.strings[old] = .unknown
            send(self.expires && old % 3 == 0 ? "EXPIRE k\(old) 2" : "DEL k\(old)") {
                self.strings[old] = $0 == .integer(1) ? .gone : .unknown
            }
        case 11, 12:
            guard let name = Self.object(new) else { return }
            host.ask(
                .put(
                    PutRequest(
                        id: RequestID(client: 1, sequence: UInt64(new)), name: name, seen: .blind, value: name.key)),
                timeout: .seconds(3)
            ) {
                if case .stored = $0 { self.objects[new] = .there }
            }
        default:
            if let old = self.draw(self.objects) {
                self.delete(old, RequestID(client: 1, sequence: UInt64(new)), at: host)
            }
        }
    }

    private func delete(_ old: Int, _ id: RequestID, at host: SimRedisHost) {
        guard let name = Self.object(old) else { return }
        host.ask(.get(GetRequest(name: name)), timeout: .seconds(3)) { response in
            guard case .found(let record) = response, let context = try? Siblings.context(of: record) else { return }
            self.objects[old] = .unknown
            host.ask(.delete(DeleteRequest(id: id, name: name, seen: .given(context))), timeout: .seconds(3)) {
                if case .stored = $0 { self.objects[old] = .gone }
            }
        }
    }

    /// Checks the merged contents of a region's disks. A lagging owner within the region is not a violation here.
    func check(_ world: SimWorld) throws(Violation) {
        let now = world.witness?.incarnation?.redis?.clusterTime ?? WallTime(milliseconds: 0)
        func shown(_ key: String) -> Version? {
            (try? ObjectName(bucket: Database.buckets[0], key: ByteBuffer(string: key))).flatMap {
                world.joined($0).merged(at: now).versions.first
            }
        }
        func require(_ fates: [Int: Fate], _ letter: String, isThere: (Int) -> Bool) throws(Violation) {
            guard let wrong = fates.keys.sorted().first(where: { fates[$0] == (isThere($0) ? .gone : .there) }) else {
                return
            }
            throw Violation(
                "INV 28",
                "\(world.plan.regions.name) "
                    + "\(isThere(wrong) ? "still has the deleted" : "is missing the acknowledged") "
                    + "item \(letter)\(wrong)"
            )
        }
        for (index, range) in self.counters.enumerated() {
            let sum = Int(shown("c\(index)").flatMap { Counter.number($0.value) } ?? 0)
            guard (range.least...range.most).contains(sum) else {
                throw Violation(
                    "INV 28",
                    "counter c\(index) is \(sum) in \(world.plan.regions.name), outside the expected range \(range)")
            }
        }
        try self.shared.check(in: world.plan.regions.name) { shown($0).flatMap { Collection($0) } }
        let sets = ["s0", "s1"].map { shown($0).flatMap { Collection($0) } }
        try require(self.members, "m") { sets[$0 % 2]?.value(of: ByteBuffer(string: "m\($0)"), at: 0) != nil }
        try require(self.strings, "k") { shown("k\($0)") != nil }
        try require(self.objects, "o") { Self.object($0).map { !world.joined($0).versions.isEmpty } ?? false }
    }

    /// Checks the reply to an `LRANGE` of the whole queue.
    func check(queue reply: String) throws(Violation) {
        let lost = self.jobs.subtracting(self.popped).subtracting(reply.split(separator: " ").map(String.init))
        guard reply.hasPrefix("*"), lost.count <= self.unansweredPops else {
            throw Violation("INV 28", "the queue is missing \(lost.sorted()): \(reply.prefix(200))")
        }
    }
}

extension SimWorld {
    /// The merge of all members' records and hints for an object.
    func joined(_ name: ObjectName) -> Siblings {
        self.members.flatMap { $0.disk.knowledge(name) }.reduce(into: Siblings()) { $0.merge($1) }
    }

    /// The names of all objects on the members' disks, sorted.
    var storedNames: [ObjectName] { Set(self.members.flatMap(\.disk.engine.allPlaces).map(\.name)).sorted() }
}

extension Reply {
    var isErrorReply: Bool { if case .error = self { true } else { false } }
}
