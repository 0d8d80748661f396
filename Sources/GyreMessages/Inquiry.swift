public import NIOCore

/// An administrative request as it is sent: a `Question` of `GyreAdmin`, encoded as JSON. The server process answers it.
public struct Inquiry: Hashable, Sendable {
    /// What the question does, which tells a client what it may conclude from a lost answer.
    public enum Effect: Hashable, Sendable {
        case none
        /// A change that has the same result if it is sent twice.
        case repeatableChange
        /// A change that must not be sent again, because it could undo a later one.
        case singleChange
    }

    /// The longest body of a question, in bytes.
    public static let bodyBytesMax = 1 << 20
    /// The longest answer, in bytes.
    public static let answerBytesMax = 255 << 20

    /// Identifies the type of the question.
    public let topic: UInt8
    public let body: ByteBuffer
    /// Local to the client, and never sent on the wire.
    public var effect = Effect.none

    public init(topic: UInt8, body: ByteBuffer) {
        self.topic = topic
        self.body = body
    }
}

extension AdminRequest {
    /// Whether a node may relay this request to another node. Only requests about one specific node are relayed.
    public var mayBeRelayed: Bool {
        switch self {
        case .inquire, .cut, .keyCounts, .changes: true
        // Clients of the previous release relay these.
        case .status, .ring, .repair, .repairCounts, .repairCancel, .changeRegions, .regionBarrier, .strictRedis: true
        default: false
        }
    }
}

extension ClientRequest {
    /// The request without its `relay` wrapper, if it has one.
    public var unrelayed: ClientRequest {
        if case .admin(.relay(_, let request)) = self { .admin(request) } else { self }
    }
}
