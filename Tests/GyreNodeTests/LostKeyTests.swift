import GyreBase
import GyreCausality
import GyreMessages
import Testing

@Suite struct LostKeyTests {
    @Test(arguments: [3, 5]) func aKeyThatIsCorruptOnAllOwnersIsReportedAsCorrupt(count: Int) throws {
        let cluster = try TestCluster(count: count)
        let name = try cluster.name("k")
        cluster.ask(0, try cluster.put("v", "k", seen: .overwrite))
        for node in 0..<count where cluster.nodes[node].disk.siblings(name) != nil {
            cluster.nodes[node].disk.corrupt(name)
        }
        for node in 0..<count {
            #expect(cluster.ask(node, .get(GetRequest(name: name))) == .failed(.corrupt))
            cluster.ask(node, .get(GetRequest(name: name, lock: RequestID(client: 9, sequence: UInt64(node)))))
            cluster.advance(.seconds(4))
            #expect(cluster.latestAnswer(node) == .failed(.corrupt))
        }
    }
}
