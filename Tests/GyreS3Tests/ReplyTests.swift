import GyreBase
import NIOCore
import NIOHTTP1
import Testing

@testable import GyreS3

/// Errors with a success status, retention and storage classes.
@Suite struct ReplyTests {
    private static let retention = S3Retention(mode: "COMPLIANCE", until: WallTime(milliseconds: 1_797_839_100_250))
    private static let fields = "<Mode>COMPLIANCE</Mode><RetainUntilDate>2026-12-21T07:45:00.250Z</RetainUntilDate>"

    @Test func aSuccessStatusDoesNotHideAnError() throws {
        let calls: [(S3Client) throws -> Void] = [
            { try $0.put("key", ByteBuffer(string: "data")) },
            { try $0.delete("key") },
            { _ = try $0.list(prefix: "") },
            { _ = try $0.retention(of: "key") },
            { try $0.setRetention(Self.retention, of: "key") },
        ]
        let answers: [Answer] = [
            .error(200, "InternalError", headers: ["ETag: \"1\""]), .error(200, "NoSuchKey"),
            .reply(200, body: " <Error><Code>Inter"), .reply(200, body: "<html>Sign in</html>"),
        ]
        for call in calls {
            for answer in answers {
                let store = try MockStore([answer])
                let error = failure { try store.use(call) }
                #expect(error != nil)
                #expect(store.requests.count == 3)
            }
        }
    }

    @Test func anObjectMayLookLikeAnError() throws {
        let body = try MockStore([.error(200, "InternalError")]).use { try $0.get("key") }
        #expect(String(buffer: body).contains("InternalError"))
    }

    @Test(arguments: ["PriorRequestNotComplete", "RequestTimeoutException", "Throttling", "RequestLimitExceeded"])
    func aTransientCodeIsRetriedWhateverItsStatus(code: String) throws {
        let store = try MockStore([.error(400, code), .reply(204)])
        try store.use { try $0.delete("key") }
        #expect(store.requests.count == 2)
    }

    @Test func aRetentionIsReadAndWritten() throws {
        let store = try MockStore([.reply(200, body: "<Retention>\(Self.fields)</Retention>"), .reply(200)])
        #expect(try store.use { try $0.retention(of: "key") } == Self.retention)
        try store.use { try $0.setRetention(Self.retention, of: "key") }
        #expect(store.requests.map(\.head.uri) == ["/backups/key?retention=", "/backups/key?retention="])
        #expect(String(buffer: store.requests[1].body).contains(Self.fields))
        #expect(store.requests[1].head.headers.contains(name: "content-md5"))
    }

    @Test func anAbsentRetentionIsToldFromAFailure() throws {
        func retention(_ answer: Answer) throws -> S3Retention? {
            try MockStore([answer]).use { try $0.retention(of: "key") }
        }
        let absent: [Answer] = [
            .error(404, "NoSuchObjectLockConfiguration"), .error(501, "NotImplemented"),
            .error(400, "InvalidRequest", message: "Bucket is missing Object Lock Configuration"),
            .reply(200, body: "<Retention/>"),
            .reply(200, headers: ["ETag: \"1\""], body: String(repeating: "<", count: 1 << 20)),
        ]
        for answer in absent { #expect(try retention(answer) == nil) }
        #expect(failure { try retention(.error(403, "AccessDenied")) }?.kind == .denied)
        #expect(failure { try retention(.error(404, "NoSuchKey")) }?.kind == .notFound)
    }

    @Test func onlyClassesThatNeedARestoreAreArchived() throws {
        let objects = ["STANDARD", "GLACIER_IR", "GLACIER", "DEEP_ARCHIVE"].map { name in
            "<Contents><Key>\(name)</Key><Size>1</Size><StorageClass>\(name)</StorageClass></Contents>"
        }
        let page = "<ListBucketResult><IsTruncated>false</IsTruncated>\(objects.joined())</ListBucketResult>"
        let listing = try MockStore([.reply(200, body: page)]).use { try $0.list(prefix: "") }
        #expect(listing.objects.map(\.isArchived) == [false, false, true, true])
    }
}
