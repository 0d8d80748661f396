import GyreBase
import GyreMessages
import GyreWire
import NIOCore
import Testing

/// The frames of consistent cuts.
@Suite struct CutFrameTests {
    private let node = NodeID(rawValue: 9)
    private let ring = CutMessage.RingStamp(version: 2, hash: 3)

    private func u64(_ value: UInt8) -> [UInt8] { [0, 0, 0, 0, 0, 0, 0, value] }
    private func u32(_ value: UInt8) -> [UInt8] { [0, 0, 0, value] }

    /// Checks the whole payload, and that the frame is not accepted if a part of it is missing.
    private func expect(_ frame: Frame, kind: UInt8, _ parts: [[UInt8]]) throws {
        let payload = Array(parts.joined())
        var bytes = ByteBuffer()
        try FrameEncoder.encode(frame, into: &bytes)
        #expect(bytes == sealedFrame(kind: kind, payload: payload), "\(frame)")
        #expect(Conversation(bytes, pieceBytes: .max, handshakeDone: true).frames == [frame])
        for length in payload.indices {
            let short = sealedFrame(kind: kind, payload: Array(payload[..<length]))
            #expect(Conversation(short, pieceBytes: .max, handshakeDone: true).error != nil)
        }
    }

    private func expect(_ message: CutMessage, _ parts: [UInt8]...) throws {
        try self.expect(.peer(.cut(attempt: 7, message)), kind: 0x41, [self.u64(7)] + parts)
    }

    private func expect(request: CutRequest, _ parts: [UInt8]...) throws {
        let frame = Frame.request(tag: 1, timeoutMilliseconds: 5, .admin(.cut(request)))
        try self.expect(frame, kind: 0x10, [self.u64(1), self.u32(5), [0x25]] + parts)
    }

    private func expect(response: CutResponse, _ parts: [UInt8]...) throws {
        try self.expect(.response(tag: 1, .cut(response)), kind: 0x11, [self.u64(1), [0x25]] + parts)
    }

    @Test func messagesHaveTheirGoldenBytes() throws {
        try self.expect(.probe(self.ring), [1], self.u64(2), self.u64(3))
        try self.expect(.ready, [2])
        try self.expect(.hold(self.ring, limitMilliseconds: 50), [3], self.u64(2), self.u64(3), self.u32(50))
        try self.expect(.holding(view: 4, leastWrites: 2), [4], self.u64(4), [2])
        try self.expect(.refused(.ringChanging), [5, 3])
        try self.expect(.release(view: 4), [6], self.u64(4))
        try self.expect(.released(view: 4, wasHolding: true, pauseMicroseconds: 6), [7], self.u64(4), [1], self.u64(6))
        try self.expect(.cancel, [8])
    }

    @Test func requestsHaveTheirGoldenBytes() throws {
        let name = try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k"))
        let view: [UInt8] = [2] + self.u64(4)
        try self.expect(
            request: .take(limitMilliseconds: 50, excluded: [self.node]), [1], self.u32(50), [1], self.u64(9))
        try self.expect(request: .view(4, .keepOpen), view, [1])
        try self.expect(request: .view(4, .close), view, [2])
        try self.expect(request: .view(4, .compare(partition: 5, .root(6))), view, [3], self.u32(5), [1], self.u64(6))
        try self.expect(request: .view(4, .transactions(after: ByteBuffer(string: "a"))), view, [4, 1, 1, 0x61])
        try self.expect(request: .view(4, .storedPartitions), view, [5])
        try self.expect(request: .view(4, .hintedPartitions(after: self.node)), view, [6, 1], self.u64(9))
        try self.expect(
            request: .view(4, .hints(partition: 5, target: self.node, after: name)), view, [7], self.u32(5),
            self.u64(9),
            [1, 1, 0x62, 1, 0x6B])
    }

    @Test func responsesHaveTheirGoldenBytes() throws {
        var report = CutReport(.taken)
        report.pauseMicroseconds = 2
        report.takenMilliseconds = 3
        report.leastWrites = 2
        report.views = [CutReport.View(node: self.node, number: 4)]
        report.absent = [NodeID(rawValue: 8)]
        report.owners = [[self.node], []]
        try self.expect(
            response: .report(report), [1, 1], self.u64(2), self.u64(3), [2, 1], self.u64(9), self.u64(4), [1],
            self.u64(8), [0, 2, 1], self.u64(9), [0])
        try self.expect(response: .open, [2])
        try self.expect(response: .closed, [3])
        try self.expect(response: .compared(.same, isDamaged: true), [4, 1, 1])
        let stored = StoredTransaction(key: ByteBuffer(string: "a"), value: ByteBuffer(string: "b"))
        try self.expect(response: .transactions([stored], isComplete: true), [5, 1, 1, 0x61, 1, 0x62, 1])
        try self.expect(
            response: .partitions([5], target: self.node, isDamaged: false), [6, 1], self.u32(5), [1], self.u64(9), [0])
    }

    @Test func aCutNeedsThePermissionToReadAllBuckets() {
        let needed = AccessNeed.everywhere(.read)
        #expect(AdminRequest.cut(.take(limitMilliseconds: 50, excluded: [])).accessNeed == needed)
        #expect(AdminRequest.relay(self.node, .cut(.view(4, .storedPartitions))).accessNeed == needed)
    }
}
