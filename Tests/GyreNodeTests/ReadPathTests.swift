import GyreBase
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

struct ReadPathTests {
    @Test func cachedReadsNeedNoDisk() throws {
        let key = try StrictKey()
        key.put("v", at: 0)
        key.cluster.cacheAllRecords()
        for member in key.cluster.nodes { member.diskStuck = true }
        for index in 0..<3 { #expect(values(key.get(at: index, reads: .all)) == ["v"]) }
        for member in key.cluster.nodes { #expect(!member.pending.contains { $0.isRead }) }
    }

    @Test func aCachedReadWaitsForASetOfItsKey() throws {
        let key = try StrictKey()
        key.put("old", at: 0)
        key.cluster.cacheAllRecords()
        key.cluster.nodes[0].diskStuck = true
        #expect(key.put("new", at: 0) == nil)
        for index in 0..<2 { #expect(key.get(at: index, reads: .all) == nil) }
        key.cluster.nodes[0].diskStuck = false
        key.cluster.flush(0)
        #expect(values(key.cluster.latestAnswer(1)) == ["new"])
    }

    @Test func aBatchIsHandledInOrder() throws {
        let key = try StrictKey()
        key.cluster.cacheAllRecords()
        let messages: [PeerMessage] = [
            .lock(.acquire(tag: 1, milliseconds: 1_000, name: key.name)),
            .lock(.acquire(tag: 2, milliseconds: 1_000, name: key.name)),
            .fetch(tag: 3, name: key.name, whole: false),
            .lock(.release(tag: 1, name: key.name)),
        ]
        key.cluster.sent = []
        key.cluster.deliver(0, .batch(key.cluster.ids[1], messages))
        let answers: [PeerMessage] = [
            .lock(.granted(tag: 1)), .lock(.waits(tag: 2)), .fetched(tag: 3, .absent), .lock(.granted(tag: 2)),
        ]
        #expect(key.cluster.sent.map(\.message) == answers)
    }
}
