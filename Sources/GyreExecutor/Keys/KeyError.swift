/// Why an operation on a key failed. Each protocol has its own messages for these errors.
public enum KeyError: Error, Hashable, Sendable {
    /// The key holds another type.
    case wrongType
    /// The value is not a 64-bit integer.
    case notInteger
    /// The sum would overflow 64 bits.
    case overflow
    /// The value would have more than `limit` bytes.
    case valueTooLarge(limit: Int)
    /// The collection would grow beyond `Collection.bytesMax`.
    case collectionTooLarge
    /// The command concerns a collection above `Collection.bytesMax`.
    case largeCollection(LargeCollectionError)
    /// The stored collection cannot be decoded.
    case corrupt
    /// The list would grow beyond `Collection.listBytesMax` or `segmentsMax`.
    case listTooLarge
    /// The command needs more of a long list than one command may read.
    case longList
    /// A long list needs to reference new segments, which requires a transaction, and none is currently possible.
    case needsOwners
    /// Nothing was done yet. The executor reads the missing data or moves to a background thread, and then retries.
    case deferred
}
