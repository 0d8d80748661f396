public import GyreBase
public import GyreMembership
import NIOCore

/// A value that is stored or sent between nodes in binary form, and keeps that form in JSON, as Base64. It is therefore
/// validated in one place.
public protocol BinaryCodable: Codable {
    func encode(into writer: inout ByteWriter) throws(DecodeError)
    init(decoding reader: inout ByteReader) throws(DecodeError)
}

extension BinaryCodable {
    public func encode(to encoder: any Encoder) throws {
        var writer = ByteWriter()
        try self.encode(into: &writer)
        try writer.finish().encode(to: encoder)
    }

    public init(from decoder: any Decoder) throws {
        var reader = ByteReader(try ByteBuffer(from: decoder))
        try self.init(decoding: &reader)
        try reader.requireEnd()
    }
}

extension BucketHome: BinaryCodable {}
extension BucketName: BinaryCodable {}
extension BucketRecord: BinaryCodable {}
extension Grant: BinaryCodable {}
extension MemberRecord: BinaryCodable {}
extension ObjectName: BinaryCodable {}
extension QuorumSize: BinaryCodable {}
extension RegionChange: BinaryCodable {}
extension RingReport: BinaryCodable {}
extension RingRequest: BinaryCodable {}
extension StoredSecret: BinaryCodable {}
extension UserName: BinaryCodable {}
extension UserRules: BinaryCodable {}
