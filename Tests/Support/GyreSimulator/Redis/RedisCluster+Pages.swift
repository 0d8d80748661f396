package import GyreBase
package import GyreExecutor
package import GyreMessages
import GyreRedis

extension RedisCluster {
    /// Begins to read the first page of a key, as the status page does.
    package func readPage(of name: ObjectName, at node: Int, then: @escaping (Result<ValuePage, Failure>) -> Void) {
        guard let host = self.world.nodes[node].incarnation?.redis else { return then(.failure(.notMember)) }
        host.service.executor.readPage(
            GetRequest(name: name), positions: 0..<100, ask: { host.ask($0, timeout: .seconds(3), then: $1) },
            then: then)
    }
}
