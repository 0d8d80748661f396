package import GyreBase
import GyreSystem
import NIOCore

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
    init?(_ document: XMLNode?) throws(RequestFailure) {
        guard let document, Self.rootNames.contains(document.name) else { return nil }
        let mode = document["Mode"] ?? ""
        let date = document["RetainUntilDate"] ?? ""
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
