import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// In a transaction, a read consists of a name, an optional dot and a context. A write consists of a name and a flag
/// that is 1 for a put. A put continues with an optional `WireLifetime`, metadata and a counted value.
extension ClientCommit {
    /// Appends the list of reads, then the list of writes.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        try buffer.writeCount(self.reads.count, countMax: TransactionLimits.keysMax)
        for read in self.reads {
            read.name.encode(into: &buffer)
            buffer.writeFlag(read.version.stamp != nil)
            if let stamp = read.version.stamp {
                try buffer.writeNode(stamp.node)
                buffer.writeVarint(stamp.counter)
            }
            read.version.context.encode(into: &buffer)
        }
        try buffer.writeCount(self.writes.count, countMax: TransactionLimits.keysMax)
        for write in self.writes {
            write.name.encode(into: &buffer)
            buffer.writeFlag(write.value != nil)
            guard let value = write.value else { continue }
            buffer.writeFlag(write.timeToLiveMilliseconds != nil)
            if let milliseconds = write.timeToLiveMilliseconds {
                WireLifetime(milliseconds: milliseconds, exactExpiry: write.exactExpiry).encode(into: &buffer)
            }
            write.metadata.encode(into: &buffer)
            buffer.writeCounted(value)
        }
    }

    /// Reads what `encode` wrote. The values are slices of the buffer.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        var reads: [Read] = []
        let readCount = try buffer.readCount(countMax: TransactionLimits.keysMax, elementBytesMin: 6)
        for _ in 0..<readCount {
            let name = try ObjectName(decoding: &buffer)
            var stamp: Dot?
            if try buffer.readFlag() {
                let node = try buffer.readNode()
                let counter = try buffer.readVarint()
                guard counter >= 1 else { throw .invalid(field: "stamp") }
                stamp = Dot(node: node, counter: counter)
            }
            let context = try VersionVector(decoding: &buffer)
            reads.append(Read(name, version: KeyVersion(stamp: stamp, context: context)))
        }
        var writes: [Write] = []
        let writeCount = try buffer.readCount(countMax: TransactionLimits.keysMax, elementBytesMin: 5)
        for _ in 0..<writeCount {
            let name = try ObjectName(decoding: &buffer)
            guard try buffer.readFlag() else {
                writes.append(Write(name, value: nil))
                continue
            }
            var lifetime: WireLifetime?
            if try buffer.readFlag() { lifetime = try WireLifetime(decoding: &buffer) }
            let metadata = try VersionMetadata(decoding: &buffer)
            let value = try buffer.readCounted(bytesMax: WireLimits.requestFrameBytesMax)
            var write = Write(name, value: value, metadata: metadata, timeToLiveMilliseconds: lifetime?.milliseconds)
            write.exactExpiry = lifetime?.exactExpiry
            writes.append(write)
        }
        self.init(reads: reads, writes: writes)
    }
}
