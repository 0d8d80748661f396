package import GyreBase
import GyreSystem
import NIOCore
import NIOHTTP1

/// The Object Lock retention of an object.
package struct S3Retention: Equatable, Sendable {
    private static let modeBytesMax = 32

    /// `GOVERNANCE` or `COMPLIANCE`.
    package let mode: String
    package let until: WallTime

    package init(mode: String, until: WallTime) {
        self.mode = mode
        self.until = until
    }

    /// Reads a successful reply to GetObjectRetention. Returns nil if it states no retention.
    ///
    /// A store that ignores the query returns the object, and may state its retention in the headers.
    init?(_ reply: Reply) throws(RequestFailure) {
        let document = reply.document.flatMap { Self.rootNames.contains($0.name) ? $0 : nil }
        let headers = reply.head.headers
        let mode = document?["Mode"] ?? headers.first(name: "x-amz-object-lock-mode") ?? ""
        let date = document?["RetainUntilDate"] ?? headers.first(name: "x-amz-object-lock-retain-until-date") ?? ""
        if mode.isEmpty { return nil }
        guard Self.isMode(mode), let until = RFC3339.parse(date) else {
            throw RequestFailure.notS3("the reply has an invalid retention mode or date")
        }
        self.init(mode: mode, until: until)
    }

    /// Stores name the root element after either the member or the type in Amazon's API model.
    static let rootNames = ["Retention", "ObjectLockRetention"]

    static func isMode(_ text: String) -> Bool {
        (1...self.modeBytesMax).contains(text.utf8.count) && text.isAlphanumeric(or: "")
    }

    /// The body of PutObjectRetention.
    var document: ByteBuffer {
        let date = RFC3339.format(self.until, precision: .milliseconds)
        let fields = "<Mode>\(self.mode)</Mode><RetainUntilDate>\(date)</RetainUntilDate>"
        return ByteBuffer(string: "<Retention xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">\(fields)</Retention>")
    }
}
