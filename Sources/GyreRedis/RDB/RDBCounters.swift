import GyreCausality
import NIOCore

/// Which fields of a hash are counters. A Riak map tells them from registers, but Redis does not.
///
/// An export writes this as an auxiliary field before the key. Redis and Valkey skip the auxiliary fields that they do
/// not know.
struct RDBCounters {
    /// The name of the auxiliary field.
    static let property = ByteBuffer(string: "gyre-counters")
    /// A field takes more than one byte in a record, so no hash needs more bits.
    static let bytesMax = Siblings.restoredBytesMax / 8

    /// One bit for each field, in the order of their names, starting with the lowest bit of the first byte.
    let bitmap: [UInt8]

    init(bitmap: [UInt8]) { self.bitmap = bitmap }

    /// Returns nil unless the value is a hash that has a counter at `now`.
    init?(of value: RedisValue, at now: UInt64) {
        guard case .collection(let hash) = value, hash.kind == .hash else { return nil }
        var bitmap: [UInt8] = []
        var place = 0
        hash.forEach(at: now) { name, value in
            if hash.isNumber(name), Counter.number(value) != nil {
                bitmap += repeatElement(0, count: place / 8 + 1 - bitmap.count)
                bitmap[place / 8] |= 1 << UInt8(place % 8)
            }
            place += 1
            return true
        }
        guard !bitmap.isEmpty else { return nil }
        self.bitmap = bitmap
    }

    /// Returns the hash with the marked fields as counters.
    func applied(to value: RedisValue) throws -> RedisValue {
        let damage = RDBError.damaged("the list of counters")
        guard case .collection(let plain) = value, plain.kind == .hash else { throw damage }
        var hash = Collection(.hash)
        for place in 0..<plain.count(at: 0) {
            let (name, value) = plain[place]
            if place / 8 < self.bitmap.count, self.bitmap[place / 8] & 1 << UInt8(place % 8) != 0 {
                guard let number = Counter.number(value) else { throw damage }
                hash.add(number, to: name, at: 0)
                if let end = plain.end(of: name) { hash.expire(name, at: end, now: 0) }
            } else {
                hash.put(name, value, until: plain.end(of: name))
            }
        }
        // This turns increments into initial values, which are not added up if a retried write is stored twice.
        return .collection(hash.anew)
    }
}
