import GyreBase
public import NIOCore

/// Splits a stream of bytes into frames. Call `append` with the received bytes, then call `next` until it returns nil.
///
/// A new decoder accepts only `hello` and `helloReply` frames of at most `WireLimits.handshakeFrameBytesMax` bytes.
/// After `completeHandshake`, it accepts only the other kinds.
///
/// It buffers at most one unfinished frame and the bytes of one further `append`. Its cost is linear in the number of
/// bytes, however they are split. Each decoder belongs to one connection. The buffers in a frame share their storage
/// with the received bytes.
public struct FrameDecoder {
    /// A payload of at least this size is checksummed while it arrives, so that no single call reads or copies all of it.
    private static let longPayloadBytes = 4 << 20
    /// Extra buffer capacity after a long frame, for the following bytes that arrive in the same read as its end.
    private static let spareBytes = 512 << 10

    private var pending = ByteBuffer()
    /// The checksum of the part of a long payload that has arrived.
    private var runningHash: RunningHash?
    private var failure: WireError?
    /// Whether only handshake frames are accepted.
    public private(set) var isInHandshake: Bool

    /// Creates a decoder for a new connection. Simulated nodes pass `handshakeDone` to skip the handshake.
    public init(handshakeDone: Bool = false) { self.isInHandshake = !handshakeDone }

    /// Ends the handshake. From now on, all frames except handshake frames are accepted.
    public mutating func completeHandshake() { self.isInHandshake = false }

    /// The number of buffered bytes that have not been decoded yet.
    public var pendingBytes: Int { self.pending.readableBytes }

    /// Adds received bytes. If no frame is unfinished, the buffer is retained without copying.
    public mutating func append(_ bytes: ByteBuffer) {
        guard self.failure == nil else { return }
        guard self.pending.readableBytes > 0 else {
            self.pending = bytes
            return
        }
        if self.pending.readerIndex > 0 {
            // Earlier frames share this storage, so a write would copy all of it. Copy only the unread part instead.
            let total = self.pending.readableBytes + bytes.readableBytes
            var rest = ByteBufferAllocator().buffer(capacity: total)
            rest.writeImmutableBuffer(self.pending)
            self.pending = rest
        }
        self.pending.writeImmutableBuffer(bytes)
    }

    /// Returns the next complete frame, or nil if more bytes are needed. After an error, every call throws that error.
    public mutating func next() throws(WireError) -> Frame? {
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

    /// Allocates the buffer for the whole frame once a sixteenth of it has arrived. Growing the buffer only by doubling
    /// would copy up to half of the frame in one call. Allocating it immediately would let a peer reserve a large
    /// buffer by sending only a header.
    private mutating func reserve(frameBytes: Int) {
        let received = self.pending.readableBytes
        guard received >= frameBytes / 16, received + self.pending.writableBytes < frameBytes else { return }
        var whole = ByteBufferAllocator().buffer(capacity: frameBytes + Self.spareBytes)
        whole.writeImmutableBuffer(self.pending)
        self.pending = whole
    }

    /// Validates the first eight bytes of the header, before the decoder waits for the announced payload.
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
