import GyreBase
import GyreCausality
import GyreClient
import GyreMessages
import GyreRedis
import NIOCore

/// Brings keys of a source and of the cluster together, and remembers what it has copied: the proof that it may replace a key later. One owner.
final class KeyCopier {
    private struct Note {
        var copied: Fingerprint?
        /// The last pass in which the source had the key.
        var pass: Int
    }

    private struct Item {
        let key: SourceKey
        let value: RedisValue?
        let expiry: UInt64?
        var copied: Fingerprint?
        var outcome: ImportTally.Outcome?
    }

    /// Batches that are under way while the next is read.
    private static let batchesMax = 4

    var rule = ImportRule()
    /// Databases that had no keys. What is put there supersedes nothing and loses to a client's write, so the next pass need not read first.
    var empty = Set<Int>()
    /// Those in which the source has had keys, or the one that was named.
    private(set) var databases = Set<Int>()
    private let only: Int?
    private let cluster: RedisDatabases
    private var notes: [UInt128: Note] = [:]
    private var passes = 0

    init(_ cluster: RedisDatabases, only database: Int?) { (self.cluster, self.only) = (cluster, database) }

    func use(_ database: Int) async throws {
        if self.databases.insert(database).inserted { try await self.cluster.checkBucket(of: database) }
    }

    /// Goes through all keys of the source, and then through those that only the cluster has.
    func pass(over source: any KeySource, writes: Bool, progress: @escaping (ImportTally) -> Void) async throws
        -> ImportTally
    {
        try await self.pass(writes: writes, progress: progress) { take in
            try await source.read(take)
            for database in self.databases.subtracting(self.empty).sorted() {
                try await self.cluster.list(database) { keys in
                    let unseen = keys.filter { self.notes[$0.digest]?.pass != self.passes }
                    if let server = source as? SourceServer {
                        // A scan misses keys that come while it runs.
                        try await server.read(unseen, take)
                    } else {
                        try await take(unseen.map { SourceEntry($0) { nil } })
                    }
                    return true
                }
            }
        }
    }

    /// Goes through the keys that `feed` hands over, each once.
    func pass(
        writes: Bool, progress: @escaping (ImportTally) -> Void,
        feed: (@escaping ([SourceEntry]) async throws -> Void) async throws -> Void
    ) async throws -> ImportTally {
        self.passes += 1
        defer { self.empty = [] }
        var (tally, running) = (ImportTally(), [Task<[Item], any Error>]())
        func collect(leaving count: Int) async throws {
            while running.count > count {
                for item in try await running.removeFirst().value {
                    let isGone = item.value == nil && item.copied == nil
                    self.notes[item.key.digest] = isGone ? nil : Note(copied: item.copied, pass: self.passes)
                    if let outcome = item.outcome { tally.add(item.key, outcome) }
                }
                progress(tally)
            }
        }
        try await feed { entries in
            let items = try await self.admit(entries, &tally)
            let (cluster, rule, isBlind) = (
                self.cluster, self.rule, items.allSatisfy { self.empty.contains($0.key.database) }
            )
            running.append(
                Task { try await Self.settle(items, in: cluster, by: rule, isBlind: isBlind, writes: writes) })
            try await collect(leaving: Self.batchesMax)
        }
        try await collect(leaving: 0)
        return tally
    }

    private func admit(_ entries: [SourceEntry], _ tally: inout ImportTally) async throws -> [Item] {
        var items: [Item] = []
        for entry in entries where self.only ?? entry.key.database == entry.key.database {
            let (key, digest) = (entry.key, entry.key.digest)
            let note = self.notes[digest]
            guard note?.pass != self.passes else { continue }
            switch entry.value {
            case .failure(let reason):
                tally.add(key, note?.copied == nil ? .unsupported : .different, reason: reason)
            case .success(nil) where !self.databases.contains(key.database) || key.key.readableBytes == 0: continue
            case .success(let value):
                if !self.databases.contains(key.database) { try await self.use(key.database) }
                items.append(Item(key: key, value: value, expiry: entry.expiry, copied: note?.copied))
            }
            self.notes[digest] = Note(copied: note?.copied, pass: self.passes)
        }
        return items
    }

    private static func settle(
        _ batch: [Item], in cluster: RedisDatabases, by rule: ImportRule, isBlind: Bool, writes: Bool
    )
        async throws -> [Item]
    {
        var (items, requests) = (batch, [ClientRequest]())
        var long: [(item: Item, list: Collection, context: VersionVector)] = []
        func judge(_ place: Int, _ found: RedisDatabases.Found) throws {
            let (item, now) = (items[place], found.time)
            let wanted = Fingerprint(item.value, expiry: item.expiry, at: now)
            let held = Fingerprint(found.value, expiry: found.expiry, at: now)
            switch rule.verdict(source: wanted, cluster: held, copied: item.copied, isOwn: found.isOwn, at: now) {
            case .equal:
                items[place].copied = held ?? wanted
                items[place].outcome = wanted != nil ? .equal : item.value != nil ? .expired : nil
            case .outdated:
                items[place].outcome = wanted == nil ? .deleted : .written
                guard writes else { return }
                items[place].copied = wanted
                if wanted != nil, case .collection(let list) = item.value, SealingRule().isDue(list) {
                    return long.append((item, list, found.context))
                }
                requests.append(
                    try cluster.write(
                        item.key, wanted == nil ? nil : item.value, expiry: item.expiry, over: found.context))
            case .conflict: items[place].outcome = .conflict
            case .changedHere: items[place].outcome = .changedHere
            case .onlyHere: items[place].outcome = .onlyHere
            }
        }
        if isBlind {
            let nothing = RedisDatabases.Found(time: cluster.now)
            for place in items.indices { try judge(place, nothing) }
        } else {
            try await cluster.read(items.map(\.key), judge)
        }
        do { _ = try await cluster.call(requests) } catch let error as GyreError
            where isBlind && error.name == "tooLarge"
        {
            // A deleted or expired key has left a record, and siblings have a lower limit than one collection. A write that has read replaces it.
            return try await Self.settle(batch, in: cluster, by: rule, isBlind: false, writes: writes)
        }
        for (item, list, context) in long {
            try await cluster.store(long: list, item.key, expiry: item.expiry, over: context)
        }
        return items
    }
}

extension SourceKey {
    /// Stands for the key where millions are remembered.
    var digest: UInt128 {
        UInt128(StableHash.xxh3(self.key, seed: UInt64(self.database))) << 64
            | UInt128(UInt(bitPattern: self.hashValue))
    }
}
