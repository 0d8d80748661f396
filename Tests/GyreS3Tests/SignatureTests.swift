import GyreBase
import GyreSystem
import NIOCore
import NIOHTTP1
import Testing

@testable import GyreS3

/// The expected signatures were computed with botocore 1.45.10.
@Suite struct SignatureTests {
    private func sign(
        _ request: S3Request, bucket: String = "backups", variables: [String: String] = [:]
    ) throws -> HTTPRequestHead {
        let settings = try Example.settings(variables.merging(["AWS_REGION": "eu-west-1"]) { old, _ in old })
        let time = try #require(RFC3339.parse("2026-12-21T07:45:00Z"))
        return Signature.signedHead(
            of: request, at: settings.address(ofBucket: bucket), region: settings.region,
            credentials: try settings.credentials.current(), time: time)
    }

    private func authorization(_ names: String, _ signature: String) -> [String] {
        let credential = "GYREEXAMPLEKEYID0001/20261221/eu-west-1/s3/aws4_request"
        return ["AWS4-HMAC-SHA256 Credential=\(credential), SignedHeaders=\(names), Signature=\(signature)"]
    }

    @Test func aRangedReadOfAVirtualHostedBucket() throws {
        let head = try self.sign(S3Request(operation: .get(range: 10..<20), key: "shop/receipt.json"))
        let expected = self.authorization(
            "host;range;x-amz-content-sha256;x-amz-date",
            "25f90f613f70fb6e429288995696a70cfaf92708f24636c4cdb481d577dcd696")
        #expect(head.uri == "/shop/receipt.json")
        #expect(head.headers["host"] == ["backups.s3.eu-west-1.amazonaws.com"])
        #expect(head.headers["authorization"] == expected)
    }

    @Test func anUploadWithReservedCharactersInItsKey() throws {
        let payload = S3Request.Payload(ByteBuffer(string: "hello"))
        let request = S3Request(operation: .put(payload), key: "caf\u{E9} 1/a+b=c&d%~*.keys")
        let head = try self.sign(request, variables: ["AWS_ENDPOINT_URL": "http://127.0.0.1:3900"])
        let expected = self.authorization(
            "content-md5;content-type;host;x-amz-content-sha256;x-amz-date",
            "c4c8f070497787a9a86eae47925bc4de56702cb5f68dae8ff4daae2ba646b27a")
        #expect(head.uri == "/backups/caf%C3%A9%201/a%2Bb%3Dc%26d%25~%2A.keys")
        #expect(head.headers["content-md5"] == ["XUFAKrxLKna5cZ2REBfFkg=="])
        #expect(head.headers["authorization"] == expected)
    }

    @Test func aListingWithAContinuationToken() throws {
        let query = [
            "list-type": "2", "encoding-type": "url", "prefix": "my shop/\u{E9}", "delimiter": "/",
            "continuation-token": "1a/b+c==",
        ]
        let head = try self.sign(S3Request(operation: .list(query: query), key: ""))
        let expected = self.authorization(
            "host;x-amz-content-sha256;x-amz-date",
            "265bda51356c04a082f8f6d86a168984313b786c717595ffa9f50484a8689a8b")
        #expect(head.headers["authorization"] == expected)
    }

    @Test func aDeletionWithASessionTokenInADottedBucket() throws {
        let request = S3Request(operation: .delete, key: "old")
        let head = try self.sign(request, bucket: "my.backups", variables: ["AWS_SESSION_TOKEN": Example.token])
        let expected = self.authorization(
            "host;x-amz-content-sha256;x-amz-date;x-amz-security-token",
            "b7b69d0dcf0d4ba51ac4e8217e0936e6e4fe12e9da31a6233c1c5604701ea042")
        #expect(head.uri == "/my.backups/old")
        #expect(head.headers["authorization"] == expected)
    }
}
