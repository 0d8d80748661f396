import GyreBase
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite("Frames with records of several MiB")
struct LongFrameTests {
    private func record(_ bytes: Int) -> ByteBuffer {
        var record = ByteBuffer(repeating: 7, count: bytes)
        for index in stride(from: 0, to: bytes - 8, by: 4_099) { record.setInteger(UInt64(index), at: index) }
        return record
    }

    private func name() throws -> ObjectName {
        try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k"))
    }

    private func pieces(_ frame: FrameParts, bytesMax: Int) -> [ByteBuffer] {
        var frame = frame
        var pieces: [ByteBuffer] = []
        while let piece = frame.nextPiece(bytesMax: bytesMax) { pieces.append(piece) }
        return pieces
    }

    private func joined(_ frame: FrameParts) -> ByteBuffer {
        var bytes = ByteBuffer()
        for piece in self.pieces(frame, bytesMax: 1_000_003) { bytes.writeImmutableBuffer(piece) }
        return bytes
    }

    private func address(of bytes: ByteBuffer) -> UInt {
        bytes.withUnsafeReadableBytes { UInt(bitPattern: $0.baseAddress) }
    }

    @Test func partsHaveTheSameBytesAsTheWholeFrame() throws {
        let name = try self.name()
        let records = [10, 5 << 20, 300 << 10, 1 << 20, 0].map { NamedRecord(name: name, record: self.record($0)) }
        let messages: [PeerMessage] = [
            .replicate(tag: 1, name: name, record: records[1].record, need: .removal, role: .proposal),
            .fetched(tag: 2, .record(records[1].record)),
            .exchange(tag: 3, step: 4, partition: 5, .merge(records)),
            .replicated(tag: 6, .durable),
        ]
        for message in messages {
            var whole = ByteBuffer()
            try FrameEncoder.encode(message, into: &whole)
            let isEqual = self.joined(try FrameEncoder.parts(of: message)) == whole
            #expect(isEqual, "\(message.kind)")
        }
        let response = ClientResponse.cut(.compared(.records(records), isDamaged: false))
        var whole = ByteBuffer()
        try FrameEncoder.encode(response, tag: 7, into: &whole)
        let isEqual = self.joined(try FrameEncoder.parts(of: response, tag: 7)) == whole
        #expect(isEqual)
    }

    @Test func noPieceCopiesTheRecord() throws {
        let record = self.record(20 << 20)
        let pieces = self.pieces(try FrameEncoder.parts(of: .fetched(tag: 1, .record(record))), bytesMax: 1 << 20)
        let offsets = pieces.filter { $0.readableBytes == 1 << 20 }.map {
            self.address(of: $0) &- self.address(of: record)
        }
        #expect(offsets == (0..<UInt(20)).map { $0 << 20 })
    }

    @Test func partsAboveTheLimitAreRefused() throws {
        let message = PeerMessage.redis(.published(channel: ByteBuffer(string: "c"), message: self.record(16 << 20)))
        #expect(throws: WireError.self) { try FrameEncoder.parts(of: message) }
    }

    @Test(arguments: [4_001, 65_536, 3 << 20, 32 << 20])
    func longFramesAreDecodedHoweverTheyArrive(pieceBytes: Int) throws {
        let messages: [PeerMessage] = [
            .replicated(tag: 1, .durable), .fetched(tag: 2, .record(self.record(5 << 20))),
            .fetched(tag: 3, .record(self.record(4 << 20))), .replicated(tag: 4, .durable),
        ]
        var bytes = ByteBuffer()
        for message in messages { try FrameEncoder.encode(message, into: &bytes) }
        var decoder = FrameDecoder(handshakeDone: true)
        var frames: [Frame] = []
        for piece in self.pieces(FrameParts([bytes]), bytesMax: pieceBytes) {
            decoder.append(piece)
            while let frame = try decoder.next() { frames.append(frame) }
        }
        let isEqual = frames == messages.map(Frame.peer)
        #expect(isEqual)
        #expect(decoder.pendingBytes == 0)
    }

    @Test(arguments: [16, 1 << 20, (5 << 20) + 16])
    func aDamagedByteIsFound(index: Int) throws {
        var bytes = self.joined(try FrameEncoder.parts(of: .fetched(tag: 1, .record(self.record(5 << 20)))))
        bytes.setInteger(try #require(bytes.getInteger(at: index, as: UInt8.self)) ^ 1, at: index)
        let pieces = self.pieces(FrameParts([bytes]), bytesMax: 65_536)
        #expect(throws: WireError.checksumMismatch(.fetched)) {
            var decoder = FrameDecoder(handshakeDone: true)
            for piece in pieces {
                decoder.append(piece)
                _ = try decoder.next()
            }
        }
    }
}
