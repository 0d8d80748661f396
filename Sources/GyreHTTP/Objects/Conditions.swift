import GyreBase
import GyreCausality
import HTTPTypes

/// Parses and evaluates the preconditions of a request (RFC 9110 §13).
struct Conditions {
    /// The result of evaluating the preconditions.
    enum Verdict {
        /// The request proceeds.
        case pass
        /// 304: the client already has the current representation.
        case notModified
        /// 412: a precondition failed.
        case fail
    }

    let ifMatch: TagCondition?
    let ifNoneMatch: TagCondition?
    /// The date in `If-Modified-Since`, in seconds since 1970.
    private let ifModifiedSince: UInt64?
    /// The date in `If-Unmodified-Since`, in seconds since 1970.
    private let ifUnmodifiedSince: UInt64?
    /// The context in `X-Riak-If-Not-Modified`, which applies only to writes.
    private let ifNotModified: VersionVector?

    /// Parses the conditional headers. An invalid date is ignored, as RFC 9110 §13.1.3 and §13.1.4 require.
    /// - Throws: 400 for a malformed entity tag.
    init(_ fields: HTTPFields, of name: ObjectName) throws(Refusal) {
        self.ifMatch = try fields[.ifMatch].map(TagCondition.init)
        self.ifNoneMatch = try fields[.ifNoneMatch].map(TagCondition.init)
        self.ifModifiedSince = fields[.ifModifiedSince].flatMap(HTTPDate.seconds)
        self.ifUnmodifiedSince = fields[.ifUnmodifiedSince].flatMap(HTTPDate.seconds)
        guard fields[.ifNotModified] != "" else {
            throw .badRequest(
                "X-Riak-If-Not-Modified has no causal context", try: "to create a key, use If-None-Match: * instead")
        }
        self.ifNotModified = try ObjectRequest.seen(fields[.ifNotModified], of: name, in: "X-Riak-If-Not-Modified")
    }

    /// Whether the request has a precondition that applies to writes.
    var bindWrites: Bool { self.ifNoneMatch != nil || self.requireUnchanged }

    /// Whether the only precondition is that the key does not exist.
    var areOnlyAbsence: Bool { self.ifNoneMatch == .any && !self.requireUnchanged }

    private var requireUnchanged: Bool {
        self.ifMatch != nil || self.ifUnmodifiedSince != nil || self.ifNotModified != nil
    }

    /// Whether the client identifies its cached copy by entity tag, rather than by date or with `*`.
    var nameTags: Bool { if case .tags? = self.ifNoneMatch { true } else { false } }

    /// Refuses a write unless all preconditions hold for the siblings that were read under its lock.
    func checkWrite(over siblings: Siblings, at now: WallTime) throws(Refusal) {
        guard self.verdict(on: siblings.versions, at: now) == .pass else { throw .precondition }
        guard let context = self.ifNotModified else { return }
        // Also check that the key still has a value, because a delete does not change the context in a bucket that
        // keeps siblings.
        guard context == siblings.context, !siblings.versions.isEmpty else { throw .modified }
    }

    /// Evaluates the preconditions in the order of RFC 9110 §13.2.2.
    /// - Parameters:
    ///   - versions: All siblings of the key, or the one that the request selects by vtag.
    ///   - now: The upper bound of `Last-Modified` (see `ObjectAnswer.lastModified`).
    ///   - answer: The entity tag of the response to a read, or nil for a write.
    func verdict(on versions: [Version], at now: WallTime, answer: String? = nil) -> Verdict {
        let tags = EntityTags(versions).map { [$0.list, $0.parts, $0.document] } ?? []
        let modified = versions.map(\.time.wall).max().map { min($0, now).milliseconds / 1_000 }
        if let ifMatch = self.ifMatch {
            guard ifMatch.names(oneOf: tags, isStrong: true) else { return .fail }
        } else if let limit = self.ifUnmodifiedSince, let modified, modified > limit {
            return .fail
        }
        guard let answer else {
            return self.ifNoneMatch?.names(oneOf: tags, isStrong: false) ?? false ? .fail : .pass
        }
        if let ifNoneMatch = self.ifNoneMatch {
            return ifNoneMatch.names(oneOf: [answer], isStrong: false) ? .notModified : .pass
        }
        if let since = self.ifModifiedSince, let modified, modified <= since { return .notModified }
        return .pass
    }
}
