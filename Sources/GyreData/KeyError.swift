/// Why a key cannot be used or changed as it was asked. Each protocol has its own words for it.
package enum KeyError: Error, Hashable, Sendable {
    /// The key holds another type.
    case wrongType
    /// Its value is no whole number of 64 bits.
    case notInteger
    /// The sum would leave 64 bits.
    case overflow
    /// The value would have more than `limit` bytes.
    case valueTooLarge(limit: Int)
    /// The collection would grow beyond `Collection.bytesMax`.
    case collectionTooLarge
    /// The command concerns a collection above `Collection.bytesMax`.
    case largeCollection(LargeCollectionError)
    /// Its collection cannot be read.
    case corrupt
    /// The list would grow beyond `Collection.listBytesMax` or `segmentsMax`.
    case listTooLarge
    /// More of a long list is wanted than one command reads.
    case longList
    /// A long list was to name further segments, and no transaction is possible.
    case needsOwners
    /// Nothing was done; the executor sees to what is needed, and asks again.
    case deferred
}
