/// An object in a listing.
package struct S3Object: Hashable, Sendable {
    /// The whole key, including the prefix that was listed.
    package let key: String
    package let size: UInt64
    /// The ETag without quotes, which changes when the object is replaced with other bytes; nil if the store lists none.
    /// It is not an MD5 hash if the object is encrypted with a KMS key.
    package let entityTag: String?
    /// Nil if the store lists none.
    package let storageClass: String?

    package init(key: String, size: UInt64, entityTag: String?, storageClass: String? = nil) {
        self.key = key
        self.size = size
        self.entityTag = entityTag
        self.storageClass = storageClass
    }

    /// Whether the object's storage class requires a restore request before the object can be read.
    package var isArchived: Bool { self.storageClass == "GLACIER" || self.storageClass == "DEEP_ARCHIVE" }

    /// Returns the ETag without quotes, because some stores quote it in headers but not in listings.
    static func entityTag(in text: String?) -> String? {
        guard let tag = text?.filter({ $0 != "\"" }), !tag.isEmpty else { return nil }
        return tag
    }
}

/// All objects under a prefix, in the order in which the store returned them.
package struct S3Listing: Equatable, Sendable {
    package var objects: [S3Object] = []
    /// The common prefixes. Each includes the prefix that was listed, and ends with the delimiter.
    package var prefixes: [String] = []
}

/// One reply to ListObjectsV2.
struct ListingPage {
    private(set) var entries = S3Listing()
    /// Nil on the last page.
    private(set) var continuationToken: String?

    /// Parses a page. Throws if it may be incomplete, because callers would delete the files of a backup that it omits.
    init(_ document: XMLNode?, prefix: String) throws(RequestFailure) {
        guard let root = document, root.name == "ListBucketResult" else {
            throw RequestFailure.notS3("the reply is not a bucket listing")
        }
        // A store that ignores encoding-type omits this element.
        let isEncoded = root["EncodingType"] == "url"
        for child in root.children {
            if child.name == "Contents" {
                guard let size = UInt64(child["Size"] ?? "") else {
                    throw RequestFailure.notS3("the listing has an object without a size")
                }
                let key = try Self.key(child["Key"], isEncoded: isEncoded, prefix: prefix)
                let tag = S3Object.entityTag(in: child["ETag"])
                self.entries.objects.append(
                    S3Object(key: key, size: size, entityTag: tag, storageClass: child["StorageClass"]))
            } else if child.name == "CommonPrefixes" {
                self.entries.prefixes.append(try Self.key(child["Prefix"], isEncoded: isEncoded, prefix: prefix))
            }
        }
        guard root["IsTruncated"] != "false" else { return }
        // The token is opaque, and is not percent-encoded even if the keys are.
        guard let token = root["NextContinuationToken"], !token.isEmpty else {
            throw RequestFailure.notS3("the listing is incomplete and has no ListObjectsV2 continuation token")
        }
        self.continuationToken = token
    }

    private static func key(_ text: String?, isEncoded: Bool, prefix: String) throws(RequestFailure) -> String {
        guard let text, let key = isEncoded ? URIEncoding.decode(text) : text,
            key.utf8.count <= S3Request.keyBytesMax, key.utf8.starts(with: prefix.utf8)
        else {
            throw RequestFailure.notS3("the listing has a key that is malformed or outside the requested prefix")
        }
        return key
    }
}
