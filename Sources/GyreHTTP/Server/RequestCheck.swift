import GyreBase
import GyreMessages
import HTTPTypes
import NIOCore

/// Refuses a request with a method, a query parameter, a header or a body that its route would otherwise ignore.
struct RequestCheck {
    private static let quorums = ["r", "pr", "rw", "node_confirms", "sloppy_quorum", "timeout"]
    private static let writeQuorums = ["w", "dw", "pw", "sync_on_write"]
    private static let readParameters = Self.quorums + ["notfound_ok", "basic_quorum"]
    private static let deleteParameters = Self.quorums + Self.writeQuorums
    private static let updateParameters = Self.deleteParameters + ["returnbody"]
    private static let putParameters = Self.updateParameters + ["ttl"]
    private static let listParameters = ["keys", "props", "prefix", "encoding", "timeout"]
    /// Riak parameters that cannot affect a read. A 404 always includes the context of a tombstone.
    private static let harmlessInReads = Self.writeQuorums + ["returnbody", "deletedvclock"]

    let route: Route
    let method: HTTPRequest.Method
    let query: Query

    private var isRead: Bool { self.method == .get || self.method == .head }

    /// - Throws: 405 for a method that the route lacks, or 400 for any other part that it does not implement.
    func run(_ headers: HTTPFields, _ body: ByteBuffer) throws(Refusal) {
        guard self.route.methods.contains(self.method) else {
            let methods = self.route.methods.map(\.rawValue).joined(separator: ", ")
            var refusal = Refusal(
                .methodNotAllowed, "methodNotAllowed", "the method is not allowed for this path",
                try: "allowed methods: \(methods)")
            refusal.answer.fields[.allow] = methods
            throw refusal
        }
        // Supervisors restart a node whose probe fails, and nothing in a request can change the result of these two.
        guard self.route != .fixed(.ping), self.route != .fixed(.healthz) else { return }
        try self.checkQuery()
        for header in headers where !header.value.isEmpty {
            guard let advice = self.objection(to: header) else { continue }
            throw .badRequest(
                "this request does not support the header \(header.name.rawName.prefix(80)); nothing was changed",
                try: advice)
        }
        guard body.readableBytes == 0 || self.method == .put || self.method == .post else {
            throw .badRequest("a \(self.method.rawValue) request must not have a body; nothing was changed")
        }
    }

    // MARK: - Query parameters

    private func checkQuery() throws(Refusal) {
        let names = self.query.names
        guard !names.isEmpty else { return }
        let implemented = try self.parameters()
        for (index, name) in names.enumerated() {
            guard !names[..<index].contains(name) else {
                throw .badRequest("the query parameter '\(name.prefix(40))' is repeated; nothing was changed")
            }
            if implemented.contains(name) || self.isHarmless(name) { continue }
            guard name != "ttl" || !self.isUpdate else {
                throw .badRequest(
                    "an update of a counter, set or map cannot set a TTL; nothing was changed",
                    try: "omit ttl, and set the bucket property ttl_s instead")
            }
            throw .badRequest(
                "this request does not support the query parameter '\(name.prefix(40))'; nothing was changed",
                try: implemented.isEmpty ? "omit it" : "supported parameters: \(implemented.joined(separator: ", "))")
        }
    }

    /// The parameters that take effect. `test_openapi.py` compares them with the OpenAPI description.
    private func parameters() throws(Refusal) -> [String] {
        switch self.route {
        case .object:
            if self.isRead { return Self.readParameters + ["vtag"] }
            return self.method == .delete ? Self.deleteParameters : Self.putParameters
        case .typed(_, let type), .newTyped(_, let type):
            if self.method == .delete { return Self.deleteParameters }
            let context = type == .counters ? [] : ["include_context"]
            return (self.isRead ? Self.readParameters : Self.updateParameters) + context
        case .keys: return self.isRead ? Self.listParameters : Self.putParameters
        case .oldBucket:
            if self.method == .post { return Self.putParameters }
            guard self.isRead else { return ["timeout"] }
            return try self.query.listsKeys() ? Self.listParameters : ["keys", "timeout"]
        case .riakIndex:
            return ["return_terms", "max_results", "continuation", "stream", "pagination_sort", "timeout"]
        case .query:
            return ["index", "term", "prefix", "from", "to", "reverse", "limit", "cursor", "keys_only", "r", "timeout"]
        case .batch: return Self.deleteParameters
        case .buckets: return ["buckets", "encoding", "timeout"]
        case .properties: return ["timeout"]
        // The path can name the key too, and the query must not name another one then.
        case .explain(let name):
            let isInQuery = self.query.bytes("bucket") == name.bucket && self.query.bytes("key") == name.key
            return isInQuery ? ["bucket", "key"] : []
        case .keyPage: return ["bucket", "prefix", "cursor", "limit"]
        case .keyDocument: return ["bucket", "key", "r", "from"]
        case .changes: return ["bucket", "prefix", "from", "keys_only"]
        case .typeProperties, .me, .bucketPage, .panel, .repairProgress: return []
        case .fixed(let fixed):
            switch fixed {
            case .readyz: return ["replica"]
            case .stats: return ["seconds"]
            case .ring: return self.query.bytes("key") == nil ? ["key", "primaries"] : ["key", "bucket"]
            case .repair: return ["bucket", "partition", "node", "dry_run", "dryrun"]
            case .page, .ping, .healthz, .metrics, .status, .openAPI: return []
            }
        }
    }

    /// Whether Riak clients send this parameter although it does not change the result.
    private func isHarmless(_ name: String) -> Bool {
        switch self.route {
        case .object: return self.isRead && Self.harmlessInReads.contains(name)
        case .typed, .newTyped:
            if self.isRead, Self.harmlessInReads.contains(name) { return true }
            // A counter has no context, and Riak's Python client sends `returnbody` in two spellings.
            return name == "include_context" && self.method != .delete
                || name == "return_body" && self.query.bytes(name) == self.query.bytes("returnbody")
        case .oldBucket: return self.isRead && name == "props" && self.query.bytes(name) == ByteBuffer(string: "true")
        default: return false
        }
    }

    // MARK: - Headers

    /// Whether the request reads, stores or deletes a plain value, or deletes a typed one.
    private var hasPreconditions: Bool {
        switch self.route {
        case .object: true
        case .keys, .oldBucket: self.method == .post
        case .typed: self.method == .delete
        default: false
        }
    }

    /// Whether the request updates a counter, set or map.
    private var isUpdate: Bool { self.isTyped && self.method == .post }

    private var isBatch: Bool { if case .batch = self.route { true } else { false } }

    private var isTyped: Bool {
        switch self.route {
        case .typed, .newTyped: true
        default: false
        }
    }

    /// Returns what to do instead of sending `header`, or nil if it takes effect or asks for nothing.
    private func objection(to header: HTTPField) -> String? {
        let name = header.name.canonicalName
        let unconditional = "omit it, because this request cannot be conditional"
        switch name {
        case "content-range": return "send the whole value"
        case "link": return header.value.contains("riaktag") ? "omit it, because Gyre has no links" : nil
        case "if-match", "if-none-match", "if-unmodified-since":
            // Caches add these to any read, and the other documents have no validators.
            return self.hasPreconditions || self.isRead && !self.isTyped ? nil : unconditional
        case "x-riak-if-not-modified": return self.hasPreconditions && !self.isRead ? nil : unconditional
        case _ where self.isBatch && (name == "x-riak-vclock" || name.hasPrefix(HTTPField.Name.metadataPrefix)):
            return "omit it, because each operation of a batch has its own fields"
        case "x-riak-vclock":
            return self.isUpdate ? "send the context of a set or map in the JSON field 'context'" : nil
        // Riak itself has ignored the client's ID since it began to use the IDs of its nodes in vector clocks.
        case "x-riak-clientid": return nil
        case _ where name.hasPrefix(HTTPField.Name.metadataPrefix):
            return self.isUpdate ? "omit it, because a counter, set or map has no metadata" : nil
        case _ where name.hasPrefix(HTTPField.Name.indexPrefix):
            return self.hasPreconditions && !self.isTyped ? nil : "omit it, because only a plain value can have terms"
        default: return name.hasPrefix("x-riak-") ? "omit it" : nil
        }
    }
}
