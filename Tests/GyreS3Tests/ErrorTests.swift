import NIOCore
import Testing

@testable import GyreS3

@Suite struct ErrorTests {
    /// Checks an error that must not be retried.
    private func check(
        _ answer: Answer, _ kind: S3Error.Kind, _ text: String, location: SourceLocation = #_sourceLocation
    ) throws {
        let store = try MockStore([answer])
        let error = try #require(failure { try store.use { try $0.get("shop/key") } }, sourceLocation: location)
        let subject = "cannot read s3://backups/shop/key at \(store.endpoint): "
        #expect(error.kind == kind, sourceLocation: location)
        #expect(error.description.hasPrefix(subject), sourceLocation: location)
        #expect(error.description.contains(text), sourceLocation: location)
        #expect(store.requests.count == 1, sourceLocation: location)
    }

    @Test func rejectedCredentialsNameTheVariable() throws {
        try self.check(.error(403, "InvalidAccessKeyId"), .denied, "check AWS_ACCESS_KEY_ID")
        try self.check(.error(403, "SignatureDoesNotMatch"), .denied, "check AWS_SECRET_ACCESS_KEY")
        try self.check(.error(400, "ExpiredToken"), .denied, "AWS_SESSION_TOKEN")
    }

    @Test func aDeniedReadMayBeAMissingObject() throws {
        try self.check(.error(403, "AccessDenied"), .denied, "s3:GetObject; without s3:ListBucket, a missing object")
    }

    @Test func missingThingsAreToldApart() throws {
        try self.check(.error(404, "NoSuchKey"), .notFound, "the object does not exist")
        try self.check(.error(404, "NoSuchBucket"), .settings, "the bucket does not exist")
        try self.check(.error(403, "InvalidObjectState"), .archived, "the object is archived")
        try MockStore([.error(404, "NoSuchKey")]).use { try $0.delete("key") }
    }

    @Test func aWrongRegionNamesTheRightOne() throws {
        let moved = Answer.error(301, "PermanentRedirect", headers: ["x-amz-bucket-region: eu-west-1"])
        try self.check(moved, .settings, "is in region eu-west-1, not us-east-1")
        let body = "<Error><Code>AuthorizationHeaderMalformed</Code><Region>garage</Region></Error>"
        try self.check(.reply(400, body: body), .settings, "set AWS_REGION=garage")
        try self.check(.reply(307, headers: ["Location: /elsewhere"]), .settings, "redirected")
    }

    @Test func clockSkewShowsTheStoresTime() throws {
        let answer = Answer.error(403, "RequestTimeTooSkewed", headers: ["Date: Mon, 21 Dec 2026 07:45:00 GMT"])
        try self.check(answer, .settings, "clock differs from the store's, which shows Mon, 21 Dec 2026 07:45:00 GMT")
    }

    @Test func aFullStoreIsNotRetried() throws {
        try self.check(.error(507, "XMinioStorageFull"), .full, "the store is full")
        try self.check(.error(403, "QuotaExceeded"), .full, "the store is full")
    }

    @Test func anUnknownErrorIsQuotedWithoutControlCharacters() throws {
        try self.check(.error(400, "Odd", message: "one&#10;two"), .other, "(HTTP 400 Odd: one two)")
        try self.check(.error(501, "NotImplemented"), .other, "HTTP 501 NotImplemented")
    }

    @Test func otherServersAreRecognized() throws {
        try self.check(.reply(404, body: "<html>Not Found</html>"), .other, "not an S3 reply (HTTP 404)")
        try self.check(.reply(400, body: String(repeating: "x", count: 1 << 20)), .other, "not an S3 reply")
        try self.check(Answer(pieces: ["-ERR unknown command\r\n"]), .other, "not valid HTTP")
    }

    @Test func aClosedPortIsUnreachable() throws {
        let store = try MockStore([.stored])
        let client = try store.client()
        try store.stop()
        let error = try #require(failure { try client.get("key") })
        #expect(error.kind == .unreachable)
        #expect(error.description.contains("after 3 attempts: Connection refused; check AWS_ENDPOINT_URL"))
    }

    @Test func echoedCredentialsAreWithheld() throws {
        let echoes = [
            Example.accessKey, Example.secret, Example.token, URIEncoding.encode(Example.token),
            String(Example.accessKey.prefix(8)),
        ]
        for echo in echoes {
            let fields = ["Message", "Region", "AWSAccessKeyId", "CanonicalRequest"].map { "<\($0)>\(echo)</\($0)>" }
            let headers = ["Date: \(echo)", "Location: /\(echo)"]
            for code in [echo, "SignatureDoesNotMatch", "RequestTimeTooSkewed", "AuthorizationHeaderMalformed"] {
                let body = "<Error><Code>\(code)</Code>\(fields.joined())</Error>"
                let store = try MockStore([.reply(400, headers: headers, body: body)])
                let error = try #require(failure { try store.use { try $0.get("key") } })
                #expect(!error.description.contains(echo))
            }
        }
    }
}
