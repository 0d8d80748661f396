public import GyreBase

/// What a node stores about a node of another region.
public struct RemoteNode: Field, Hashable, Sendable {
    public var member: RemoteMember
    /// The remote node's last reported incarnation, dot ceiling and supported format. All are 0 before its first
    /// report.
    public var incarnation: UInt64 = 0
    public var ceiling: UInt64 = 0
    public var format: UInt64 = 0

    public init(_ member: RemoteMember) { self.member = member }

    /// Whether the remote node has reported progress that a disk with these `incarnations` lacks, as an old copy would.
    public func isAhead(of incarnations: [NodeIncarnation]) -> Bool {
        guard let index = incarnations.firstIndex(where: { $0.number == self.incarnation }) else {
            return self.incarnation != 0 && incarnations.contains { $0.floor < self.ceiling }
        }
        return incarnations[(index + 1)...].contains { $0.floor < self.ceiling }
    }

    public func encode(into writer: inout ByteWriter) {
        writer.write(self.member, self.incarnation, self.ceiling, self.format)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.member = try reader.read()
        self.incarnation = try reader.read()
        self.ceiling = try reader.read()
        self.format = try reader.read()
    }
}
