import GyreBase
import GyreCausality
import GyreClient
import GyreImportExport
import GyreMessages
import GyreRedis
import NIOCore

/// Compares the keys of a source with the cluster, and copies those that differ. It remembers a fingerprint of each
/// copied value, so that it can later replace its own copies without replacing a client's write. Not thread-safe.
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
        /// The error with which reading or writing the key in the cluster failed, if any.
        var failure: KeyFailure?
    }

    /// A write that a batch needs.
    private struct Change {
        let place: Int
        /// Nil for a delete.
        let wanted: Fingerprint?
        let version: KeyVersion
        let wasAbsent: Bool
        /// Whether the user allows this write to replace what clients have written.
        let overwrites: Bool
    }

    private struct KeyFailure {
        let reason: String
        let isDenied: Bool

        /// Returns nil for an error that would affect other keys as well.
        init?(_ error: any Error) {
            switch error {
            case let error as GyreError where error.concernsOneKey:
                self.reason = "\(error.name): \(error.message)"
                self.isDenied = error.isDenied
            case let error as CommandFailure:
                self.reason = error.message
                self.isDenied = false
            default: return nil
            }
        }
    }

    /// The maximum number of batches in flight while the next batch is read.
    private static let batchesMax = 4

    var rule = ImportRule()
    /// The databases that had no keys in the cluster. The next pass writes to them without reading first. That is safe
    /// because such a write replaces no existing value, and a concurrent client write wins over it.
    var empty = Set<Int>()
    /// The databases in which the source has had keys, or the database that the user named.
    private(set) var databases = Set<Int>()
    private(set) var outstanding = OutstandingKeys()
    /// Whether the cluster has refused a key for lack of a permission.
    private(set) var wasDenied = false
    /// The number of confirmed writes and deletes in all passes; nil until a pass that writes has begun.
    private(set) var changeCount: Int?
    private let scope: SourceScope
    private let skipsUnsupported: Bool
    private let cluster: RedisDatabases
    private var notes: [UInt128: Note] = [:]
    private var passes = 0

    init(_ cluster: RedisDatabases, scope: SourceScope, skipsUnsupported: Bool) {
        self.cluster = cluster
        self.scope = scope
        self.skipsUnsupported = skipsUnsupported
    }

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
                        // Ask the server for these keys directly, because SCAN can miss keys that are created while it
                        // runs.
                        try await server.read(unseen, take)
                    } else {
                        try await take(unseen.map { SourceEntry($0) { nil } })
                    }
                    return true
                }
            }
            // Recheck outstanding keys that neither the source nor the cluster listed. The source may have deleted
            // them.
            let unseen = self.outstanding.keys.filter { self.notes[$0.digest]?.pass != self.passes }
            try await (source as? SourceServer)?.read(unseen, take)
        }
    }

    /// Processes each key that `feed` supplies, ignoring duplicates.
    func pass(
        writes: Bool, progress: @escaping (ImportTally) -> Void,
        feed: (@escaping ([SourceEntry]) async throws -> Void) async throws -> Void
    ) async throws -> ImportTally {
        self.passes += 1
        if writes, self.changeCount == nil { self.changeCount = 0 }
        defer { self.empty = [] }
        var (tally, running) = (ImportTally(), [Task<[Item], any Error>]())
        func collect(leaving count: Int) async throws {
            while running.count > count {
                for item in try await running.removeFirst().value { self.record(item, writes: writes, in: &tally) }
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

    private func record(_ item: Item, writes: Bool, in tally: inout ImportTally) {
        let isGone = item.value == nil && item.copied == nil
        self.notes[item.key.digest] = isGone ? nil : Note(copied: item.copied, pass: self.passes)
        if item.failure?.isDenied == true { self.wasDenied = true }
        var failure = item.failure?.reason
        // If an earlier write of the key failed, report that failure as the cause of the difference.
        if !writes, item.outcome == .written || item.outcome == .deleted,
            case .failed(let reason) = self.outstanding[item.key]
        {
            failure = reason
        }
        if let failure {
            self.outstanding[item.key] = .failed(failure)
            tally.add(item.key, .failed, reason: failure)
            return
        }
        if writes, item.outcome == .written || item.outcome == .deleted {
            self.changeCount = (self.changeCount ?? 0) + 1
        }
        if item.outcome == .conflict {
            self.outstanding[item.key] = item.copied == nil ? .conflict : .superseded
        } else if !self.outstanding.isEmpty {
            self.outstanding[item.key] = nil
        }
        if let outcome = item.outcome { tally.add(item.key, outcome) }
    }

    private func admit(_ entries: [SourceEntry], _ tally: inout ImportTally) async throws -> [Item] {
        var items: [Item] = []
        for entry in entries where self.scope.contains(entry.key) {
            let (key, digest) = (entry.key, entry.key.digest)
            let note = self.notes[digest]
            guard note?.pass != self.passes else { continue }
            switch entry.value {
            case .failure(.unsupported(let reason)):
                // If the key was copied before, that copy is now outdated, even with --skip-unsupported.
                let wasCopied = note?.copied != nil
                tally.add(key, wasCopied ? .different : .unsupported, reason: reason.description)
                self.outstanding[key] = wasCopied || !self.skipsUnsupported ? .unsupported : nil
            case .failure(.unreadable(let reason)):
                tally.add(key, .failed, reason: reason)
                self.outstanding[key] = .failed(reason)
            case .success(nil) where !self.mayBeInCluster(key):
                self.outstanding[key] = nil
                continue
            case .success(let value):
                if !self.databases.contains(key.database) { try await self.use(key.database) }
                items.append(Item(key: key, value: value, expiry: entry.expiry, copied: note?.copied))
            }
            self.notes[digest] = Note(copied: note?.copied, pass: self.passes)
        }
        return items
    }

    private func mayBeInCluster(_ key: SourceKey) -> Bool {
        self.databases.contains(key.database) && (1...ObjectName.keyBytesMax).contains(key.key.readableBytes)
    }

    /// Compares a batch with the cluster and writes what is outdated. A key that fails does not stop the others.
    private static func settle(
        _ batch: [Item], in cluster: RedisDatabases, by rule: ImportRule, isBlind: Bool, writes: Bool,
        attempt: Int = 1
    )
        async throws -> [Item]
    {
        var items = batch
        var changes: [Change] = []
        func judge(_ place: Int, _ found: RedisDatabases.Found) {
            let (item, now) = (items[place], found.time)
            let wanted = Fingerprint(item.value, expiry: item.expiry, at: now)
            let stored = Fingerprint(found.value, expiry: found.expiry, at: now)
            switch rule.verdict(source: wanted, cluster: stored, copied: item.copied, isOwn: found.isOwn, at: now) {
            case .equal:
                items[place].copied = stored ?? wanted
                items[place].outcome = wanted != nil ? .equal : item.value != nil ? .expired : nil
            case .outdated:
                items[place].outcome = wanted == nil ? .deleted : .written
                guard writes else { return }
                let overwrites = item.copied == nil && (wanted == nil ? rule.prunes : rule.overwrites)
                changes.append(
                    Change(
                        place: place, wanted: wanted, version: found.version, wasAbsent: found.isAbsent,
                        overwrites: overwrites))
            case .conflict: items[place].outcome = .conflict
            case .changedHere: items[place].outcome = .changedHere
            case .onlyHere: items[place].outcome = .onlyHere
            }
        }
        if isBlind {
            let nothing = RedisDatabases.Found(time: cluster.now)
            for place in items.indices { judge(place, nothing) }
        } else {
            do {
                try await cluster.read(items.map(\.key), judge)
            } catch {
                guard let failure = KeyFailure(error) else { throw error }
                if items.count == 1 {
                    items[0].failure = failure
                    return items
                }
                // Nothing has been written yet, so halving the batch finds the keys that cannot be read.
                let halves = [batch[..<(batch.count / 2)], batch[(batch.count / 2)...]]
                items = []
                for half in halves {
                    items += try await Self.settle(Array(half), in: cluster, by: rule, isBlind: false, writes: writes)
                }
                return items
            }
        }
        let errors = try await Self.write(changes, of: batch, to: cluster)
        for change in changes {
            let place = change.place
            guard let error = errors[place] else {
                items[place].copied = change.wanted
                continue
            }
            // A write without a read becomes a sibling of any deleted or expired version, and so has a lower size
            // limit. Retry with a read after that error, or if a client has created the key.
            let code = (error as? GyreError)?.code
            if isBlind && code == .tooLarge || code == .exists && attempt < LoadMode.attemptsMax {
                items[place] = try await Self.settle(
                    [batch[place]], in: cluster, by: rule, isBlind: false, writes: true, attempt: attempt + 1)[0]
            } else {
                guard let failure = KeyFailure(error) else { throw error }
                items[place].failure = failure
            }
        }
        return items
    }

    /// Writes the changes, and returns the errors of individual keys by their index in the batch.
    private static func write(_ changes: [Change], of batch: [Item], to cluster: RedisDatabases) async throws
        -> [Int: any Error]
    {
        var errors: [Int: any Error] = [:]
        var requests: [ClientRequest] = []
        var places: [Int] = []
        for change in changes {
            let item = batch[change.place]
            let value = change.wanted == nil ? nil : item.value
            let name = try RedisDatabases.name(item.key)
            let mode = try await cluster.mode(for: name, wasAbsent: change.wasAbsent, overwrites: change.overwrites)
            guard case .collection(let list) = value, SealingRule().isDue(list) else {
                requests.append(cluster.write(name, value, expiry: item.expiry, over: change.version, mode: mode))
                places.append(change.place)
                continue
            }
            do {
                try await cluster.store(long: list, name, expiry: item.expiry, over: change.version, mode: mode)
            } catch let error where KeyFailure(error) != nil {
                errors[change.place] = error
            }
        }
        for (place, result) in zip(places, try await cluster.results(of: requests)) {
            if case .failure(let error) = result { errors[place] = error }
        }
        return errors
    }
}

extension SourceKey {
    /// A 128-bit hash that represents the key in tables with millions of entries.
    var digest: UInt128 {
        UInt128(StableHash.xxh3(self.key, seed: UInt64(self.database))) << 64
            | UInt128(UInt(bitPattern: self.hashValue))
    }
}
