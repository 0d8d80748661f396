package import GyreBase
package import GyreMessages
import GyreRing
package import NIOCore

/// What the executor asks for the segments of long lists; `Store` says what each means.
extension Node {
    /// Whether the own disk may have any.
    package mutating func mayHaveKeys(in bucket: ByteBuffer) -> Bool {
        !self.isNoMember && !self.draining
            && !self.trees.buckets.runs(
                of: bucket, from: Token(rawValue: 0), through: Token(rawValue: .max), leavesMax: 1
            ).runs.isEmpty
    }

    /// Among those that can be reached.
    package mutating func isFirstOwner(of name: ObjectName) -> Bool {
        self.ring.owners(of: self.ring.partition(of: name.token)).first { self.isReachable($0) } == self.me
    }

    /// A majority at least.
    package mutating func safeWrites(like name: ObjectName) -> QuorumSize {
        let writes = self.standardWrites(of: name.bucket).ofRead
        return writes <= self.quorum.majority ? .quorum : writes < self.quorum.replicas ? .count(UInt8(writes)) : .all
    }
}
