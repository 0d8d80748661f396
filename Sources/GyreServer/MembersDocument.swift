import GyreMembership
import GyreMessages
import GyreWire
import NIOCore

/// The on-disk encoding of the member list: one `membership` frame, with the usual checksum and version byte
/// (docs/internals/wire.md).
enum MembersDocument {
    /// Encodes the members. Returns nil if they do not fit into a frame, which the membership limits rule out.
    static func encoded(_ members: [MemberRecord]) -> ByteBuffer? {
        var buffer = ByteBuffer()
        do { try FrameEncoder.encode(.membership(.state(members)), into: &buffer) } catch { return nil }
        return buffer
    }

    /// Decodes the members. Returns nil if the document is damaged. The node then fetches the members from the seeds.
    static func decoded(_ document: ByteBuffer) -> [MemberRecord]? {
        var decoder = FrameDecoder(handshakeDone: true)
        decoder.append(document)
        guard case .peer(.membership(.state(let members))) = try? decoder.next() else { return nil }
        return members
    }
}
