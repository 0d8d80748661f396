import GyreMessages
import NIOCore

extension Node {
    /// Whether other nodes stand in for owners of that bucket's objects.
    mutating func allowsFallbacks(in bucket: ByteBuffer) -> Bool {
        self.options.isSloppy && self.buckets.table.properties(of: bucket)?.allowsFallbacks ?? true
    }
}
