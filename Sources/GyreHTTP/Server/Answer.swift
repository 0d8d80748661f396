import GyreClient
import GyreMessages
import GyreReports
import HTTPTypes
import HummingbirdCore
import NIOCore

/// What is sent back: status, headers and a body. Pure value.
struct Answer: Sendable {
    /// The status.
    var status: HTTPResponse.Status
    /// The headers, but for the length.
    var fields = HTTPFields()
    /// The body.
    var body = ByteBuffer()
    /// Writes the body piece by piece instead; ends by itself.
    var stream: (@Sendable (inout any ResponseBodyWriter) async throws -> Void)?
    /// A large body that is encoded while it is sent, instead of `body`.
    private(set) var pieces: (any PiecewiseBody)?

    /// The memory that it takes until it has been sent.
    var retainedBytes: Int { self.pieces?.retainedBytes ?? self.body.readableBytes }

    init(_ status: HTTPResponse.Status) { self.status = status }

    /// Text of that type.
    init(_ status: HTTPResponse.Status, _ type: String, _ text: String) {
        self.status = status
        self.fields[.contentType] = type
        self.body = ByteBuffer(string: text)
    }

    /// A small body is encoded at once, so that the response has a `Content-Length`.
    init(_ status: HTTPResponse.Status, _ type: String, pieces: some PiecewiseBody) {
        self.status = status
        self.fields[.contentType] = type
        if pieces.retainedBytes <= PacedWriter.chunkBytes { self.body = pieces.whole } else { self.pieces = pieces }
    }

    /// A JSON document on one line.
    init(_ status: HTTPResponse.Status = .ok, json: JSONText) {
        self.init(status, "application/json", json.line + "\n")
    }

    /// A JSON document that is for one user alone, and that no cache may keep.
    init(confidential json: JSONText) { self.init(confidential: json.line + "\n") }

    /// The same for one that is written out.
    init(confidential json: String) {
        self.init(.ok, "application/json", json)
        self.fields[.cacheControl] = "no-store"
        self.fields[.xContentTypeOptions] = "nosniff"
    }

    /// As it goes out; a `HEAD` has the length and no body.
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

/// Why a request is not served: a status, and the same document that `gyre --json` prints for a failure.
struct Refusal: Error {
    /// What goes out.
    var answer: Answer

    /// A request that makes no sense, or what it is about is not there.
    init(_ status: HTTPResponse.Status, _ word: String, _ message: String, try hint: String = "") {
        self.answer = Answer(
            status,
            json: .object([
                ("error", .text(word)), ("message", .text(message)), ("needed", .null), ("got", .null),
                ("may_have_happened", .bool(false)), ("try", .text(hint)),
            ]))
    }

    /// 400.
    static func badRequest(_ message: String, try hint: String = "") -> Refusal {
        Refusal(.badRequest, "badRequest", message, try: hint)
    }

    /// 404 for a path that means nothing.
    static let noRoute = Refusal(
        .notFound, "noRoute", "no endpoint exists at this path",
        try: "see docs/reference/http-api.md for the list of endpoints"
    )

    /// 412.
    static let precondition = Refusal(
        .preconditionFailed, "preconditionFailed", "the request's precondition is not met; nothing was changed",
        try: "read the key again")

    /// 409, which is what Riak returns.
    static let modified = Refusal(
        .conflict, "preconditionFailed",
        "the key has been modified or deleted since the read that X-Riak-If-Not-Modified names; nothing was changed",
        try: "read the key again")

    /// What the node or the client said, with the status that fits.
    init(_ error: GyreError) {
        var error = error
        error.commandHint = Self.hint(for: error.cause) ?? error.commandHint
        var answer = Answer(Self.status(of: error), json: error.json)
        if answer.status == .serviceUnavailable { answer.fields[.retryAfter] = "1" }
        self.answer = answer
    }

    /// What the node said.
    init(_ failure: Failure) { self.init(GyreError(failure)) }

    /// Replaces advice that names a flag of the command line.
    private static func hint(for failure: Failure?) -> String? {
        switch failure {
        case .exists?: "read the key first, or omit the If-None-Match header"
        case .timeout?: "try again, and note that a write that timed out may still take effect"
        case .denied?: "authenticate as a user who has the required permission"
        case .corrupt?: "read from all replicas with r=all"
        default: nil
        }
    }

    /// RFC 4918 §11.5.
    private static let insufficientStorage = HTTPResponse.Status(code: 507, reasonPhrase: "Insufficient Storage")

    private static func status(of error: GyreError) -> HTTPResponse.Status {
        if error.isDiskFull { return Self.insufficientStorage }
        if error.isDenied { return .forbidden }
        return switch error.code {
        case .unavailable, .unknown, .overloaded, .timeout, .notMember, .noNodeReachable, .connectionLost, .closed:
            .serviceUnavailable
        case .tooLarge: .contentTooLarge
        case .badRequest: .badRequest
        case .corrupt: .internalServerError
        case .exists: .preconditionFailed
        }
    }
}
