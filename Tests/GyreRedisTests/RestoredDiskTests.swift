import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

@Suite("Restored disks")
struct RestoredDiskTests {
    private func put(_ sequence: UInt64, _ name: ObjectName, at node: Int, in cluster: RedisCluster) throws {
        let id = RequestID(client: 77, sequence: sequence)
        let value = ByteBuffer(string: "\(sequence)")
        _ = try cluster.ask(.put(PutRequest(id: id, name: name, seen: .blind, value: value)), at: node)
    }

    /// A reused dot would make one of the values disappear.
    @Test(arguments: [1, 2, 3])
    func writesSurviveDisksThatAreRestoredWhileAllNodesAreDown(restored: Int) throws {
        let cluster = try RedisCluster(nodes: 3)
        let name = try ObjectName(bucket: ByteBuffer(string: "other"), key: ByteBuffer(string: "k"))
        let ids = (0..<3).map(cluster.id(of:))
        try self.put(1, name, at: 0, in: cluster)
        try cluster.pass(.seconds(2))
        cluster.copyDisks()
        try self.put(2, name, at: 0, in: cluster)
        try cluster.pass(.seconds(5))
        for node in 0..<3 { try cluster.kill(node) }
        for node in 0..<restored { cluster.putBackDisk(of: node) }
        for node in 0..<3 { try cluster.start(node) }
        try cluster.pass(.seconds(20))
        try self.put(3, name, at: 0, in: cluster)
        try cluster.pass(.seconds(1))

        // If all disks are restored, no node has the second value or knows of it.
        let expected = restored == 3 ? ["1", "3"] : ["1", "2", "3"]
        let stored = cluster.records(of: name).map { $0.versions.map { String(buffer: $0.value) }.sorted() }
        #expect(stored == [expected, expected, expected])
        // A single copy is rebuilt under a new ID. Several are kept, and reported.
        #expect((0..<3).filter { cluster.id(of: $0) != ids[$0] } == (restored == 1 ? [0] : []))
        if restored < 3 { #expect((0..<3).filter(cluster.isOutdated) == (restored == 2 ? [0, 1] : [])) }
    }
}
