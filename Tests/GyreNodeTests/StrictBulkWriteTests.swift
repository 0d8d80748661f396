import GyreBase
import GyreCausality
import GyreMessages
import NIOCore
import Testing

/// Clears and restores decide under the lock of a strict key.
@Suite struct StrictBulkWriteTests {
    @Test(arguments: [true, false])
    func aClearJudgesAWriteThatFollowsItsListing(keepsValue: Bool) throws {
        let key = try StrictKey()
        let cluster = key.cluster
        #expect(key.put("old", at: 0).isStored)
        let moment = try #require(cluster.moment())
        let id = key.nextID()
        let read = cluster.ask(1, .get(GetRequest(name: key.name, lock: id)))
        let clear = ClearRequest(bucket: key.name.bucket, moment: moment)
        try #require(cluster.ask(0, .admin(.clear(clear))) == nil, "the clear waits for the lock")

        // With `keepsValue` this is the write of PERSIST, and otherwise that of SET … XX.
        var intent = Intent()
        intent.set(.keepsValue, if: keepsValue)
        let put = PutRequest(
            id: id, name: key.name, seen: .given(context(read)), value: ByteBuffer(string: keepsValue ? "old" : "new"),
            metadata: VersionMetadata.none.intending(intent))
        #expect(cluster.ask(1, .put(put)).isStored)
        #expect(cluster.nodes[0].answers.last?.1 == .cleared(ClearedKeys(deleted: keepsValue ? 1 : 0, next: nil)))
        #expect(values(key.get(at: 2)) == (keepsValue ? [] : ["new"]))
        #expect(key.record(at: 0)?.versions.count == 1)
    }

    @Test func aValueThatIsRestoredOnlyIfAbsentKeepsItsTimestamp() throws {
        let key = try StrictKey()
        let time = HybridTime(wall: WallTime(milliseconds: 1_000), logical: 0)
        func restore() -> ClientResponse? {
            var put = PutRequest(
                id: key.nextID(), name: key.name, seen: .blind, value: ByteBuffer(string: "restored"), ifAbsent: true)
            put.time = time
            put.skipsClientLimits = true
            return key.cluster.ask(0, .put(put))
        }
        #expect(key.put("newer", at: 1).isStored)
        #expect(restore() == .failed(.exists))
        #expect(key.delete(at: 1).isStored)
        #expect(restore().isStored)
        #expect(values(key.get(at: 2)) == ["restored"])
        #expect(key.record(at: 0)?.versions.map(\.time) == [time])
    }
}
