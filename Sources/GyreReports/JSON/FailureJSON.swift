package import GyreClient

extension GyreError {
    /// The error in the standard JSON form (docs/reference/cli.md). Its advice (the `try` field) is meant for HTTP
    /// clients, so it names no command-line flag.
    package var json: JSONText { self.json(hint: self.httpHint) }

    /// Like `json`, but with advice for users of the `gyre` command.
    package var commandJSON: JSONText { self.json(hint: self.commandHint) }

    /// The HTTP status code of the error.
    package var httpStatus: Int {
        if self.isDiskFull { return 507 }
        if self.isDenied { return 403 }
        return switch self.code {
        case .unavailable, .unknown, .overloaded, .timeout, .notMember, .noNodeReachable, .connectionLost, .closed: 503
        case .tooLarge: 413
        case .badRequest: 400
        case .corrupt: 500
        case .exists: 412
        }
    }

    private var httpHint: String {
        guard self.commandHint.contains("--") else { return self.commandHint }
        if self.isDenied { return "authenticate as an enabled user who has the required permission" }
        return switch self.code {
        case .exists: "read the key first, or omit the If-None-Match header"
        case .corrupt: "read from all replicas with r=all"
        case .timeout where self.mayHaveHappened:
            "use a longer timeout, and note that a write that timed out may still take effect"
        case .timeout: "use a longer timeout"
        case .noNodeReachable: "check that the nodes are running"
        default: self.hint
        }
    }

    private func json(hint: String) -> JSONText {
        .object([
            ("error", .text(self.name)), ("message", .text(self.message)),
            ("needed", self.needed.map { .integer(Int64($0)) } ?? .null),
            ("got", self.got.map { .integer(Int64($0)) } ?? .null),
            ("may_have_happened", .bool(self.mayHaveHappened)), ("try", .text(hint)),
        ])
    }
}

extension JSONText {
    /// The standard JSON form of an error that did not come from a node. `word` is the error code, and `message` is the
    /// human-readable text.
    package static func failure(_ word: String, _ message: String, mayHaveHappened: Bool = false) -> JSONText {
        .object([
            ("error", .text(word)), ("message", .text(message)), ("needed", .null), ("got", .null),
            ("may_have_happened", .bool(mayHaveHappened)), ("try", .text("")),
        ])
    }
}
