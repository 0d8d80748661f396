import GyreClient
import GyreMessages
import GyreReports
import HTTPTypes
import HummingbirdCore
import NIOCore

/// An HTTP response: status, headers and body.
struct Answer: Sendable {
    var status: HTTPResponse.Status
    /// The headers, except `Content-Length`.
    var fields = HTTPFields()
    var body = ByteBuffer()
    /// If set, this function streams the body instead of `body`. It must finish the response itself.
    var stream: (@Sendable (inout any ResponseBodyWriter) async throws -> Void)?
    /// A large body that is encoded while it is sent, instead of `body`.
    private(set) var pieces: (any PiecewiseBody)?

    /// The memory that the response retains until it has been sent.
    var retainedBytes: Int { self.pieces?.retainedBytes ?? self.body.readableBytes }

    init(_ status: HTTPResponse.Status) { self.status = status }

    /// Creates a text response with the given content type.
    init(_ status: HTTPResponse.Status, _ type: String, _ text: String) {
        self.status = status
        self.fields[.contentType] = type
        self.body = ByteBuffer(string: text)
    }

    /// Creates a response that is encoded while it is sent. A small body is encoded at once instead, so that the
    /// response has a `Content-Length`.
    init(_ status: HTTPResponse.Status, _ type: String, pieces: some PiecewiseBody) {
        self.status = status
        self.fields[.contentType] = type
        if pieces.retainedBytes <= PacedWriter.chunkBytes { self.body = pieces.whole } else { self.pieces = pieces }
    }

    /// A JSON document on one line.
    init(_ status: HTTPResponse.Status = .ok, json: JSONText) {
        self.init(status, "application/json", json.line + "\n")
    }

    /// Creates a JSON response that is private to one user and must not be cached.
    init(confidential json: JSONText) { self.init(confidential: json.line + "\n") }

    /// Creates a private, uncacheable response from JSON that is already encoded.
    init(confidential json: String) {
        self.init(.ok, "application/json", json)
        self.forbidCaching()
    }

    /// Creates a private, uncacheable response that is encoded while it is sent.
    init(confidential document: ValuesDocument) {
        self.init(.ok, "application/json", pieces: document)
        self.forbidCaching()
    }

    private mutating func forbidCaching() {
        self.fields[.cacheControl] = "no-store"
        self.fields[.xContentTypeOptions] = "nosniff"
    }

    /// Converts this to the HTTP library's response. A response to `HEAD` has the length but no body.
    func response(to method: HTTPRequest.Method) -> Response {
        if let stream, method != .head {
            return Response(status: self.status, headers: self.fields, body: ResponseBody(stream))
        }
        var fields = self.fields
        let hasNoBody = self.status == .noContent || self.status == .notModified
        if !hasNoBody, self.stream == nil { fields[.contentLength] = String(self.body.readableBytes) }
        let head = HTTPResponse(status: self.status, headerFields: fields)
        var response = Response(
            status: head.status, headers: head.headerFields,
            body: hasNoBody || method == .head ? ResponseBody() : ResponseBody(byteBuffer: self.body))
        if hasNoBody { response.headers[.contentLength] = nil }
        return response
    }
}

/// An error response: a status, and the same JSON document that `gyre --json` prints for a failure.
struct Refusal: Error {
    /// The response to send.
    var answer: Answer

    /// Creates a refusal from a status, an error code, a message and an optional hint.
    init(_ status: HTTPResponse.Status, _ word: String, _ message: String, try hint: String = "") {
        self.answer = Answer(
            status,
            json: .object([
                ("error", .text(word)), ("message", .text(message)), ("needed", .null), ("got", .null),
                ("may_have_happened", .bool(false)), ("try", .text(hint)),
            ]))
    }

    /// A 400 response.
    static func badRequest(_ message: String, try hint: String = "") -> Refusal {
        Refusal(.badRequest, "badRequest", message, try: hint)
    }

    /// The 404 response for an unknown path.
    static let noRoute = Refusal(
        .notFound, "noRoute", "no endpoint exists at this path",
        try: "see docs/reference/http-api.md for the list of endpoints"
    )

    /// The 412 response for a failed precondition.
    static let precondition = Refusal(
        .preconditionFailed, "preconditionFailed", "the request's precondition is not met; nothing was changed",
        try: "read the key again")

    /// The response when `X-Riak-If-Not-Modified` fails. Its status is 409, as in Riak.
    static let modified = Refusal(
        .conflict, "preconditionFailed",
        "the key has been modified or deleted since the read that X-Riak-If-Not-Modified names; nothing was changed",
        try: "read the key again")

    /// Converts an error from the node or the client library, and chooses the matching HTTP status.
    init(_ error: GyreError) {
        let status = HTTPResponse.Status(
            code: error.httpStatus, reasonPhrase: Self.reasonPhrases[error.httpStatus] ?? "")
        var answer = Answer(status, json: Self.document(of: error))
        if answer.status == .serviceUnavailable { answer.fields[.retryAfter] = "1" }
        self.answer = answer
    }

    /// Converts a failure that the node reported.
    init(_ failure: Failure) { self.init(GyreError(failure)) }

    /// The error document for HTTP clients.
    static func document(of error: GyreError) -> JSONText {
        var error = error
        error.commandHint = Self.hint(for: error.cause) ?? error.commandHint
        return error.json
    }

    /// Returns a hint for HTTP clients, to replace one that mentions a command-line flag.
    private static func hint(for failure: Failure?) -> String? {
        switch failure {
        case .exists?: "read the key first, or omit the If-None-Match header"
        case .timeout?: "try again, and note that a write that timed out may still take effect"
        case .denied?: "authenticate as a user who has the required permission"
        default: nil
        }
    }

    /// The phrases of the values of `GyreError.httpStatus` (RFC 9110 §15, RFC 4918 §11.5).
    private static let reasonPhrases = [
        400: "Bad Request", 403: "Forbidden", 412: "Precondition Failed", 413: "Content Too Large",
        500: "Internal Server Error", 503: "Service Unavailable", 507: "Insufficient Storage",
    ]
}
