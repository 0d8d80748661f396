import GyreBase
import GyreMessages
import GyreSimulator
import NIOCore

/// Clusters in available mode whose keys have lost a majority of their owners. Such keys cannot be committed
/// atomically, so they are locked and written one by one.
extension RedisCluster {
    /// Three nodes with R = W = 1, of which only node 0 runs. No key has a majority.
    static func loneSurvivor() throws -> RedisCluster {
        let cluster = try RedisCluster(nodes: 3)
        let bucket = try BucketName(ByteBuffer(string: "redis"))
        _ = try cluster.ask(.admin(.bucketSet(bucket, [.reads(.one), .writes(.one), .sloppy(true)])))
        try cluster.lose([1, 2])
        return cluster
    }

    /// Four nodes, of which the nodes 0 and 1 run. About half of the keys have no majority.
    static func halved() throws -> RedisCluster {
        let cluster = try RedisCluster(nodes: 4)
        try cluster.lose([2, 3])
        return cluster
    }

    /// Kills nodes, and waits until the others have declared them down.
    func lose(_ nodes: [Int]) throws {
        for node in nodes { try self.kill(node) }
        try self.wait(.seconds(20))
    }
}
