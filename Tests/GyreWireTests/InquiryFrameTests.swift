import GyreBase
import GyreMessages
import NIOCore
import Testing

@testable import GyreWire

@Suite struct InquiryFrameTests {
    private static let inquiry = AdminRequest.inquire(Inquiry(topic: 5, body: ByteBuffer(string: "{}")))
    private static let node = NodeID(rawValue: 7)
    private static let relay: [UInt8] = [0x23, 0, 0, 0, 0, 0, 0, 0, 7]

    @Test func inquiriesAndRelaysHaveTheirGoldenBytes() throws {
        let cases: [(Frame, [UInt8])] = [
            (.request(tag: 1, timeoutMilliseconds: 1, .admin(Self.inquiry)), [0x22, 5, 2, 0x7B, 0x7D]),
            (.request(tag: 1, timeoutMilliseconds: 1, .admin(.relay(Self.node, .status))), Self.relay + [4]),
            (.response(tag: 1, .inquired(ByteBuffer(string: "[]"))), [0x22, 2, 0x5B, 0x5D]),
        ]
        for (frame, golden) in cases {
            var bytes = ByteBuffer()
            try FrameEncoder.encode(frame, into: &bytes)
            #expect(Array(bytes.readableBytesView.suffix(golden.count)) == golden)
            var decoder = FrameDecoder(handshakeDone: true)
            decoder.append(bytes)
            let decoded = try decoder.next()
            #expect(decoded == frame)
        }
    }

    /// A relay within a relay, and the list of users.
    @Test(arguments: [relay + relay + [4], relay + [13, 3]])
    func otherRequestsAreNotRelayed(_ bytes: [UInt8]) {
        #expect(throws: DecodeError.self) {
            var reader = ByteReader(ByteBuffer(bytes: bytes))
            _ = try ClientRequest(decoding: &reader)
        }
    }
}
