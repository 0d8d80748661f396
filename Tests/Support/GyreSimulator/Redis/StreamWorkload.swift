import GyreBase
import GyreCausality
import GyreExecutor
import GyreRedis
import NIOCore

/// The replies that the producers and consumers of one stream received. Entries are identified by their IDs.
struct StreamHistory {
    var hasGroup = false
    var added: [String] = []
    /// The IDs of the entries that consumers have received. Used only for lookups, never iterated.
    var delivered: Set<String> = []
}

extension SimWorld {
    func useStream(at host: SimRedisHost) {
        guard self.redis.stream.hasGroup else {
            return self.askStream("XGROUP CREATE stream g 0 MKSTREAM", at: host) {
                if $0 == .ok || $0.code == "BUSYGROUP" { self.redis.stream.hasGroup = true }
            }
        }
        let way = self.redis.random.below(4)
        guard way < 2 else {
            return self.askStream("XADD stream * f v", at: host) {
                if case .bulk(let id) = $0 { self.redis.stream.added.append(String(buffer: id)) }
            }
        }
        let command = "XREADGROUP GROUP g c\(way) COUNT 3 \(way == 0 ? "BLOCK 400 " : "")STREAMS stream >"
        self.askStream(command, at: host) { reply throws(Violation) in
            if reply.code == "NOGROUP" { self.redis.stream.hasGroup = false }
            guard case .keyed(let streams) = reply else { return }
            for case .bulk(let bytes) in (streams[0].1.items ?? []).map({ $0.items?[0] }) {
                let id = String(buffer: bytes)
                if !self.redis.stream.delivered.insert(id).inserted, self.isDecidedOnce(since: 0) {
                    throw Violation("INV 26", "entry \(id) was delivered twice")
                }
                self.askStream("XACK stream g \(id)", at: host) { _ in }
            }
        }
    }

    private func askStream(_ command: String, at host: SimRedisHost, then: @escaping (Reply) throws(Violation) -> Void)
    {
        host.connect().send([command]) { replies throws(Violation) in try then(replies[0]) }
    }

    /// Checks that each acknowledged entry has a unique ID, and is delivered, pending or still to be delivered.
    func checkStream() throws(Violation) {
        let stream = StreamState(self.latest("stream").flatMap { Collection($0) } ?? Collection(.stream)).reconciled
        let ahead = stream.groups.flatMap {
            stream.undelivered(to: $0, most: .max) + stream.pending(in: $0.name).map(\.id)
        }
        let covered = self.redis.stream.delivered.union(ahead.map(\.text))
        var stored = Set((0..<stream.count).map { stream.id(at: $0).text })
        for id in self.redis.stream.added {
            guard stored.remove(id) != nil else { throw Violation("INV 26", "entry \(id) is lost") }
            guard covered.contains(id) || stream.groups.isEmpty else {
                throw Violation("INV 26", "the consumer group skipped entry \(id)")
            }
        }
    }
}
