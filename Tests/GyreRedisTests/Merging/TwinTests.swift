import Foundation
import GyreBase
import GyreCausality
import GyreSimulator
import GyreStorage
import TestSize
import Testing

/// Tests/long/merging runs so many times as many seeds.
private let scale = ProcessInfo.processInfo.environment["TWIN_SCALE"].flatMap { UInt64($0) } ?? 1

@Suite("Merged records show what the twin shows")
struct TwinTests {
    @Test("after each write, merge, round and drop")
    func records() throws {
        for seed in 0..<TestSize.choose(short: 30, long: 100) * scale {
            var owners = try Owners(seed: seed)
            if let text = try owners.run() { throw Difference(description: "seed \(seed) \(text)") }
        }
    }

    @Test("and each planted mistake is caught", arguments: Owners.Mistake.allCases)
    func planted(_ mistake: Owners.Mistake) throws {
        // The rare ones begin at a seed that finds them.
        let first: UInt64 = [.dropSiblings: 544, .dropAtOnce: 144, .oldPartWins: 40, .forgetNumbers: 46][mistake] ?? 0
        let seed = try (first..<first + 3_000).first { seed in
            var owners = try Owners(seed: seed, mistake)
            return try owners.run() != nil
        }
        #expect(seed != nil)
    }

    @Test(
        "on whole nodes, through partitions and restarts", arguments: 0..<TestSize.choose(short: 1, long: 2) * scale,
        [false, true])
    func nodes(_ seed: UInt64, keepsSiblings: Bool) throws {
        let sites = try Sites(seed: seed, keepsSiblings: keepsSiblings)
        for _ in 0..<5 { try sites.runPhase() }
        try sites.heal()
        #expect(sites.withSiblings > 0)
    }

    @Test(
        "in linked regions, through cuts between and inside them",
        arguments: TestSize.choose(short: [[4, 1]], long: [[4, 1], [1, 1, 1]]), 0..<scale)
    func regions(_ nodes: [Int], _ seed: UInt64) throws {
        let sites = try Sites(seed: seed, nodes: nodes)
        try sites.runPhase()
        for _ in 0..<2 { try sites.runPhase(cutting: 1) }
        try sites.runPhase(cutting: nodes.count - 1, isOneWay: true)
        try sites.runPhase()
        try sites.heal()
        #expect(sites.withSiblings > 0)
    }
}

private struct Difference: Error, CustomStringConvertible { let description: String }

/// Simulated nodes in one region or several. The twins hear of each write at its coordinator's disk.
private final class Sites {
    private let regions: LinkedRegions?
    private let clusters: [RedisCluster]
    private let nodes: [(region: Int, node: Int)]
    /// The one that has faults inside, if it has four nodes.
    private var cluster: RedisCluster { self.clusters[0] }
    private var random: SeededRandom
    private let keys = (0..<12).map { "k\($0)" }
    private var twins: [ObjectName: Twin] = [:]
    private var edits: [ObjectName: Edit] = [:]
    private var listed: [RecordDigest?: VersionVector] = [:]
    private(set) var withSiblings = 0
    /// Whether the database has `conflicts=siblings`. The twin then covers keys that keep their type and are never set.
    private let keepsSiblings: Bool

    init(seed: UInt64, nodes: [Int] = [4], keepsSiblings: Bool = false) throws {
        self.keepsSiblings = keepsSiblings
        let regions = nodes.count > 1 ? try LinkedRegions.linked(nodes, seed: seed) : nil
        self.clusters = try regions?.clusters ?? [RedisCluster(nodes: nodes[0], seed: seed, collects: true)]
        self.nodes = nodes.indices.flatMap { region in (0..<nodes[region]).map { (region, $0) } }
        (self.regions, self.random) = (regions, SeededRandom(seed: seed))
        for cluster in self.clusters { cluster.onStaged { [unowned self] in self.note($0, $1) } }
        if keepsSiblings { try self.cluster.keepSiblings() }
    }

    /// The type of a key, or nil if it changes.
    private func kind(ofKey index: Int) -> Shown.Kind? {
        [.string, .set, .hash, self.keepsSiblings ? .string : nil][index % 4]
    }

    private func pass(_ span: TimeSpan, until isDone: () -> Bool = { false }) throws {
        guard let regions = self.regions else { return try self.cluster.wait(span, until: isDone) }
        try regions.wait(span, until: isDone)
    }

    private func records(of name: ObjectName) -> [Siblings] { self.clusters.flatMap { $0.records(of: name) } }

    /// A settlement and a replay both supersede versions without changing what they show.
    private static func isJoin(_ put: Version) -> Bool {
        put.metadata.intent.map { $0.has(.settles) || $0.has(.replays) } ?? false
    }

    private func note(_ request: StorageRequest, _ outcome: StorageOutcome) {
        switch (request, outcome) {
        case (.update(_, let name, let update), .updated(let bytes, _, _, _)),
            (.hint(_, .update(_, let name, let update, _)), .updated(let bytes, _, _, _)):
            guard case .put(let put, let seen, _, let now, _, _, _, _, _, _) = update,
                let record = try? Siblings(encoded: bytes),
                let version = record.versions.first(where: { $0.dot == put.dot }),
                var edit = Self.isJoin(put) ? .settle : self.edits[name]
            else { return }
            switch edit {
            // A node writes its own delete marker when it joins siblings of which nothing is left. That must remove nothing.
            case .add, .set, .expire: if put.metadata.isEnding { edit = .settle }
            case .delete, .remove, .settle: break
            }
            let context = if case .given(let given) = seen { given } else { record.context }
            self.twins[name, default: Twin()].add(edit, version, seen: context, at: now.milliseconds)
        case (.endings, .listed(let page)):
            for entry in page.entries {
                self.listed[entry.digest] = (try? Siblings.context(of: entry.record)) ?? self.listed[entry.digest]
            }
        case (.remove(_, let objects), .removed(let gone)):
            for (object, isGone) in zip(objects, gone) where isGone {
                self.twins[object.name]?.noteDrop(self.listed[object.digest] ?? VersionVector())
            }
        default: break
        }
    }

    /// Cuts the cluster in two, stops a node or does neither, for much longer than the expiry delay.
    func runPhase(cutting region: Int? = nil, isOneWay: Bool = false) throws {
        self.regions?.cut(region, isOneWay: isOneWay)
        let hasFaults = self.nodes.count { $0.region == 0 } == 4
        let (way, other) = (hasFaults ? self.random.below(5) : 4, 1 + Int(self.random.below(3)))
        self.cluster.isolate(way < 3 ? [0, other] : [])
        if way == 3 { try self.cluster.kill(other) }
        try self.pass(.seconds(12))
        for _ in 0..<8 {
            // Expiries are whole seconds, and commands keep away from these: the twin does not know the millisecond of a read.
            let now = self.cluster.clusterTime.milliseconds
            try self.pass(.milliseconds(Int64(1_300 - now % 1_000)))
            let clients = try self.keys.enumerated().map { index, key in
                let end = (now / 1_000 + 5 + self.random.below(self.random.chance(1, in: 2) ? 3 : 40)) * 1_000
                var edit = Edit(self.kind(ofKey: index), end: end, &self.random)
                if self.keepsSiblings, case .set(let value, _) = edit { edit = .add(.string, "", value) }
                let (region, node) = self.nodes[Int(self.random.below(UInt64(self.nodes.count)))]
                self.edits[try name(key)] = edit
                let client = self.clusters[region].connect(way == 3 && node == other ? 0 : node)
                client.send([edit.command(key)])
                return client
            }
            try self.pass(.seconds(20)) { clients.allSatisfy(\.isAnswered) }
            try self.check()
        }
        if way == 3 { try self.cluster.start(other) }
    }

    private func check() throws {
        let now = self.cluster.clusterTime
        for (index, key) in self.keys.enumerated() {
            let records = self.records(of: try name(key))
            for record in records + [records.reduce(into: Siblings()) { $0.merge($1) }] {
                if record.versions.count > 1 { self.withSiblings += 1 }
                if let text = self.twins[try name(key)]?.difference(
                    self.keepsSiblings ? record.kept(at: now) : record.merged(at: now), at: now.milliseconds,
                    changesType: self.kind(ofKey: index) == nil)
                {
                    throw Difference(description: "\(key) \(text)")
                }
            }
        }
    }

    /// All owners end equal and have every write, and after a flush nothing stays.
    func heal() throws {
        self.cluster.isolate([])
        self.regions?.cut(nil)
        let names = try self.keys.map(name)
        func wait(until isSo: ([Siblings]) -> Bool) throws {
            for _ in 0..<120 where !names.map(self.records).allSatisfy(isSo) {
                try self.pass(.seconds(1))
            }
            let rest = names.map(self.records).filter { !isSo($0) }
            #expect(rest.isEmpty)
        }
        try self.pass(.seconds(15))
        try wait { Set($0).count == 1 }
        try self.check()
        for name in names { #expect(self.twins[name]?.hasAllCommands(self.records(of: name)[0].context) == true) }
        let client = self.cluster.connect()
        for (command, reply) in [("FLUSHDB", "+OK"), ("DBSIZE", ":0")] {
            client.send([command])
            try self.pass(.seconds(60)) { client.isAnswered }
            #expect(client.take() == reply)
        }
        try wait { $0.allSatisfy(\.isEmpty) }
    }
}
