import GyreBase
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite struct DigestFrameTests {
    private static let tag: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 7]

    private func expect(_ message: PeerMessage, kind: UInt8, payload: [UInt8]) throws {
        var frame = ByteBuffer()
        try FrameEncoder.encode(Frame.peer(message), into: &frame)
        #expect(frame == sealedFrame(kind: kind, payload: Self.tag + payload))
        #expect(Conversation(frame, pieceBytes: .max, handshakeDone: true).frames == [.peer(message)])
    }

    @Test func messagesHaveTheirGoldenBytes() throws {
        let name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k"))
        try self.expect(.fetchDigests(tag: 7, names: [name]), kind: 0x44, payload: [1, 1, 0x62, 1, 0x6B])
        try self.expect(.digests(tag: 7, [9]), kind: 0x45, payload: [1, 0, 0, 0, 0, 0, 0, 0, 9])
    }

    @Test func anExcessiveCountIsRefused() {
        let frame = sealedFrame(kind: 0x45, payload: Self.tag + [0x81, 0x08])
        let conversation = Conversation(frame, pieceBytes: .max, handshakeDone: true)
        #expect(conversation.error == .malformed(.digests, .tooMany(count: 1_025, countMax: 1_024)))
    }
}
