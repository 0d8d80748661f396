import GyreBase
import GyreCausality
import GyreData
import GyreMessages
import NIOCore

/// What was there under the keys that a client watches. Filled in by the reads that `WATCH` causes, while its client goes on.
final class Watch {
    private let all: Watches
    private(set) var names: Set<ObjectName> = []
    fileprivate var versions: [ObjectName: KeyVersion] = [:]
    /// Whether a `WATCH` was refused, or a key is known to have changed. `EXEC` must not run then.
    var isBroken = false
    /// Whether it stands for one that was let go, since it was open for too long.
    var isExpired = false
    /// How many reads are under way that check whether it has missed a write. `EXEC` must not run meanwhile.
    fileprivate var doubts = 0
    /// What it takes in memory.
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

    /// `WATCH` or a later read has found these keys. All must find the same: reads of a pipeline run side by side, and reads without a lock may go
    /// back in time, so the watched value can be there at `EXEC` although the client has read another one.
    func observe(_ keys: [KeyState]) {
        for key in keys where self.names.contains(key.name) {
            let earlier = self.versions[key.name] ?? key.version
            // A value may have lost a sibling, whereas a tombstone may have been collected.
            if key.isChanged(since: earlier) || key.stamp != nil && key.version != earlier { self.isBroken = true }
            self.versions[key.name] = earlier
        }
    }

    /// Whether one of the watched keys, which are all in the transaction, is not known to be as it was.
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

    /// These tombstones are about to go. One that a watch has not seen is the last sign that its missing key was set and deleted again.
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

    /// The digest of a strict key includes its ballot, which a watch does not know. So the tombstone is read before the
    /// round removes it.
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
