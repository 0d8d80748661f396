import NIOCore
import NIOHTTP1

/// An HTTP response, which keeps only as much of the body as the request needs.
struct Reply: Sendable {
    private static let errorBytesMax = 64 << 10

    let head: HTTPResponseHead
    private(set) var body = ByteBuffer()
    /// True once more has arrived than is needed. The rest need not be read.
    private(set) var hasSurplus = false
    /// The body as XML, after `parseDocument`. It is nil if the body is not a complete document.
    private(set) var document: XMLNode?

    private var bytesToSkip: UInt64 = 0
    private var bytesMax: Int
    /// Whether bytes beyond `bytesMax` are dropped. Otherwise they are an error.
    private var dropsSurplus = true

    init(_ head: HTTPResponseHead, to transfer: Transfer) throws(RequestFailure) {
        self.head = head
        self.bytesMax = Self.errorBytesMax
        guard self.isSuccess else { return }
        if let range = transfer.range, head.status.code != 206 {
            // The server has ignored the range, and sends the whole object.
            self.bytesToSkip = range.lowerBound
            self.bytesMax = Int(clamping: range.upperBound - range.lowerBound)
            return
        }
        self.bytesMax = transfer.replyBytesMax
        self.dropsSurplus = transfer.dropsSurplus
        guard !self.dropsSurplus, let length = self.contentLength else { return }
        guard length <= UInt64(self.bytesMax) else {
            throw RequestFailure.tooLarge("the reply", bytesMax: self.bytesMax)
        }
        self.body.reserveCapacity(Int(length))
    }

    var isSuccess: Bool { (200...299).contains(self.head.status.code) }
    var contentLength: UInt64? { UInt64(self.head.headers.first(name: "content-length") ?? "") }

    mutating func append(_ chunk: ByteBuffer) throws(RequestFailure) {
        let skipped = Int(min(self.bytesToSkip, UInt64(chunk.readableBytes)))
        self.bytesToSkip -= UInt64(skipped)
        let bytes = chunk.readableBytesView.dropFirst(skipped)
        let room = self.bytesMax - self.body.readableBytes
        if bytes.count > room {
            guard self.dropsSurplus else { throw RequestFailure.tooLarge("the reply", bytesMax: self.bytesMax) }
            self.hasSurplus = true
        }
        self.body.writeImmutableBuffer(ByteBuffer(bytes.prefix(room)))
    }

    /// Parses the body, unless it holds the bytes of an object, which may themselves look like an error document.
    mutating func parseDocument(answering request: S3Request) {
        if case .get = request.operation, self.isSuccess { return }
        self.document = XMLNode.parse(self.body)
    }

    /// A store that fails after it has sent a success status reports the error in the body.
    var isError: Bool { !self.isSuccess || self.document?.name == "Error" }

    /// Checks that a successful reply is the result of `request`, so that no other web server can pass for a store.
    func check(answers request: S3Request) throws(RequestFailure) {
        precondition(self.isSuccess)
        let status = self.head.status.code
        switch request.operation {
        case .put:
            try self.checkDocument()
            guard status == 200, self.head.headers.contains(name: "etag") else {
                throw RequestFailure.notS3("the reply does not confirm the upload with an ETag (HTTP \(status))")
            }
            let encryption = self.head.headers.first(name: "x-amz-server-side-encryption")
            guard request.kmsKey == nil || encryption?.hasPrefix("aws:kms") == true else {
                throw RequestFailure(
                    kind: .settings, cause: "the store has not confirmed the encryption with the KMS key",
                    advice: "check that it supports SSE-KMS, or omit --s3-kms-key")
            }
        case .get(let range?) where status == 206:
            try self.checkPart(range)
        case .get:
            try self.checkStatus()
        case .list:
            try self.checkDocument()
            try self.checkStatus()
        case .delete, .putRetention:
            try self.checkDocument()
        case .getRetention:
            // A store that ignores the query returns the object, which can have any contents.
            let isMarkup = self.body.readableBytesView.first { $0.isASCIIGraphic } == UInt8(ascii: "<")
            if isMarkup, !self.head.headers.contains(name: "etag") { try self.checkDocument() }
        }
    }

    private func checkStatus() throws(RequestFailure) {
        let status = self.head.status.code
        guard status == 200 else { throw RequestFailure.notS3("the reply has the unexpected status \(status)") }
    }

    /// A body that is not XML may be an error document that was cut short, so the request is retried.
    private func checkDocument() throws(RequestFailure) {
        guard self.body.readableBytes > 0 else { return }
        guard let document = self.document, document.name.lowercased() != "html" else {
            let cause = "the reply is not a complete S3 document (HTTP \(self.head.status.code))"
            throw RequestFailure.notS3(cause).retried
        }
    }

    /// The size of the whole object, according to a successful reply to a GET.
    var objectSize: UInt64? { self.head.status.code == 206 ? self.contentRange?.objectSize : self.contentLength }

    private func checkPart(_ range: Range<UInt64>) throws(RequestFailure) {
        guard let part = self.contentRange, part.first == range.lowerBound,
            part.last == min(range.upperBound, part.objectSize) - 1
        else {
            throw RequestFailure.notS3("the reply has a different range of bytes than was requested")
        }
        guard UInt64(self.body.readableBytes) == part.last - part.first + 1 else {
            throw RequestFailure.network("the length of the reply differs from its Content-Range")
        }
    }

    private struct ContentRange {
        let first: UInt64
        let last: UInt64
        let objectSize: UInt64
    }

    /// Parses `bytes FIRST-LAST/SIZE`.
    private var contentRange: ContentRange? {
        let fields = (self.head.headers.first(name: "content-range") ?? "").split { " -/".contains($0) }
        guard fields.count == 4, fields[0] == "bytes", let first = UInt64(fields[1]), let last = UInt64(fields[2]),
            let size = UInt64(fields[3]), first <= last, last < size
        else { return nil }
        return ContentRange(first: first, last: last, objectSize: size)
    }
}
