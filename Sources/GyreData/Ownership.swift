package import GyreBase
import NIOCore

extension Array {
    /// Returns all elements and keeps none, so that they have one owner.
    package mutating func takeAll() -> [Element] {
        var all: [Element] = []
        swap(&all, &self)
        return all
    }
}

extension ObjectName {
    /// The same in memory of its own: a slice keeps all that was received with it.
    package var copied: ObjectName {
        (try? ObjectName(bucket: self.bucket, key: ByteBuffer(bytes: self.key.readableBytesView))) ?? self
    }
}
