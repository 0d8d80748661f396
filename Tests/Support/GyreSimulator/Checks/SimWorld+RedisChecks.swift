import GyreBase
import GyreCausality
import NIOCore

/// Checks the replies that Redis clients received against the contents of the disks after all faults have ended.
extension SimWorld {
    func checkRedis() throws(Violation) {
        try self.checkSerializable()
        try self.checkBank()
        try self.checkStream()
        try self.checkBacklog()
        try self.checkBitmap()
        for key in RedisHistory.counters { try self.checkCount(of: key, self.latest(key)?.value, "INV 19") }
        var lostElements = 0
        for key in RedisHistory.collections {
            let version = self.latest(key)
            let all = version.flatMap { Collection($0) }
            try self.checkCount(of: key, all?.value(of: ByteBuffer(string: RedisHistory.sum), at: 0), "INV 20")
            var shown: Set<Int?> = []
            all?.forEach(at: 0) { member, value in
                shown.insert(Int(String(buffer: all?.kind == .list ? value : member)))
                return true
            }
            for (number, member) in (self.redis.members[key] ?? []).enumerated() {
                let isLost = member.isAdded && !member.mayBeGone && !member.isGone && !shown.contains(number)
                if isLost, key.hasPrefix("q") { lostElements += 1 }
                guard
                    member.isGone && shown.contains(number)
                        || isLost && (!key.hasPrefix("q") || lostElements > self.redis.blindPops)
                else { continue }
                throw Violation(
                    "INV 20", "member \(number) of \(key) \(isLost ? "is lost" : "reappeared after it was removed")")
            }
            if !shown.isEmpty, self.redis.members[key]?.contains(where: \.isGone) ?? false { self.mark(.gathered) }
            if version?.journal != nil { self.mark(.appended) }
        }
    }

    /// The keys of Redis clients that all owners must agree on.
    var redisNames: [ObjectName] {
        if let keys = self.strictClients?.keys { return keys.map(\.name) }
        return self.plan.speaksRedis
            ? (RedisHistory.collections + [BitmapHistory.key]).compactMap(RedisHistory.name) : []
    }

    func latest(_ key: String) -> Version? { RedisHistory.name(key).flatMap { self.latest($0) } }

    func latest(_ name: ObjectName) -> Version? {
        var merged = Siblings()
        for machine in self.members { merged.merge(machine.disk.siblings(name)) }
        return merged.merged(at: WallTime(milliseconds: 1)).versions.first
    }

    /// Checks that a counter includes every acknowledged increment, and none of them twice.
    func checkCount(of key: String, _ value: ByteBuffer?, _ promise: String) throws(Violation) {
        guard let count = self.redis.counts[key] else { return }
        let sum = Int(value.flatMap(Counter.number) ?? 0)
        guard sum >= count.acknowledged, sum <= count.possible else {
            throw Violation(
                promise,
                "\(key) has the value \(sum), but \(count.acknowledged) increments were acknowledged and at "
                    + "most \(count.possible) can have been applied"
            )
        }
        if count.acknowledged > 0 { self.mark(.counted) }
    }

    /// Checks that the acknowledged transactions are serializable. Each must follow the transactions whose values it
    /// read, and precede those that overwrote these values.
    private func checkSerializable() throws(Violation) {
        let all = self.redis.committed
        var later: [Int: [Int]] = [:]
        var replacers: [[Int]: [Int]] = [:]
        for one in all {
            for (register, writer) in one.reads where one.writes.contains(register) {
                replacers[[register, writer], default: []].append(one.id)
            }
        }
        for one in all {
            for (register, writer) in one.reads {
                later[writer, default: []].append(one.id)
                later[one.id, default: []] += (replacers[[register, writer]] ?? []).filter { $0 != one.id }
            }
        }
        // Topological sort: repeatedly remove the transactions that have no remaining predecessor.
        var waiting = Dictionary(uniqueKeysWithValues: all.map { ($0.id, 0) })
        for one in all { for next in later[one.id] ?? [] { waiting[next]? += 1 } }
        var free = all.map(\.id).filter { waiting[$0] == 0 }
        while let id = free.popLast() {
            waiting[id] = nil
            for next in later[id] ?? [] {
                waiting[next]? -= 1
                if waiting[next] == 0 { free.append(next) }
            }
        }
        if let id = waiting.keys.min() {
            throw Violation("INV 21", "the transactions starting at \(id) are not serializable")
        }
        if all.count > 1 { self.mark(.serialized) }
    }
}
