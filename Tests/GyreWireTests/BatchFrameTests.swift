import GyreBase
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite struct BatchFrameTests {
    private static let messages: [PeerMessage] = [.replicated(tag: 7, .durable), .fetched(tag: 8, .absent)]
    private static let first: [UInt8] = [0x21, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 7, 1]
    private static let second: [UInt8] = [0x23, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 8, 3]

    private func read(_ bytes: ByteBuffer) -> Conversation { Conversation(bytes, pieceBytes: 5, handshakeDone: true) }

    @Test func aBatchHasItsGoldenBytes() throws {
        let golden = sealedFrame(kind: 0x43, payload: Self.first + Self.second)
        var batch = MessageBatch()
        for _ in 0..<2 {
            for message in Self.messages { _ = batch.append(message) }
            var frame = ByteBuffer()
            batch.end(into: &frame)
            batch.end(into: &frame)
            #expect(frame == golden)
        }
        var whole = ByteBuffer()
        try FrameEncoder.encode(Frame.batch(Self.messages), into: &whole)
        #expect(whole == golden)
        #expect(self.read(golden).frames == [.batch(Self.messages)])
    }

    @Test func aRefusedMessageLeavesTheBatchAsItWas() {
        let long = ByteBuffer(repeating: 1, count: MessageBatch.entryBytesMax)
        let refused: [PeerMessage] = [
            .fetched(tag: 1, .record(long)), .tombstones(.marker(round: 1)),
            .forward(tag: 1, timeoutMilliseconds: 1, .admin(.status)),
        ]
        var batch = MessageBatch()
        let results = ([Self.messages[0]] + refused + [Self.messages[1]]).map { batch.append($0) }
        #expect(results == [true, false, false, false, true])
        var frame = ByteBuffer()
        batch.end(into: &frame)
        #expect(self.read(frame).frames == [.batch(Self.messages)])
    }

    @Test func invalidEntriesAreMalformed() {
        let tooMany = Array(repeatElement(Self.first, count: MessageBatch.countMax + 1).joined())
        let nested: [UInt8] = [0x43, 0, 0, 13] + Self.first
        let published: [UInt8] = [0x3B, 0, 0, 2, 0, 0]
        let tooShort: [UInt8] = [0x21, 0, 0, 8] + Self.first[4...]
        let tooLong: [UInt8] = [0x21, 0, 0, 10] + Self.first[4...] + [0]
        for payload in [tooMany, nested, published, tooShort, tooLong, Array(Self.first.dropLast())] {
            let conversation = self.read(sealedFrame(kind: 0x43, payload: payload))
            #expect(conversation.error != nil, "\(payload)")
            #expect(conversation.frames.isEmpty)
        }
    }

    @Test(arguments: UInt64(0)..<5)
    func randomMessagesComeBackInOrder(seed: UInt64) {
        var random = RandomFrames(seed: seed)
        var batch = MessageBatch()
        var bytes = ByteBuffer()
        var sent: [PeerMessage] = []
        for _ in 0..<1_000 {
            guard case .peer(let message) = random.frame(), batch.append(message) else { continue }
            sent.append(message)
            if batch.isFull { batch.end(into: &bytes) }
        }
        batch.end(into: &bytes)
        var received: [PeerMessage] = []
        for case .batch(let messages) in self.read(bytes).frames { received += messages }
        #expect(sent.count > MessageBatch.countMax)
        #expect(received == sent)
    }
}
