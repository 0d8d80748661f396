/// A request that has failed permanently, or an invalid setting. The description never contains a credential.
package struct S3Error: Error, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The URL, an environment variable, the bucket, the region or the local clock is wrong.
        case settings
        /// The bucket exists, but the object does not.
        case notFound
        /// The object is in a storage class from which it cannot be read directly.
        case archived
        /// The store rejected the credentials, or they lack a permission.
        case denied
        /// The store or the bucket's quota is full.
        case full
        /// Every attempt failed with a network error or a temporary error of the store.
        case unreachable
        case other
    }

    package let kind: Kind
    package let description: String

    package init(kind: Kind, description: String) {
        self.kind = kind
        self.description = description
    }

    static func settings(_ description: String) -> S3Error { S3Error(kind: .settings, description: description) }
}
