import GyreBase
import GyreCausality
import GyreMessages
import GyreSimulator
import NIOCore
import Testing

/// The disks have 100 GiB. Their reserve is 328 MiB, of which 200 are for compaction; copies of additions stop at 264.
@Suite("A full disk lets clients remove and consume data")
struct FullDiskTests {
    private static let oom =
        "-OOM the disk is full; free disk space or add a node (commands that delete or consume data still work)"
    private static let fillList = "RPUSH l " + (0..<40).map { "e\($0)" }.joined(separator: " ")

    private func fill(_ cluster: RedisCluster, nodes: some Sequence<Int>, freeMiB: UInt64 = 300) throws {
        for node in nodes {
            try cluster.setDiskRoom(DiskRoom(freeBytes: freeMiB << 20, sizeBytes: 100 << 30), of: node)
        }
    }

    private func counter(_ name: String, in cluster: RedisCluster, nodes: Int) throws -> UInt64 {
        try (0..<nodes).reduce(0) { sum, node in
            guard case .status(let report) = try cluster.ask(.admin(.status), at: node),
                let counter = report.counters[name]
            else { throw CancellationError() }
            return sum + counter
        }
    }

    /// With two or five nodes, the node that is asked does not own every key.
    @Test(arguments: [1, 2, 3, 5], [300, 230] as [UInt64])
    func removalsWorkAndAdditionsAreRefused(nodes: Int, freeMiB: UInt64) throws {
        let cluster = try RedisCluster(nodes: nodes)
        try converse(
            """
            \(Self.fillList) | HSET h a 1 b 2 c 3 | SADD s a b c | ZADD z 1 a 2 b 3 c | SET k v
            XADD x 1-1 f v | XADD x 2-1 f v | XGROUP CREATE x g 0
            """, in: cluster)
        try self.fill(cluster, nodes: 0..<nodes, freeMiB: freeMiB)
        try converse(
            """
            LPOP l | BRPOP l 1 | LTRIM l 1 -1 | HDEL h a | SREM s a | ZPOPMIN z -> $2 e0 *2 $1 l $3 e39 +OK :1 :1 *2 $1 a $1 1
            XREADGROUP GROUP g c COUNT 1 STREAMS x > -> *1 *2 $1 x *1 *2 $3 1-1 *2 $1 f $1 v
            XACK x g 1-1 | XTRIM x MAXLEN 1 | XGROUP DESTROY x g | EXPIRE k 100 | RENAME k j -> :1 :1 :1 :1 +OK
            MULTI | LPOP l | SMOVE s t b | HDEL h b | EXEC -> +OK +QUEUED +QUEUED +QUEUED *3 $2 e2 :1 :1
            MULTI | LPOP l | INCR n | EXEC -> +OK +QUEUED +QUEUED \(Self.oom)
            RPUSH l a -> \(Self.oom)
            HSET h c 1 -> \(Self.oom)
            SET j w -> \(Self.oom)
            XGROUP CREATE x g 0 -> \(Self.oom)
            LMOVE l m LEFT LEFT -> \(Self.oom)
            LLEN l | GET j | EXISTS n m -> :36 $1 v :0
            """, in: cluster)
        #expect(try self.counter("unavailable", in: cluster, nodes: nodes) == 0)
        // Below 264 MiB a refused read repair counts too.
        let refusals = try self.counter("disk_full_refusals", in: cluster, nodes: nodes)
        #expect(freeMiB < 264 ? refusals >= 6 : refusals == 6)
    }

    @Test func theFirstWriteOfAScriptDecides() throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse(Self.fillList, in: cluster)
        try self.fill(cluster, nodes: 0..<3)
        try converse(
            """
            EVAL 'LLEN l; LPOP l; SET lock 1' 2 l lock -> *3 :40 $2 e0 +OK
            EVAL 'SET lock 2; LPOP l' 2 l lock -> \(Self.oom)
            SCRIPT LOAD 'LPOP l'
            LLEN l | GET lock -> :39 $1 1
            """, in: cluster)
    }

    @Test func onlyRemovalsUseTheRoomForCompaction() throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse("\(Self.fillList) | SADD s a b | SET k v", in: cluster)
        try self.fill(cluster, nodes: 0..<3, freeMiB: 10)
        try converse(
            """
            EVAL 'LPOP l; SET lock 1' 2 l lock -> \(Self.oom)
            EXPIRE k 100 -> \(Self.oom)
            LPOP l | DEL k -> $2 e0 :1
            MULTI | LPOP l | SREM s a | EXEC -> +OK +QUEUED +QUEUED *2 $2 e1 :1
            """, in: cluster)
    }

    @Test func aTransactionThatMostOwnersCannotTakeIsRefusedForTheDisk() throws {
        let cluster = try RedisCluster(nodes: 3)
        try self.fill(cluster, nodes: [1, 2], freeMiB: 230)
        try converse("MSET a 1 b 2 -> \(Self.oom)", in: cluster)
    }

    @Test func aTransactionNeedsRoomForItsPreparedEntry() throws {
        let cluster = try RedisCluster()
        try cluster.setDiskRoom(DiskRoom(freeBytes: 7 << 20, sizeBytes: 16 << 20), of: 0)
        try converse(
            """
            MULTI | SETRANGE a 3000000 x | INCR n | EXEC -> +OK +QUEUED +QUEUED \(Self.oom)
            MULTI | SETRANGE a 1000000 x | INCR n | EXEC -> +OK +QUEUED +QUEUED *2 :1000001 :1
            """, in: cluster)
    }

    @Test func producersDoNotKeepConsumersOut() throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse(Self.fillList, in: cluster)
        try self.fill(cluster, nodes: 0..<3)
        let producer = cluster.connect()
        let consumer = cluster.connect()
        for _ in 0..<3 {
            producer.send(["RPUSH l new"])
            consumer.send(["LPOP l"])
        }
        try cluster.wait(.seconds(1))
        #expect(consumer.take() == "$2 e0 $2 e1 $2 e2")
        #expect(producer.take() == Array(repeating: Self.oom, count: 3).joined(separator: " "))
        try converse("LLEN l -> :37", in: cluster)
    }

    @Test func aLongListIsDrainedAndItsSegmentsAreDeleted() throws {
        let cluster = try RedisCluster(nodes: 3, collects: true)
        cluster.sealLists(from: 300, every: 100)
        func segmentCount() throws -> Int {
            guard case .listed(let page) = try cluster.ask(.list(ListRequest(bucket: SegmentID.bucket))) else {
                throw CancellationError()
            }
            return page.names.count
        }
        try converse(Self.fillList, in: cluster)
        let before = try segmentCount()
        try self.fill(cluster, nodes: 0..<3, freeMiB: 230)
        try converse(
            """
            LPOP l | BRPOP l 1 | LREM l 1 e20 | RENAME l m | LTRIM m 30 -1 | LLEN m -> $2 e0 *2 $1 l $3 e39 :1 +OK +OK :7
            wait 60000
            LINDEX m 0 -> $3 e32
            """, in: cluster)
        #expect(try segmentCount() <= before / 2)
    }

    @Test func anOwnerThatHasRefusedPushesStillTakesPartInPops() throws {
        let cluster = try RedisCluster(nodes: 3)
        try converse("RPUSH l first " + String(repeating: "x", count: 5_000), in: cluster)
        try self.fill(cluster, nodes: [1, 2], freeMiB: 230)
        #expect(try cluster.ask(cluster.connect(), ["RPUSH l last"]).hasPrefix("-UNKNOWN"))
        try self.fill(cluster, nodes: [0])
        try converse("LPOP l -> $5 first", in: cluster)
    }

    @Test func repairLeavesTheReserveAloneUntilThereIsRoom() throws {
        let cluster = try RedisCluster(nodes: 3)
        try self.fill(cluster, nodes: [2], freeMiB: 230)
        try converse("SET k v", in: cluster)
        func copyCount() throws -> Int { cluster.records(of: try name("k")).count { !$0.isEmpty } }
        _ = try cluster.ask(.admin(.repair(RepairRequest(id: 1))))
        try cluster.wait(.seconds(30))
        #expect(try copyCount() == 2)
        try self.fill(cluster, nodes: [2], freeMiB: 50_000)
        try cluster.wait(.seconds(30))
        #expect(try copyCount() == 3)
    }
}
