extension PeerMessage {
    /// Whether the message must be delivered after everything that its sender has sent before, on any connection.
    public var isMarker: Bool {
        switch self {
        case .tombstones(.marker), .repair(.askGaps): true
        default: false
        }
    }
}
