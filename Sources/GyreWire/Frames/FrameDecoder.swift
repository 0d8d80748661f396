import GyreBase
package import NIOCore

/// Cuts a stream of bytes into frames: `append` what arrived, then call `next` until it returns nil.
///
/// Starts in the handshake, where only `hello` and `helloReply` frames of at most `WireLimits.handshakeFrameBytesMax`
/// are accepted; `completeHandshake` lets all others in. Holds at most the bytes received of one unfinished frame and
/// what came in one `append` after it. The cost is linear in the bytes however they are cut. A value with one owner, its
/// connection; the buffers in a frame share the storage that they arrived in.
package struct FrameDecoder {
    /// A payload of at least this size is checksummed while it arrives, so that no single call reads or copies all of it.
    private static let longPayloadBytes = 4 << 20
    /// Room after a long frame for the bytes that arrive together with its end.
    private static let spareBytes = 512 << 10

    private var pending = ByteBuffer()
    /// The checksum of the part of a long payload that has arrived.
    private var runningHash: RunningHash?
    private var failure: WireError?
    /// Whether only handshake frames are accepted.
    package private(set) var isInHandshake: Bool

    /// A decoder for a new connection; `handshakeDone` leaves the handshake out, as between simulated nodes.
    package init(handshakeDone: Bool = false) { self.isInHandshake = !handshakeDone }

    /// Lets all frames in but those of the handshake.
    package mutating func completeHandshake() { self.isInHandshake = false }

    /// Bytes that wait for the rest of their frame.
    package var pendingBytes: Int { self.pending.readableBytes }

    /// Takes what arrived. Without an unfinished frame the buffer is kept as it is, not copied.
    package mutating func append(_ bytes: ByteBuffer) {
        guard self.failure == nil else { return }
        guard self.pending.readableBytes > 0 else {
            self.pending = bytes
            return
        }
        if self.pending.readerIndex > 0 {
            // Frames already given out share this storage. Writing to it would copy all of it; this copies the rest.
            let total = self.pending.readableBytes + bytes.readableBytes
            var rest = ByteBufferAllocator().buffer(capacity: total)
            rest.writeImmutableBuffer(self.pending)
            self.pending = rest
        }
        self.pending.writeImmutableBuffer(bytes)
    }

    /// The next whole frame, or nil until more bytes arrive. After an error it throws that error for ever.
    package mutating func next() throws(WireError) -> Frame? {
        if let failure = self.failure { throw failure }
        do throws(WireError) {
            return try self.readFrame()
        } catch {
            self.failure = error
            self.pending = ByteBuffer()
            throw error
        }
    }

    private mutating func readFrame() throws(WireError) -> Frame? {
        var reader = ByteReader(self.pending)
        guard let word = try? reader.readFixed(as: UInt64.self) else { return nil }
        let kind = try self.kind(in: word)
        let payloadBytes = Int(word >> 32)
        guard let checksum = try? reader.readFixed(as: UInt64.self) else { return nil }
        let isLong = payloadBytes >= Self.longPayloadBytes
        let longChecksum = isLong ? self.hashReceived(ofPayload: payloadBytes, seed: word) : nil
        guard reader.readableBytes >= payloadBytes else {
            if isLong { self.reserve(frameBytes: FrameHeader.bytes + payloadBytes) }
            return nil
        }
        reader.end(after: payloadBytes)
        self.pending.moveReaderIndex(forwardBy: FrameHeader.bytes + payloadBytes)
        if self.pending.readableBytes == 0 { self.pending = ByteBuffer() }
        guard (longChecksum ?? reader.xxh3OfRest(seed: word)) == checksum else { throw .checksumMismatch(kind) }
        do throws(DecodeError) {
            return try Frame(kind: kind, decoding: &reader)
        } catch {
            throw .malformed(kind, error)
        }
    }

    /// Adds the bytes that have arrived to the checksum, and returns it once the payload is complete.
    private mutating func hashReceived(ofPayload payloadBytes: Int, seed: UInt64) -> UInt64? {
        let hash = self.runningHash ?? RunningHash(seed: seed)
        self.pending.withUnsafeReadableBytes { frame in
            let end = min(frame.count, FrameHeader.bytes + payloadBytes)
            hash.add(UnsafeRawBufferPointer(rebasing: frame[(FrameHeader.bytes + hash.count)..<end]))
        }
        let isComplete = hash.count == payloadBytes
        self.runningHash = isComplete ? nil : hash
        return isComplete ? hash.value : nil
    }

    /// Allocates the whole frame once a sixteenth of it has arrived. Doubling the buffer to the end would copy up to half
    /// of the frame in one call, and allocating it at once would let a header alone claim the address space.
    private mutating func reserve(frameBytes: Int) {
        let received = self.pending.readableBytes
        guard received >= frameBytes / 16, received + self.pending.writableBytes < frameBytes else { return }
        var whole = ByteBufferAllocator().buffer(capacity: frameBytes + Self.spareBytes)
        whole.writeImmutableBuffer(self.pending)
        self.pending = whole
    }

    /// Checks the first eight bytes, before anything waits for the announced length.
    private func kind(in word: UInt64) throws(WireError) -> FrameKind {
        let version = UInt8(truncatingIfNeeded: word >> 24)
        guard version == FrameHeader.version else { throw .unsupportedFrameVersion(version) }
        let reserved = UInt16(truncatingIfNeeded: word)
        guard reserved == 0 else { throw .reservedBitsSet(reserved) }
        let number = UInt8(truncatingIfNeeded: word >> 16)
        guard let kind = FrameKind(rawValue: number) else { throw .unknownKind(number) }
        guard kind.isHandshake == self.isInHandshake else { throw .unexpectedKind(kind) }
        let bytes = FrameHeader.bytes + Int(word >> 32)
        let bytesMax = kind.bytesMax
        guard bytes <= bytesMax else { throw .frameTooLong(bytes: bytes, bytesMax: bytesMax) }
        return kind
    }
}
