import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite("A put that skips the limits for clients is frozen on the wire")
struct RestoreFormatTests {
    private static func put(_ value: ByteBuffer, skipsClientLimits: Bool) throws -> ClientRequest {
        let name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k"))
        var put = PutRequest(id: RequestID(client: 1, sequence: 2), name: name, seen: .blind, value: value)
        put.skipsClientLimits = skipsClientLimits
        return .put(put)
    }

    private static func payload(flags: String) -> [UInt8] {
        let hex = "0000000000000001 000003e8 01 0000000000000001 0000000000000002 0162016b 03 \(flags) 00 00 0000 0176"
        let digits = hex.compactMap(\.hexDigitValue)
        return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
    }

    private static func read(_ bytes: ByteBuffer) -> Conversation {
        Conversation(bytes, pieceBytes: .max, handshakeDone: true)
    }

    @Test func itHasItsOwnFlagAndFrame() throws {
        let request = try Self.put(ByteBuffer(string: "v"), skipsClientLimits: true)
        let frame = Frame.request(tag: 1, timeoutMilliseconds: 1_000, request)
        var bytes = ByteBuffer()
        try FrameEncoder.encode(frame, into: &bytes)
        #expect(Array(buffer: bytes) == Array(buffer: sealedFrame(kind: 0x12, payload: Self.payload(flags: "20"))))
        #expect(Self.read(bytes).frames == [frame])
    }

    @Test func theFlagAndTheFrameComeOnlyTogether() {
        #expect(Self.read(sealedFrame(kind: 0x10, payload: Self.payload(flags: "00"))).error == nil)
        #expect(Self.read(sealedFrame(kind: 0x10, payload: Self.payload(flags: "20"))).error != nil)
        #expect(Self.read(sealedFrame(kind: 0x12, payload: Self.payload(flags: "00"))).error != nil)
    }

    @Test func onlyItMayBeLongerThanOtherRequests() throws {
        let value = ByteBuffer(bytes: [UInt8](repeating: 7, count: WireLimits.requestFrameBytesMax))
        var bytes = ByteBuffer()
        #expect(throws: WireError.self) {
            let request = try Self.put(value, skipsClientLimits: false)
            try FrameEncoder.encode(request, tag: 1, timeoutMilliseconds: 1, into: &bytes)
        }
        try FrameEncoder.encode(Self.put(value, skipsClientLimits: true), tag: 1, timeoutMilliseconds: 1, into: &bytes)
        #expect(Self.read(bytes).frames.count == 1)
    }
}
