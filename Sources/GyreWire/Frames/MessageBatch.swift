import GyreBase
public import GyreMessages
public import NIOCore

/// Collects short messages for one peer into a frame of kind `batch`, which has one header and one checksum.
///
/// The payload is 1 to `countMax` entries. Each has a u8 frame kind, a u24 length, and the payload of that kind.
public struct MessageBatch: ~Copyable {
    /// The maximum number of messages in a batch.
    public static let countMax = 64
    /// The longest payload of a message in a batch. Longer messages gain nothing from sharing a frame.
    public static let entryBytesMax = 4 << 10

    private static let entryHeaderBytes = 4

    /// Room for the frame's header, followed by the entries.
    private var writer = ByteWriter()
    private var count = 0

    /// Creates an empty batch.
    public init() {
        self.writer.writeInteger(UInt64(0))
        self.writer.writeInteger(UInt64(0))
    }

    /// Whether the batch must be ended before another message is added.
    public var isFull: Bool { self.count == Self.countMax || self.writer.writerIndex >= 4 * Self.entryBytesMax }

    /// Adds a message. Returns false, and changes nothing, if the message needs a frame of its own.
    public mutating func append(_ message: PeerMessage) -> Bool {
        precondition(self.count < Self.countMax, "a message is added to a full batch")
        let start = self.writer.writerIndex
        do throws(DecodeError) {
            try Self.encode(message, into: &self.writer)
        } catch {
            self.writer.moveWriterIndex(to: start)
            return false
        }
        self.count += 1
        return true
    }

    /// Appends the batch to `buffer` as a frame, unless it is empty, and begins a new batch.
    public mutating func end(into buffer: inout ByteBuffer) {
        guard self.count > 0 else { return }
        let word = FrameHeader.word(payloadBytes: UInt32(self.writer.writerIndex - FrameHeader.bytes), kind: .batch)
        self.writer.setInteger(word, at: 0)
        self.writer.setInteger(self.writer.xxh3(from: FrameHeader.bytes, seed: word), at: 8)
        self.writer.copy(to: &buffer)
        self.writer.moveWriterIndex(to: FrameHeader.bytes)
        self.count = 0
    }

    /// Appends the payload of a whole batch.
    static func encode(_ messages: [PeerMessage], into writer: inout ByteWriter) throws(DecodeError) {
        guard (1...Self.countMax).contains(messages.count) else { throw .invalid(field: "batch") }
        for message in messages { try Self.encode(message, into: &writer) }
    }

    @inline(__always)
    private static func encode(_ message: PeerMessage, into writer: inout ByteWriter) throws(DecodeError) {
        guard message.mayBeBatched else { throw .invalid(field: "batched message") }
        let start = writer.writerIndex
        writer.writeInteger(UInt32(0))
        try message.encode(into: &writer)
        let bytes = writer.writerIndex - start - Self.entryHeaderBytes
        guard bytes <= Self.entryBytesMax else {
            throw .tooLong(bytes: UInt64(bytes), bytesMax: UInt64(Self.entryBytesMax))
        }
        writer.setInteger(UInt32(message.kind.rawValue) << 24 | UInt32(bytes), at: start)
    }

    /// Reads the payload of a batch.
    static func messages(decoding payload: inout ByteReader) throws(DecodeError) -> [PeerMessage] {
        var messages: [PeerMessage] = []
        // The shortest usual entry has 13 bytes.
        messages.reserveCapacity(min(payload.readableBytes / 13, Self.countMax))
        repeat {
            guard messages.count < Self.countMax else { throw .invalid(field: "batch") }
            let header = try payload.readFixed(as: UInt32.self)
            let bytes = Int(header & 0xFF_FFFF)
            guard bytes <= Self.entryBytesMax else {
                throw .tooLong(bytes: UInt64(bytes), bytesMax: UInt64(Self.entryBytesMax))
            }
            guard let kind = FrameKind(rawValue: UInt8(header >> 24)) else { throw .invalid(field: "batched message") }
            let message = try payload.readPart(count: bytes) { entry throws(DecodeError) in
                try PeerMessage(kind: kind, decoding: &entry)
            }
            guard message.mayBeBatched else { throw .invalid(field: "batched message") }
            messages.append(message)
        } while payload.readableBytes > 0
        return messages
    }
}

extension PeerMessage {
    /// Whether the message may be part of a batch. A node handles a whole batch before the shell performs any effect,
    /// so messages that the shell handles itself, or that change connections, need their own frame.
    public var mayBeBatched: Bool {
        switch self {
        case .replicate, .replicated, .fetch, .fetchTail, .fetched, .behind, .lock, .transaction, .forwarded: true
        case .forward(_, _, .get), .forward(_, _, .write): true
        default: false
        }
    }
}
