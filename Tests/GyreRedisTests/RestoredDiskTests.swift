import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Restored disks")
struct RestoredDiskTests {
    @Test func writesSurviveADiskThatIsRestoredWhileAllNodesAreDown() throws {
        let cluster = try RedisCluster(nodes: 3)
        let name = try ObjectName(bucket: ByteBuffer(string: "other"), key: ByteBuffer(string: "k"))
        cluster.copyDisks()
        for round in UInt64(1)...3 {
            for node in 0..<3 { try cluster.kill(node) }
            cluster.putBackDisk(of: 0)
            for node in 0..<3 { try cluster.start(node) }
            try cluster.pass(.seconds(1))
            let id = RequestID(client: 77, sequence: round)
            _ = try cluster.ask(
                .put(PutRequest(id: id, name: name, seen: .blind, value: ByteBuffer(string: "\(round)"))))
            try cluster.pass(.milliseconds(100))
        }
        var merged = Siblings()
        for record in cluster.records(of: name) { merged.merge(record) }
        #expect(merged.versions.map { String(buffer: $0.value) }.sorted() == ["1", "2", "3"])
    }
}
