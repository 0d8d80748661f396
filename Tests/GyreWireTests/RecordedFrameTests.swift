import Foundation
import GyreBase
import GyreMessages
import GyreWire
import NIOCore
import Testing
import WireChecks

/// The frames of the nodes, clients and linked regions of a release, as `Tests/upgrade/record_frames.py` has recorded
/// them.
@Suite("Recorded frames")
struct RecordedFrameTests {
    private static let releases = [FormatVersion.previousRelease, FormatVersion.currentRelease].filter {
        // A release is recorded when its format becomes final.
        $0 == FormatVersion.previousRelease || FileManager.default.fileExists(atPath: Self.file(of: $0).path)
    }

    private static func file(of release: String) -> URL {
        URL(filePath: #filePath).deletingLastPathComponent().appending(path: "../upgrade/frames-\(release).txt")
    }

    private func frames(of release: String) throws -> [ByteBuffer] {
        try String(contentsOf: Self.file(of: release), encoding: .utf8).split(separator: "\n").map {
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

    private func encoded(_ frame: Frame, for release: String) throws -> ByteBuffer {
        var bytes = ByteBuffer()
        try FrameEncoder.encode(frame, forPreviousRelease: release == FormatVersion.previousRelease, into: &bytes)
        return bytes
    }

    @Test("are read, and are written with the same bytes for their release", arguments: Self.releases)
    func areReadAndWritten(release: String) throws {
        let recorded = try self.frames(of: release)
        #expect(recorded.count > 150)
        for bytes in recorded {
            let frame = try self.decoded(bytes)
            if release == FormatVersion.previousRelease, case .batch(let messages) = frame,
                !messages.allSatisfy(\.needsNoTranslation)
            {
                // A message that needs a translation is sent in a frame of its own, with the same payload.
                for message in messages {
                    let payload = try self.encoded(.peer(message), for: release).readableBytesView.dropFirst(16)
                    #expect(bytes.readableBytesView.contains(payload), "\(message)")
                }
                continue
            }
            let again = try self.encoded(frame, for: release)
            // A status omits the counters that nothing reads, and many that are 0.
            #expect(frame.hasCounterList ? try self.decoded(again) == frame : again == bytes, "\(frame)")
        }
    }

    @Test("include the traffic of peers, clients and regions", arguments: Self.releases)
    func includeAllTraffic(release: String) throws {
        let recorded = try self.frames(of: release)
        var kinds = Set(try recorded.map(self.kind(of:)))
        for batch in recorded where try self.kind(of: batch) == .batch {
            // This is the kind of the first message, which follows the header of the frame.
            kinds.insert(try #require(FrameKind(rawValue: batch.readableBytesView[16])))
        }
        let expected: Set<FrameKind> = [
            .clientRequest, .clientResponse, .restoreRequest, .replicate, .fetch, .forward, .membership, .hint,
            .exchange, .ring, .lock, .tombstones, .access, .transaction, .region, .strictness, .cut,
        ]
        let own: Set<FrameKind> =
            release == FormatVersion.previousRelease ? [.published] : [.redis, .fetchDigests, .digests, .scanIndex]
        #expect(expected.union(own).subtracting(kinds).isEmpty)
    }

    @Test("name the protocol version of their release in their handshakes", arguments: Self.releases)
    func areOfTheirRelease(release: String) throws {
        let recorded = try self.frames(of: release)
        let format = release == FormatVersion.previousRelease ? FormatVersion.previous : .current
        var versions: Set<UInt16> = []
        for case .hello(let hello) in try recorded.map(self.decoded) { versions.insert(hello.protocolVersion) }
        #expect(versions == [format.rawValue])
    }
}
