import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore
import Testing

@Suite struct KeyOperationFrameTests {
    private let context = VersionVector([Dot(node: NodeID(rawValue: 7), counter: 9)])
    private let contextBytes: [UInt8] = [1, 0, 0, 0, 0, 0, 0, 0, 7, 9]

    private func request(_ operation: KeyOperation) throws -> KeyOperationRequest {
        KeyOperationRequest(
            operation, on: try ObjectName(bucket: ByteBuffer(string: "b"), key: ByteBuffer(string: "k")))
    }

    private func frame(_ request: KeyOperationRequest) -> Frame {
        .request(tag: 1, timeoutMilliseconds: 1_000, .admin(.operate(request)))
    }

    private func encoded(_ frame: Frame) throws -> ByteBuffer {
        var bytes = ByteBuffer()
        try FrameEncoder.encode(frame, into: &bytes)
        return bytes
    }

    private func decoded(_ bytes: ByteBuffer) throws -> Frame? {
        var decoder = FrameDecoder(handshakeDone: true)
        decoder.append(bytes)
        return try decoder.next()
    }

    private func expect(_ frame: Frame, endsWith parts: [[UInt8]]) throws {
        let golden = Array(parts.joined())
        let bytes = try self.encoded(frame)
        #expect(Array(bytes.readableBytesView.suffix(golden.count)) == golden)
        #expect(try self.decoded(bytes) == frame)
    }

    @Test func anIncrementHasItsGoldenBytes() throws {
        try self.expect(
            self.frame(self.request(.increment(by: -2))),
            endsWith: [[0x24, 1, 0x62, 1, 0x6B], [0, 0, 0, 0, 0, 0], [1, 255, 255, 255, 255, 255, 255, 255, 254]])
    }

    @Test func aChangeHasItsGoldenBytes() throws {
        let x = ByteBuffer(string: "x")
        let edits: [MemberEdit] = [
            .add(x), .put(field: x, value: ByteBuffer(string: "v"), expiry: 100), .increment(field: x, by: 3),
            .score(member: x, 1.5), .push(x, isFront: true), .remove(x), .removeFields(prefix: x),
        ]
        var request = try self.request(
            .change(CollectionChange(kind: .hash, edits: edits, seen: self.context, returnsMembers: true)))
        request.reads = .one
        request.primaryReads = .matching
        request.writes = .count(2)
        request.primaryWrites = .all
        request.takesLock = true
        request.readTimeoutMilliseconds = 256
        try self.expect(
            self.frame(request),
            endsWith: [
                [0x24, 1, 0x62, 1, 0x6B], [1, 5, 4, 2, 3], [1], [1, 0, 0, 1, 0],
                [2, 1, 2, 1], self.contextBytes, [1, 7],
                [1, 1, 0x78],
                [2, 1, 0x78, 1, 0x76, 1, 100],
                [3, 1, 0x78, 0, 0, 0, 0, 0, 0, 0, 3],
                [4, 1, 0x78, 0x3F, 0xF8, 0, 0, 0, 0, 0, 0],
                [5, 1, 0x78, 1],
                [6, 1, 0x78],
                [7, 1, 0x78],
            ])
    }

    @Test func theRepliesHaveTheirGoldenBytes() throws {
        let member = MemberListing.Member(name: ByteBuffer(string: "x"), value: ByteBuffer(string: "5"), isNumber: true)
        let listing = MemberListing(kind: .hash, members: [member])
        let cases: [(KeyOutcome, [[UInt8]])] = [
            (.incremented(sum: 258), [[0x24, 1, 0, 0, 0, 0, 0, 0, 1, 2]]),
            (.changed(context: self.context, members: nil), [[0x24, 2], self.contextBytes, [0]]),
            (
                .changed(context: self.context, members: listing),
                [[0x24, 2], self.contextBytes, [1, 2, 1], [1, 0x78, 1, 0x35, 1]]
            ),
            (.readTimedOut, [[0x24, 3]]),
        ]
        for (outcome, parts) in cases { try self.expect(.response(tag: 1, .operated(outcome)), endsWith: parts) }
    }

    @Test func randomOperationsAndRepliesSurviveTheWire() throws {
        var random = RandomFrames(seed: 1)
        for _ in 0..<300 {
            for frame in [self.frame(random.keyOperationRequest()), .response(tag: 1, .operated(random.keyOutcome()))] {
                #expect(try self.decoded(self.encoded(frame)) == frame)
            }
        }
    }

    @Test func aScoreThatIsNotANumberIsNotEncoded() throws {
        let request = try self.request(.change(CollectionChange(edits: [.score(member: ByteBuffer(), .nan)])))
        #expect(throws: WireError.unencodable(.clientRequest, .invalid(field: "score"))) {
            try self.encoded(self.frame(request))
        }
    }
}
