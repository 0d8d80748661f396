import NIOCore

extension ByteBuffer {
    private static let excerptBytesMax = 48

    /// The first bytes as printable ASCII, so that any name fits into an error message.
    var excerpt: String {
        let bytes = self.readableBytesView.prefix(Self.excerptBytesMax).map {
            (0x20..<0x7F).contains($0) ? $0 : UInt8(ascii: "?")
        }
        return String(decoding: bytes, as: UTF8.self) + (self.readableBytes > bytes.count ? "..." : "")
    }
}
