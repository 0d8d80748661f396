import GyreBase
import GyreCausality
import GyreMessages
import GyreNode
import NIOCore
import Testing

struct LoneReadTests {
    @Test func ownersAnswerAsAGetDoesAndOthersDoNot() throws {
        let cluster = try TestCluster(count: 5, reads: 1)
        let name = try cluster.name("k")
        let put = PutRequest(
            id: RequestID(client: 9, sequence: 9), name: name, seen: .overwrite, value: ByteBuffer(string: "v"),
            timeToLiveMilliseconds: 500)
        cluster.ask(0, .put(put))
        let record = cluster.nodes.compactMap { $0.disk.siblings(name)?.encoded }.first
        func answers() -> [ClientResponse?] {
            cluster.nodes.compactMap { $0.node.readAlone(name, at: cluster.now) { record } }.map { .some($0) }
        }
        for wanted in [["v"], []] {
            let got = cluster.ask(0, .get(GetRequest(name: name)))
            #expect(values(got) == wanted)
            #expect(answers() == [got, got, got])
            cluster.advance(.milliseconds(600))
        }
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
