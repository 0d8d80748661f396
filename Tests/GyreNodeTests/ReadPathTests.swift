import GyreBase
import GyreMessages
import GyreNode
import GyreStorage
import NIOCore
import Testing

struct ReadPathTests {
    /// Makes every node answer all its reads from memory.
    private func cacheEverything(in cluster: TestCluster) {
        for member in cluster.nodes {
            member.node.readCache = { [unowned member] name, depth in
                CachedRead(member.disk.answer(.read(StorageTag(rawValue: 0), name, depth)).outcome)
            }
        }
    }

    /// Starts a get of each of twenty keys, and returns the peers that were asked.
    private func peersAsked(in cluster: TestCluster, between: () -> Void = {}) throws -> Set<NodeID> {
        var asked = Set<NodeID>()
        for number in 0..<20 {
            cluster.sent = []
            cluster.ask(0, .get(GetRequest(name: try cluster.name("k\(number)"))))
            for case (_, let peer, .fetch) in cluster.sent { asked.insert(peer) }
            between()
        }
        return asked
    }

    @Test func cachedReadsNeedNoDisk() throws {
        let key = try StrictKey()
        key.put("v", at: 0)
        self.cacheEverything(in: key.cluster)
        for member in key.cluster.nodes { member.diskStuck = true }
        for index in 0..<3 { #expect(values(key.get(at: index, reads: .all)) == ["v"]) }
        for member in key.cluster.nodes { #expect(!member.pending.contains { $0.isRead }) }
    }

    @Test func aCachedReadWaitsForASetOfItsKey() throws {
        let key = try StrictKey()
        key.put("old", at: 0)
        self.cacheEverything(in: key.cluster)
        key.cluster.nodes[0].diskStuck = true
        #expect(key.put("new", at: 0) == nil)
        for index in 0..<2 { #expect(key.get(at: index, reads: .all) == nil) }
        key.cluster.nodes[0].diskStuck = false
        key.cluster.flush(0)
        #expect(values(key.cluster.latestAnswer(1)) == ["new"])
    }

    @Test func aBatchIsHandledInOrder() throws {
        let key = try StrictKey()
        self.cacheEverything(in: key.cluster)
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

    @Test func concurrentGetsAskTheSamePeer() throws {
        let cluster = try TestCluster(count: 3)
        cluster.nodes[0].diskStuck = true
        #expect(try self.peersAsked(in: cluster).count == 1)
    }

    @Test func consecutiveGetsFollowThePreferenceLists() throws {
        let cluster = try TestCluster(count: 3)
        #expect(try self.peersAsked(in: cluster).count == 2)
    }

    @Test func aStuckGetDoesNotKeepItsPeerPreferred() throws {
        let cluster = try TestCluster(count: 3)
        cluster.nodes[0].diskStuck = true
        #expect(try self.peersAsked(in: cluster) { cluster.advance(.milliseconds(10)) }.count == 2)
    }
}
