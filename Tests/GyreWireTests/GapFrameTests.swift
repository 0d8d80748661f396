import GyreBase
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite struct GapFrameTests {
    private static let cases: [(RepairMessage, String)] = [
        (
            .askGaps(tag: 1, first: Token(rawValue: 2), last: Token(rawValue: 3)),
            "05" + "0000000000000001" + "0000000000000002" + "0000000000000003"
        ),
        (.gaps(tag: 1, words: [2]), "06" + "0000000000000001" + "01" + "0000000000000002"),
        (.storedLease(9), "07" + "0000000000000009"),
        (.finalLease(9), "08" + "0000000000000009"),
        (.memberLeases([NodeID(rawValue: 2): 9]), "0a" + "01" + "0000000000000002" + "0000000000000009"),
        (.backlogs([]), "09" + "00"),
        (.backlogs([NodeID(rawValue: 2), NodeID(rawValue: 3)]), "09" + "02" + "0000000000000002" + "0000000000000003"),
    ]

    @Test(arguments: Self.cases)
    func messageHasItsGoldenBytes(repair: RepairMessage, payload: String) throws {
        let message = PeerMessage.repair(repair)
        var frame = ByteBuffer()
        try FrameEncoder.encode(Frame.peer(message), into: &frame)
        #expect(frame.getSlice(at: 16, length: frame.readableBytes - 16)?.hexDump(format: .compact) == payload)
        #expect(Conversation(frame, pieceBytes: .max, handshakeDone: true).frames == [.peer(message)])
    }
}
