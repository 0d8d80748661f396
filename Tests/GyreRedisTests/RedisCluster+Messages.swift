import GyreMessages
import GyreSimulator
import NIOCore

extension RedisCluster {
    /// The bodies of the messages of one kind, such as `RedisMessage.offer`, that nodes have sent since the last call.
    func takeBodies(of kind: (ByteBuffer) -> RedisMessage) -> [(node: Int, bytes: [UInt8])] {
        self.takeRedisMessages().compactMap { node, message in
            switch message {
            case .filled(let body), .subscribers(let body), .offer(let body), .waiters(let body), .tracking(let body):
                kind(body) == message ? (node, Array(body.readableBytesView)) : nil
            case .published, .scriptsFlushed, .notificationsWanted: nil
            }
        }
    }
}
