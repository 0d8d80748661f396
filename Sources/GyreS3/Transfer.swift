import NIOCore

/// The body of an HTTP request, and how much of a successful reply is kept.
struct Transfer: Sendable {
    var body = ByteBuffer()
    /// The requested bytes of an object.
    var range: Range<UInt64>?
    let replyBytesMax: Int
    /// Whether bytes beyond `replyBytesMax` are dropped. Otherwise they are an error.
    var dropsSurplus = false
}
