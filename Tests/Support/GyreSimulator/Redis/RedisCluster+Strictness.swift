package import GyreMessages
import GyreNode

/// What the running nodes would report about strict keys.
extension RedisCluster {
    /// Whether any node has `strict-redis` on.
    package var isRedisStrict: Bool { self.world.members.contains { $0.incarnation?.node.isRedisStrict ?? false } }

    /// The states of the large collections on all nodes.
    package var largeCollectionStates: Set<LargeCollectionState> {
        var states: Set<LargeCollectionState> = []
        for machine in self.world.members {
            states.formUnion((machine.incarnation?.node.largeCollectionStates() ?? [:]).keys)
        }
        return states
    }
}
