package import GyreBase

/// Faults that concern the owners of a particular key.
extension RedisCluster {
    /// The nodes that own a key, in the order of its preference list.
    package func owners(of name: ObjectName) -> [Int] { self.world.owners(of: name) }

    /// Delays the messages that one node sends to another until `span` has passed.
    package func holdMessages(from sender: Int, to receiver: Int, for span: TimeSpan) {
        self.world.links.clog(from: sender, to: receiver, until: self.now.advanced(by: span))
    }
}
