import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

struct LoneReadTests {
    @Test func ownersAnswerAsAGetDoesAndOthersDoNot() throws {
        let cluster = try TestCluster(count: 5, reads: 1)
        cluster.advance(.seconds(6))
        let name = try cluster.name("k")
        let put = PutRequest(
            id: RequestID(client: 9, sequence: 9), name: name, seen: .overwrite, value: ByteBuffer(string: "v"),
            timeToLiveMilliseconds: 500)
        cluster.ask(0, .put(put))
        cluster.cacheAllRecords()
        func answers() -> [ClientResponse?] {
            cluster.nodes.compactMap { $0.node.readAlone(name, at: cluster.now) }.map { .some($0) }
        }
        let got = cluster.ask(0, .get(GetRequest(name: name)))
        #expect(values(got) == ["v"])
        #expect(answers() == [got, got, got])
        // Only an ordinary get decides that a value has expired.
        cluster.advance(.milliseconds(600))
        #expect(answers() == [])
        cluster.ask(0, try cluster.put("w", "k", seen: .overwrite))
        #expect(answers().count == 3)
        for index in 0..<5 { cluster.deliver(index, .drain) }
        #expect(answers() == [])
    }

    @Test func theBucketSaysHowManyAreAsked() throws {
        let cluster = try TestCluster(count: 3)
        func readsOne() -> Bool { cluster.nodes[0].node.readsOne(in: ByteBuffer(string: "default")) }
        #expect(!readsOne())
        try cluster.set(0, .reads(.one))
        #expect(readsOne())
        try cluster.set(0, .primaryReads(.quorum))
        #expect(!readsOne())
    }
}
