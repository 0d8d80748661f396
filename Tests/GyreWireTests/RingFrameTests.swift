import GyreBase
import GyreMessages
import GyreRing
import GyreWire
import NIOCore
import Testing

@Suite struct RingFrames {
    private static func node(_ number: UInt64) -> NodeID { NodeID(rawValue: number) }

    private static var state: RingState {
        var state = RingState(
            version: 7, base: [RingMember(node: Self.node(1), weight: 2, zone: "x"), RingMember(node: Self.node(2))],
            next: [RingMember(node: Self.node(2)), RingMember(node: Self.node(9), place: Self.node(1))])
        state.mark(Self.node(2), .synced)
        state.mark(Self.node(1), .knows)
        return state
    }

    private func back(_ message: PeerMessage) throws -> PeerMessage? {
        var frame = ByteBuffer()
        try FrameEncoder.encode(message, into: &frame)
        var decoder = FrameDecoder(handshakeDone: true)
        decoder.append(frame)
        guard case .peer(let message) = try decoder.next() else { return nil }
        return message
    }

    @Test(arguments: [
        RingMessage.digest(42), .state(RingState(), wantsRest: true), .state(RingFrames.state, wantsRest: false),
    ])
    func comeBackAsTheyWent(_ message: RingMessage) throws {
        #expect(try self.back(.ring(message)) == .ring(message))
    }

    @Test(arguments: [
        RingRequest.report, .join(RingFrames.node(3)), .leave(RingFrames.node(3), isForced: true),
        .remove(RingFrames.node(4), isForced: false), .takePlace(RingFrames.node(5), of: RingFrames.node(6)),
        .replicas(7), .withdraw(RingFrames.node(3)), .cancel(version: 1 << 40),
        .takeOver(RingFrames.node(5), of: RingFrames.node(6)),
    ])
    func carryRequestsAndReports(_ request: RingRequest) throws {
        let asked = PeerMessage.forward(tag: 1, timeoutMilliseconds: 2, .admin(.ring(request)))
        #expect(try self.back(asked) == asked)
        let report = RingReport(
            state: Self.state, waitsFor: [Self.node(1)], partitionsGained: 1, partitionsMissing: 2,
            partitionsForeign: 3,
            bytesFetched: 4, keysFetched: 5, elapsedMilliseconds: 6)
        let answer = PeerMessage.forwarded(tag: 1, .ring(report))
        #expect(try self.back(answer) == answer)
    }

    /// Kept on disks as they are: what was written once is read for ever.
    @Test func haveTheBytesThatTheyHadAtFirst() {
        let text = Self.state.document.readableBytesView.map { byte in
            let digits = String(byte, radix: 16)
            return digits.count == 1 ? "0" + digits : digits
        }.joined()
        #expect(
            text == "010702" + "0000000000000001" + "0000000000000001" + "02" + "0178"
                + "0000000000000002" + "0000000000000002" + "01" + "00" + "01" + "02"
                + "0000000000000009" + "0000000000000001" + "01" + "00"
                + "0000000000000002" + "0000000000000002" + "01" + "00" + "02"
                + "0000000000000001" + "01" + "0000000000000002" + "02")
    }

    @Test func aCancellationFollowsTheMarks() throws {
        func number(_ last: UInt8) -> [UInt8] { [0, 0, 0, 0, 0, 0, 0, last] }
        var state = RingState(
            version: 7, base: [RingMember(node: Self.node(1))], next: nil, clusterID: ClusterID(rawValue: 5))
        var uncancelable = state
        uncancelable.propose([RingMember(node: Self.node(2))])
        uncancelable.mark(Self.node(1), .knows)
        state.propose([RingMember(node: Self.node(2))], isCancelable: true)
        state.mark(Self.node(1), .knows)
        let head = [[3], number(5), [1, 7, 1], number(1), number(1), [1, 0]].flatMap { $0 }
        let change = [[1], number(2), number(2), [1, 0, 1], number(1), [1]].flatMap { $0 }
        #expect(uncancelable.document == ByteBuffer(bytes: head + [1] + change))
        #expect(state.document == ByteBuffer(bytes: head + [2] + change))
        state.apply(.cancel(excusing: [Self.node(2)]), by: Self.node(1))
        state.apply(.markCanceled, by: Self.node(1))
        #expect(
            state.document == ByteBuffer(bytes: [head, [3], change, [1], number(2), [1], number(1)].flatMap { $0 }))

        let message = PeerMessage.ring(.state(state, wantsRest: false))
        #expect(try self.back(message) == message)
    }

    @Test func haveNInFrontOnceItIsChanged() throws {
        let (old, rest) = (Self.state, Array(Self.state.document.readableBytesView.dropFirst()))
        var state = RingState(
            version: old.version, base: old.base, next: old.next, marks: old.marks, replicas: 1, nextReplicas: 3)
        #expect(state.document == ByteBuffer(bytes: [2, 1, 3] + rest))
        let message = PeerMessage.ring(.state(state, wantsRest: false))
        #expect(try self.back(message) == message)
        state.commit()
        #expect(state.document.readableBytesView.starts(with: [2, 3, 3, 8]))
        var request = ByteWriter()
        RingRequest.replicas(3).encode(into: &request)
        #expect(request.finish() == ByteBuffer(bytes: [6, 3]))
        // No N, too large a one, one of a cluster that is forming, and another one without a change.
        for bytes: [UInt8] in [[2, 0, 3] + rest, [2, 3, 8] + rest, [2, 3, 3, 0, 0, 0], [2, 3, 1, 1, 0, 0]] {
            #expect(throws: DecodeError.self) { try self.read(ByteBuffer(bytes: bytes)) }
        }
    }

    @Test func areRefusedOutOfOrderAndOutOfBounds() throws {
        let good = Self.state.document
        for length in 0..<good.readableBytes {
            var part = ByteReader(good.getSlice(at: good.readerIndex, length: length) ?? ByteBuffer())
            #expect(throws: DecodeError.self) { _ = try RingState(decoding: &part) }
        }
        // Two members of one place.
        var twice = ByteBuffer(bytes: [1, 1, 2])
        for _ in 0..<2 {
            twice.writeInteger(UInt64(5))
            twice.writeInteger(UInt64(5))
            twice.writeBytes([1, 0])
        }
        twice.writeInteger(UInt8(0))
        #expect(throws: DecodeError.invalid(field: "ring member order")) { try self.read(twice) }
        // As many members as no bytes are there for.
        let forged = ByteBuffer(bytes: [1, 1, 0xFF, 0x07])
        #expect(throws: DecodeError.self) { try self.read(forged) }
    }

    private func read(_ bytes: ByteBuffer) throws {
        var reader = ByteReader(bytes)
        _ = try RingState(decoding: &reader)
    }
}
