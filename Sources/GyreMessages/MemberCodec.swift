public import GyreBase
public import GyreMembership

extension PeerAddress {
    /// Appends the host with a length prefix, and then the port.
    public func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        try buffer.writeText(self.host, bytesMax: PeerAddress.hostBytesMax)
        buffer.writeInteger(self.port)
    }

    /// Reads what `encode` wrote.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let host = try buffer.readCountedString(bytesMax: PeerAddress.hostBytesMax)
        self.init(host: host, port: try buffer.readFixed(as: UInt16.self))
    }
}

/// A member consists of node, text name, address, text zone, varint weight, u8 state, varint record version, varint
/// incarnation, u8 liveness, text software version, and a list (≤ 16) of labels. Each label is a text name and a text
/// value, and the labels are sorted by name. Every field must be within the limits of `MemberRecord`.
extension MemberRecord {
    /// The minimum encoded size of a record. Each text that may be empty takes one byte.
    public static let encodedBytesMin = 8 + 2 + 4 + 1 + 1 + 1 + 1 + 1 + 1 + 1 + 1

    /// Appends the record. Throws if it exceeds its limits, because every receiver would refuse it.
    ///
    /// The fields are node, name, address, zone, weight (varint), state, record version (varint), incarnation (varint),
    /// liveness, software version and labels.
    public func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        do { _ = try self.validated() } catch { throw .invalid(field: "member record") }
        buffer.writeInteger(self.node.rawValue)
        buffer.writeCounted(self.name)
        try self.address.encode(into: &buffer)
        buffer.writeCounted(self.zone)
        buffer.writeVarint(UInt64(self.weight))
        buffer.writeInteger(self.state.rawValue)
        buffer.writeVarint(self.recordVersion)
        buffer.writeVarint(self.incarnation)
        buffer.writeInteger(self.liveness.rawValue)
        buffer.writeCounted(self.softwareVersion)
        buffer.writeVarint(UInt64(self.labels.count))
        for label in self.labels {
            buffer.writeCounted(label.name)
            buffer.writeCounted(label.value)
        }
    }

    /// Reads what `encode` wrote; refuses a record that is not within its limits.
    public init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let node = try buffer.readNode()
        let name = try buffer.readCountedString(bytesMax: Self.nameBytesMax)
        let address = try PeerAddress(decoding: &buffer)
        let zone = try buffer.readCountedString(bytesMax: Self.zoneBytesMax)
        let weight = try buffer.readVarint()
        guard weight <= UInt64(Self.weightMax) else { throw .invalid(field: "weight") }
        guard let state = MemberState(rawValue: try buffer.readFixed()) else { throw .invalid(field: "member state") }
        let recordVersion = try buffer.readVarint()
        let incarnation = try buffer.readVarint()
        guard let liveness = Liveness(rawValue: try buffer.readFixed()) else { throw .invalid(field: "liveness") }
        let softwareVersion = try buffer.readCountedString(bytesMax: Self.softwareVersionBytesMax)
        let labelCount = try buffer.readCount(countMax: Self.labelsMax, elementBytesMin: 2)
        var labels: [MemberLabel] = []
        labels.reserveCapacity(labelCount)
        for _ in 0..<labelCount {
            let labelName = try buffer.readCountedString(bytesMax: Self.labelBytesMax)
            let value = try buffer.readCountedString(bytesMax: Self.labelBytesMax)
            if let last = labels.last, last.name >= labelName { throw .invalid(field: "label order") }
            labels.append(MemberLabel(name: labelName, value: value))
        }
        let record = MemberRecord(
            node: node, name: name, address: address, zone: zone, weight: Int(weight), state: state,
            recordVersion: recordVersion, incarnation: incarnation, liveness: liveness,
            softwareVersion: softwareVersion, labels: labels
        )
        do { self = try record.validated() } catch { throw .invalid(field: "member record") }
    }
}
