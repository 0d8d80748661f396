import Foundation
import GyreBase
import GyreCausality
import GyreMessages
import GyreWire
import NIOCore
import Testing

/// The frames of nodes and clients of commit 8569ea5, and of linked regions of 0.19.1. `Tests/upgrade/record_frames.py`
/// has recorded them.
@Suite("Frames of earlier versions") struct RecordedFrameTests {
    private struct Recorded {
        let speaker: FormatVersion
        let listener: FormatVersion
        let bytes: ByteBuffer
    }

    /// The kind of a frame, and the number in its payload that says what kind of message it is.
    private struct Shape: Hashable {
        /// Where that number stands (see `Frame.swift` and `PeerCodec.swift`).
        private static let places: [FrameKind: Int] = [
            .clientRequest: 12, .clientResponse: 8, .replicated: 8, .fetched: 8, .forward: 12, .forwarded: 8,
            .membership: 0,
            .exchange: 16, .exchanged: 12, .repair: 0, .buckets: 0, .ring: 0, .listed: 8, .traced: 25,
        ]
        let kind: UInt8?
        let number: UInt8?

        init(_ frame: ByteBuffer) {
            let kind: UInt8? = frame.getInteger(at: frame.readerIndex + 5)
            self.kind = kind
            self.number = kind.flatMap(FrameKind.init).flatMap { Self.places[$0] }.flatMap {
                frame.getInteger(at: frame.readerIndex + 16 + $0)
            }
        }
    }

    private static func recorded(_ name: String = "frames.txt") throws -> [Recorded] {
        let file = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../upgrade/\(name)")
        return try String(contentsOf: file, encoding: .utf8).split(separator: "\n").map { line in
            let words = line.split(separator: " ")
            try #require(words.count == 3)
            return Recorded(
                speaker: FormatVersion(rawValue: try #require(UInt16(words[0]))),
                listener: FormatVersion(rawValue: try #require(UInt16(words[1]))),
                bytes: try ByteBuffer(plainHexEncodedBytes: String(words[2])))
        }
    }

    @Test(
        "are read, and are written with the same bytes",
        arguments: zip(["frames.txt", "region_frames22.txt"], [300, 30]))
    func areReadAndWritten(file: String, countMin: Int) throws {
        let recorded = try Self.recorded(file)
        #expect(recorded.count > countMin)
        for frame in recorded {
            let isHandshake = Shape(frame.bytes).kind.flatMap(FrameKind.init)?.isHandshake ?? false
            var decoder = FrameDecoder(handshakeDone: !isHandshake)
            decoder.append(frame.bytes)
            let next = try decoder.next()
            let read = try #require(next)
            var again = ByteBuffer()
            try FrameEncoder.encode(read, into: &again)
            #expect(again == frame.bytes)
            if case .peer(let message) = read, frame.listener == .unversioned || frame.listener == .largeValues {
                #expect(message.downgraded(to: frame.listener) == message)
            }
        }
    }

    @Test("are all that a node says to one of 8569ea5")
    func nothingElseIsSaid() throws {
        let known = Set(try Self.recorded().filter { $0.listener == .unversioned }.map { Shape($0.bytes) })
        for (name, frame) in try Golden.frames() {
            guard case .peer(let message) = frame, let said = message.downgraded(to: .unversioned) else {
                continue
            }
            var bytes = ByteBuffer()
            try FrameEncoder.encode(said, into: &bytes)
            #expect(known.contains(Shape(bytes)), "\(name)")
            if case .forward(_, _, .write(.put(let put))) = said { #expect(put.time == nil, "\(name)") }
        }
    }
}
