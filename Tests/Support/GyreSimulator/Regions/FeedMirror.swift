import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore

/// A reader of the change feed. It must receive the latest state of every key, or be told to list the keys again (INV
/// 30).
final class FeedMirror {
    private let world: SimWorld
    private var cursor: FeedCursor?
    private var seen: [ObjectName: VersionVector] = [:]
    /// The keys whose last reported value had no TTL.
    private var living: Set<ObjectName> = []
    /// `attempt` numbers the page requests. A request is abandoned at `busyUntil`, in case its node has stopped.
    private var (attempt, busyUntil) = (0, Instant.start)

    init(_ world: SimWorld) { self.world = world }

    /// Reads the next page, unless a read is in flight.
    func read(at host: SimRedisHost) {
        guard self.world.queue.now >= self.busyUntil else { return }
        let attempt = self.attempt + 1
        (self.attempt, self.busyUntil) = (attempt, self.world.queue.now.advanced(by: .seconds(5)))
        host.ask(FeedRequest(bucket: nil, prefix: ByteBuffer(), cursor: self.cursor).request, timeout: .seconds(2)) {
            response in
            guard attempt == self.attempt, case .inquired(let body) = response,
                let page = try? FeedPage(fieldBytes: body)
            else { return }
            if page.hasGap || self.cursor == nil {
                self.world.trace?.note("the feed reader lists all keys; \(page.cursor.gone) members are gone")
                for name in self.world.storedNames { self.seen[name] = self.world.joined(name).context }
                self.living = []
            }
            var left = page.names.count
            if left == 0 { (self.cursor, self.busyUntil) = (page.cursor, .start) }
            for one in page.names {
                var get = GetRequest(
                    name: one.name, reads: .count(UInt8(one.reads)), primaryReads: .matching, headOnly: true)
                get.journal = .head
                host.ask(.get(get), timeout: .seconds(2)) { response in
                    guard attempt == self.attempt, self.note(response, of: one.name) else { return }
                    left -= 1
                    if left == 0 { (self.cursor, self.busyUntil) = (page.cursor, .start) }
                }
            }
        }
    }

    private func note(_ response: ClientResponse, of name: ObjectName) -> Bool {
        switch response {
        case .found(let record):
            self.seen[name] = try? Siblings.context(of: record)
            if Siblings.earliestExpiry(of: record) == nil { self.living.insert(name) } else { self.living.remove(name) }
        case .notFound(let context):
            self.seen[name] = context
            self.living.remove(name)
        default: return false
        }
        return true
    }

    /// Describes the first key whose latest state the reader has not received.
    var firstStale: String? {
        (self.world.storedNames + self.living.sorted()).first { name in
            let versions = self.world.joined(name).versions.filter { !$0.isEnded }
            guard name.bucket != SegmentID.bucket else { return false }
            return versions.isEmpty
                ? self.living.contains(name) : !versions.allSatisfy { self.seen[name]?.covers($0.dot) ?? false }
        }.map {
            "the change feed of \(self.world.plan.regions.name) delivered \(self.seen[$0]?.entries ?? []) for "
                + "\($0) instead of \(self.world.joined($0).context.entries)"
        }
    }
}
