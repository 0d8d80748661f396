import GyreBase
import GyreCausality
import HTTPTypes

/// The conditions of a request, and whether they hold (RFC 9110 §13). Pure value.
struct Conditions {
    /// What follows from them.
    enum Verdict {
        /// The request is to be done.
        case pass
        /// 304: the client has what a read would answer.
        case notModified
        /// 412.
        case fail
    }

    let ifMatch: TagCondition?
    let ifNoneMatch: TagCondition?
    /// Seconds since 1970.
    private let ifModifiedSince: UInt64?
    /// Seconds since 1970.
    private let ifUnmodifiedSince: UInt64?
    /// The context in `X-Riak-If-Not-Modified`, which applies only to writes.
    private let ifNotModified: VersionVector?

    /// Reads the headers.
    /// - Throws: 400 for tags that are none. A date that cannot be read is no condition (RFC 9110 §13.1.3, §13.1.4).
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

    /// Whether there is one that a write has to keep.
    var bindWrites: Bool { self.ifNoneMatch != nil || self.requireUnchanged }

    /// Whether a write is only to create what is not there.
    var areOnlyAbsence: Bool { self.ifNoneMatch == .any && !self.requireUnchanged }

    private var requireUnchanged: Bool {
        self.ifMatch != nil || self.ifUnmodifiedSince != nil || self.ifNotModified != nil
    }

    /// Whether the client says what it has by naming it, not by a date or with `*`.
    var nameTags: Bool { if case .tags? = self.ifNoneMatch { true } else { false } }

    /// Refuses a write unless all conditions hold for what was read under its lock.
    func checkWrite(over siblings: Siblings, at now: WallTime) throws(Refusal) {
        guard self.verdict(on: siblings.versions, at: now) == .pass else { throw .precondition }
        guard let context = self.ifNotModified else { return }
        // In a bucket that keeps siblings, a delete does not change the context.
        guard context == siblings.context, !siblings.versions.isEmpty else { throw .modified }
    }

    /// Judges them in the order of RFC 9110 §13.2.2.
    /// - Parameters:
    ///   - versions: what the key shows, all siblings; or the one that the request names by its vtag.
    ///   - now: what `Last-Modified` is at most (`ObjectAnswer.lastModified`).
    ///   - answer: the tag of what a read would answer; nil for a write.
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
