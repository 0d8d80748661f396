import Foundation
import GyreBase
import GyreMessages
import GyreWire
import NIOCore
import Testing
import WireChecks

/// The frames of nodes, clients and linked regions of the previous release, as `Tests/upgrade/record_frames.py` has
/// recorded them.
@Suite("Frames of the previous release")
struct RecordedFrameTests {
    private let recorded: [ByteBuffer]

    init() throws {
        let file = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../upgrade/frames.txt")
        self.recorded = try String(contentsOf: file, encoding: .utf8).split(separator: "\n").map {
            try ByteBuffer(plainHexEncodedBytes: String($0))
        }
    }

    private func kind(of bytes: ByteBuffer) throws -> FrameKind {
        try #require(bytes.getInteger(at: bytes.readerIndex + 5, as: UInt8.self).flatMap(FrameKind.init))
    }

    private func decoded(_ bytes: ByteBuffer) throws -> Frame {
        var decoder = FrameDecoder(handshakeDone: try !self.kind(of: bytes).isHandshake)
        decoder.append(bytes)
        let frame = try decoder.next()
        return try #require(frame)
    }

    private func encoded(_ frame: Frame) throws -> ByteBuffer {
        var bytes = ByteBuffer()
        try FrameEncoder.encode(frame, forPreviousRelease: true, into: &bytes)
        return bytes
    }

    @Test("are read, and are written with the same bytes for the previous release")
    func areReadAndWritten() throws {
        #expect(self.recorded.count > 150)
        for bytes in self.recorded {
            let frame = try self.decoded(bytes)
            if case .batch(let messages) = frame, !messages.allSatisfy(\.needsNoTranslation) {
                // A message that needs a translation is sent in a frame of its own, with the same payload.
                for message in messages {
                    let payload = try self.encoded(.peer(message)).readableBytesView.dropFirst(16)
                    #expect(bytes.readableBytesView.contains(payload), "\(message)")
                }
                continue
            }
            let again = try self.encoded(frame)
            // A status omits the counters that nothing reads, and many that are 0.
            #expect(frame.hasCounterList ? try self.decoded(again) == frame : again == bytes, "\(frame)")
        }
    }

    @Test("include the traffic of peers, clients and regions")
    func includeAllTraffic() throws {
        var kinds = Set(try self.recorded.map(self.kind(of:)))
        for batch in self.recorded where try self.kind(of: batch) == .batch {
            // This is the kind of the first message, which follows the header of the frame.
            kinds.insert(try #require(FrameKind(rawValue: batch.readableBytesView[16])))
        }
        let expected: Set<FrameKind> = [
            .clientRequest, .clientResponse, .restoreRequest, .replicate, .fetch, .forward, .membership, .hint,
            .exchange, .ring, .lock, .tombstones, .access, .published, .transaction, .region, .strictness, .cut,
        ]
        #expect(expected.subtracting(kinds).isEmpty)
    }

    /// This fails after a release until its frames have been recorded.
    @Test("name the previous protocol version in their handshakes")
    func areOfThePreviousRelease() throws {
        var versions: Set<UInt16> = []
        for case .hello(let hello) in try self.recorded.map(self.decoded) { versions.insert(hello.protocolVersion) }
        #expect(versions == [FormatVersion.previous.rawValue])
    }
}
