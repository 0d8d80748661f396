public import GyreBase
import NIOCore

extension Array {
    /// Returns all elements and leaves the array empty, so that the caller has the only reference to them.
    public mutating func takeAll() -> [Element] {
        var all: [Element] = []
        swap(&all, &self)
        return all
    }
}

extension ObjectName {
    /// A copy with its own storage for the key. A slice would keep its whole receive buffer alive.
    public var copied: ObjectName {
        (try? ObjectName(bucket: self.bucket, key: ByteBuffer(bytes: self.key.readableBytesView))) ?? self
    }
}
