import GyreBase
import GyreMessages
import GyreWire
import NIOCore

/// Encoding the responses to a native client.
extension InboundConnection {
    private static var tooLarge: ClientResponse { .failed(.tooLarge(.messageBytes, WireLimits.recordFrameBytesMax)) }

    /// Appends a response, or an error if it is too large to send. Returns the size of the response, or zero after an
    /// error.
    func write(_ response: ClientResponse, tag: UInt64) -> Int {
        do throws(WireError) {
            let added = try self.output.append(response, tag: tag, forPreviousRelease: self.isPreviousRelease)
            self.note(added)
            return added.bytes
        } catch {
            self.shell.counters.framesUnsendable += 1
            self.append(.response(tag: tag, Self.tooLarge))
            return 0
        }
    }

    /// Appends a response with long records, which is encoded on another thread and written in pieces.
    func write(long response: ClientResponse, tag: UInt64) -> Int {
        let encoded = self.shell.encodeAside { try FrameEncoder.parts(of: response, tag: tag) }
        let frame = encoded.assumeIsolated().flatMapErrorThrowing { _ -> FrameParts in
            self.shell.counters.framesUnsendable += 1
            var bytes = ByteBuffer()
            try FrameEncoder.encode(
                .response(tag: tag, Self.tooLarge), forPreviousRelease: self.isPreviousRelease, into: &bytes)
            return FrameParts([bytes])
        }
        let bytes = response.recordBytes
        self.output.append(frame.nonisolated(), bytes: bytes)
        self.announceOutput()
        self.countMemory()
        return bytes
    }
}
