/// A bucket and a key prefix, written as `s3://BUCKET/PREFIX`.
package struct S3Location: Hashable, Sendable, CustomStringConvertible {
    /// The maximum length of a prefix. An S3 key has at most 1,024 bytes, and the rest is left for the names under the
    /// prefix.
    static let prefixBytesMax = 800
    private static let scheme = "s3://"

    package let bucket: String
    /// Has no slash at either end, and may be empty. It is taken literally, without percent-decoding.
    package let prefix: String

    /// Returns nil unless `text` starts with `s3://`. An error never repeats `text`, which may contain a password.
    package init?(_ text: String) throws(S3Error) {
        guard text.lowercased().utf8.starts(with: Self.scheme.utf8) else { return nil }
        let slash = UInt8(ascii: "/")
        let rest = Array(text.utf8.dropFirst(Self.scheme.utf8.count))
        let authority = rest.prefix { $0 != slash }
        var path = rest.dropFirst(authority.count).drop { $0 == slash }
        while path.last == slash { path.removeLast() }

        let bucket = String(decoding: authority, as: UTF8.self)
        let hasCredentials = !Self.isBucketName(bucket) && rest.contains(UInt8(ascii: "@"))
        guard !hasCredentials, !rest.contains(UInt8(ascii: "?")) else {
            throw S3Error.settings(
                "an s3:// URL must not contain credentials or a query; write s3://BUCKET/PREFIX, and set"
                    + " AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
        }
        try Self.check(bucket: bucket)
        try Self.check(prefix: path)
        self.bucket = bucket
        self.prefix = String(decoding: path, as: UTF8.self)
    }

    package var description: String { Self.scheme + self.bucket + (self.prefix.isEmpty ? "" : "/" + self.prefix) }

    static func check(bucket: String) throws(S3Error) {
        guard self.isBucketName(bucket) else {
            throw S3Error.settings(
                "invalid bucket name in the s3:// URL: it must be 3 to 255 letters, digits, dots, hyphens or"
                    + " underscores; write s3://BUCKET/PREFIX, and put the server's address in AWS_ENDPOINT_URL")
        }
    }

    /// Whether `name` can be a bucket name. The check is looser than Amazon's rules for new buckets, because old
    /// buckets and other stores allow more names.
    private static func isBucketName(_ name: String) -> Bool {
        (3...255).contains(name.utf8.count) && name.isAlphanumeric(or: ".-_")
    }

    private static func check(prefix: ArraySlice<UInt8>) throws(S3Error) {
        guard !prefix.isEmpty else { return }
        guard prefix.count <= self.prefixBytesMax else {
            throw S3Error.settings("the prefix of the s3:// URL is longer than \(self.prefixBytesMax) bytes")
        }
        guard !prefix.contains(where: \.isASCIIControl) else {
            throw S3Error.settings("the prefix of the s3:// URL contains a line break or another control character")
        }
        // Proxies and some stores normalize empty, `.` and `..` segments, which changes the key or invalidates the
        // signature.
        for segment in prefix.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false) {
            guard !["", ".", ".."].contains(String(decoding: segment, as: UTF8.self)) else {
                throw S3Error.settings("the prefix of the s3:// URL must not contain '//', or '.' or '..' as a segment")
            }
        }
    }
}
