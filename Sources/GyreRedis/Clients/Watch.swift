import GyreBase
import GyreCausality
import GyreExecutor
import GyreMessages
import NIOCore

/// The versions of the keys that a client watches. The reads that `WATCH` starts record them asynchronously.
final class Watch {
    private let all: Watches
    private(set) var names: Set<ObjectName> = []
    fileprivate var versions: [ObjectName: KeyVersion] = [:]
    /// Whether a `WATCH` was refused, or a key is known to have changed. `EXEC` must not run then.
    var isBroken = false
    /// Whether this is a placeholder for a watch that was discarded because it was open for too long.
    var isExpired = false
    /// The number of reads in flight that check for a missed write. `EXEC` must not run until they finish.
    fileprivate var doubts = 0
    /// The memory used by the watch.
    private(set) var keptBytes = 0

    init(_ all: Watches) {
        self.all = all
        all.open[ObjectIdentifier(self)] = Watches.Entry(watch: self)
    }

    deinit { self.all.open[ObjectIdentifier(self)] = nil }

    /// Adds keys, and returns those that are new.
    func add(_ keys: [ByteBuffer], in bucket: ByteBuffer) throws -> [ObjectName] {
        let wasBroken = self.isBroken
        self.isBroken = true
        let new = Set(try keys.map { try Database.name(bucket, $0) }.filter { !self.names.contains($0) })
        guard self.names.count + new.count <= TransactionLimits.keysMax else {
            throw ReplyError("ERR a connection can watch at most \(TransactionLimits.keysMax) keys")
        }
        let kept = new.sorted().map(\.copied)
        self.names.formUnion(kept)
        self.keptBytes += new.reduce(0) { $0 + $1.key.readableBytes + Reservation.itemBytes }
        self.isBroken = wasBroken
        return kept
    }

    /// Records the keys that `WATCH` or a later read has found, and breaks the watch if the reads disagree.
    ///
    /// The reads of a pipeline run concurrently, and a read without a lock may return an older value. The watched value
    /// could therefore be current at `EXEC` although the client has read a different one.
    func observe(_ keys: [KeyState]) {
        for key in keys where self.names.contains(key.name) {
            let earlier = self.versions[key.name] ?? key.version
            // `isChanged` misses the loss of a sibling, so an existing key must have exactly the same version. The
            // version of a missing key may differ merely because its tombstone was collected.
            if key.isChanged(since: earlier) || key.stamp != nil && key.version != earlier { self.isBroken = true }
            self.versions[key.name] = earlier
        }
    }

    /// Whether any watched key may have changed. All watched keys must be in the transaction.
    func isChanged(in transaction: borrowing Transaction) -> Bool {
        if self.isBroken || self.doubts > 0 { return true }
        for name in self.names {
            guard let key = transaction.key(named: name), let version = self.versions[name] else { return true }
            if key.isChanged(since: version) { return true }
        }
        return false
    }
}

/// The watches of all clients of a node.
final class Watches {
    fileprivate struct Entry { unowned let watch: Watch }

    fileprivate var open: [ObjectIdentifier: Entry] = [:]

    /// Checks the watches against tombstones that are about to be collected. A tombstone that a watch has not seen is
    /// the only evidence that its missing key was set and deleted again.
    func onCollecting(_ marks: [TombstoneMark], in service: RedisService) {
        guard !self.open.isEmpty else { return }
        let digests = Dictionary(marks.map { ($0.token, $0.digest) }) { first, _ in first }
        var doubted: [ObjectName: [Watch]] = [:]
        for entry in self.open.values {
            for (name, version) in entry.watch.versions {
                guard let digest = digests[name.token] else { continue }
                let isKnown = [version.context, .ofAbsence].contains { context in
                    digest == Siblings.hash(Siblings(context: context, sorted: []).encoded, seed: name.token.rawValue)
                }
                guard !isKnown else { continue }
                if !version.context.isEmpty, service.host.usesBallots(in: name.bucket) {
                    doubted[name, default: []].append(entry.watch)
                } else {
                    entry.watch.isBroken = true
                }
            }
        }
        self.check(doubted, in: service)
    }

    /// Reads the tombstones of strict keys before garbage collection removes them. Their digests cannot be compared,
    /// because they include a ballot, which a watch does not know.
    private func check(_ doubted: [ObjectName: [Watch]], in service: RedisService) {
        for watch in doubted.values.joined() { watch.doubts += 1 }
        let names = doubted.keys.sorted()
        Fanout.run(names.count) { place, fanout in
            let name = names[place]
            service.executor.read(name, headOnly: true) { result in
                // A failed read proves nothing, so the watch breaks.
                let version = try? result.get().version
                for watch in doubted[name] ?? [] {
                    watch.doubts -= 1
                    if version != watch.versions[name] { watch.isBroken = true }
                }
                fanout.end()
            }
        } finish: {
        }
    }
}
