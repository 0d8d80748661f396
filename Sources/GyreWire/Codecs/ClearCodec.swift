import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

extension ClearRequest {
    /// Appends the bucket, prefix, moment, position and optional end.
    func encode(into buffer: inout ByteWriter) {
        buffer.writeCounted(self.bucket)
        buffer.writeCounted(self.prefix)
        self.moment.encode(into: &buffer)
        buffer.writeInteger(self.from.rawValue)
        buffer.writePosition(self.end)
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let bucket = try buffer.readCounted(bytesMax: ObjectName.bucketBytesMax)
        let prefix = try buffer.readCounted(bytesMax: ObjectName.keyBytesMax)
        let moment = try Moment(decoding: &buffer)
        let from = try buffer.readPosition()
        self.init(bucket: bucket, prefix: prefix, moment: moment, from: from, end: try buffer.readOptionalPosition())
    }
}

extension ClearedKeys {
    /// Appends the count and the optional position.
    func encode(into buffer: inout ByteWriter) {
        buffer.writeVarint(self.deleted)
        buffer.writePosition(self.next)
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let deleted = try buffer.readVarint()
        self.init(deleted: deleted, next: try buffer.readOptionalPosition())
    }
}
