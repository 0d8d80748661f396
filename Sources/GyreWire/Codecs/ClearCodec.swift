import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

extension ClearRequest {
    /// Appends the bucket, prefix, moment, position and optional end. With an exact moment, the flag `isSurvey` follows.
    func encode(into buffer: inout ByteWriter) {
        buffer.writeCounted(self.bucket)
        buffer.writeCounted(self.prefix)
        self.moment.encode(into: &buffer)
        buffer.writeInteger(self.from.rawValue)
        buffer.writePosition(self.end)
        if self.moment.isExact { buffer.writeFlag(self.isSurvey) }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader, isExact: Bool) throws(DecodeError) {
        let bucket = try buffer.readCounted(bytesMax: ObjectName.bucketBytesMax)
        let prefix = try buffer.readCounted(bytesMax: ObjectName.keyBytesMax)
        let moment = try Moment(decoding: &buffer, isExact: isExact)
        let from = try buffer.readPosition()
        self.init(bucket: bucket, prefix: prefix, moment: moment, from: from, end: try buffer.readOptionalPosition())
        if isExact { self.isSurvey = try buffer.readFlag() }
    }
}

extension ClearedKeys {
    /// Appends the count and the optional position, and then the authors if there are any.
    func encode(into buffer: inout ByteWriter) {
        buffer.writeVarint(self.deleted)
        buffer.writePosition(self.next)
        if !self.authors.isEmpty { self.authors.encode(into: &buffer) }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader, hasAuthors: Bool) throws(DecodeError) {
        let deleted = try buffer.readVarint()
        self.init(deleted: deleted, next: try buffer.readOptionalPosition())
        guard hasAuthors else { return }
        self.authors = try VersionVector(decoding: &buffer, countMax: Moment.authorsMax)
        guard !self.authors.isEmpty else { throw .invalid(field: "authors") }
    }
}
