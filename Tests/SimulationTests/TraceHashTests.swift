import GyreBase
import GyreNode
import GyreSimulator
import GyreStorage
import NIOCore
import Testing

@Suite struct TraceHashTests {
    private func hash(of effects: [NodeEffect]) -> TraceHash {
        var hash = TraceHash()
        for effect in effects { hash.record(effect) }
        return hash
    }

    /// `ECHO` reaches neither the node nor the disk, so only its reply can change the hash.
    @Test func aChangedRedisReplyChangesTheHash() throws {
        let hashes = try ["a", "a", "b"].map { text in
            let cluster = try RedisCluster()
            let client = cluster.connect(0)
            client.send(["ECHO \(text)"])
            try cluster.pass(.milliseconds(10))
            #expect(client.take() == "$1 \(text)")
            return cluster.traceHash
        }
        #expect(hashes[0] == hashes[1])
        #expect(hashes[0] != hashes[2])
    }

    @Test func swappedStorageRequestsChangeTheHash() throws {
        let reads = try ["a", "b"].map { key in
            let name = try ObjectName(bucket: ByteBuffer(string: "default"), key: ByteBuffer(string: key))
            return NodeEffect.store(.read(StorageTag(rawValue: 1), name, .record))
        }
        #expect(self.hash(of: reads) != self.hash(of: reads.reversed()))
    }
}
