import GyreBase
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite struct ClockProbeFrameTests {
    private static let answer = ClockProbe.answer(
        wall: WallTime(milliseconds: 2),
        others: [ClockReading(node: NodeID(rawValue: 3), wall: WallTime(milliseconds: 4), ageMilliseconds: 5)])

    @Test(arguments: [(.question, 0, []), (Self.answer, 1, [2, 3, 4, 5])] as [(ClockProbe, UInt8, [UInt64])])
    func probeHasItsGoldenBytes(probe: ClockProbe, flag: UInt8, words: [UInt64]) throws {
        let message = PeerMessage.clockProbe(tag: 7, probe)
        var payload = ByteBuffer(bytes: [0, 0, 0, 0, 0, 0, 0, 7, flag])
        for word in words { payload.writeInteger(word) }
        var frame = ByteBuffer()
        try FrameEncoder.encode(Frame.peer(message), into: &frame)
        #expect(frame.getInteger(at: 5, as: UInt8.self) == 0x42)
        #expect(frame.getSlice(at: 16, length: frame.readableBytes - 16) == payload)
        #expect(Conversation(frame, pieceBytes: .max, handshakeDone: true).frames == [.peer(message)])
    }
}
