import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// Why a command on a large collection was refused (docs/internals/collections.md#large-collections).
public enum LargeCollectionError: Hashable, Sendable, CustomStringConvertible {
    /// The collection would exceed the size limit of a strict bucket.
    case full
    /// The bucket does not currently allow large collections, or the write is not made under the key's lock.
    case notStrict
    /// A copy needs a transaction, and the collection is too large for one.
    case notCopied
    /// The collection was evicted from the cache each time before the command could run.
    case notCached

    /// The error message for all protocols, which says what failed and what to do.
    public var description: String {
        switch self {
        case .full:
            "the collection would exceed the limit of \(CollectionLimits.large.bytesMax >> 20) MiB; remove members, "
                + "or use another key"
        case .notStrict:
            "a collection that has exceeded \(Collection.bytesMax >> 20) MiB can be changed only with majority "
                + "quorums in a strict bucket without linked regions; run 'gyre strict-redis on' or delete the key"
        case .notCached:
            "the large collections in use do not fit into this node's cache together; raise --memory, of which the "
                + "cache may use half"
        case .notCopied:
            "a collection larger than \(TransactionLimits.bytesMax >> 20) MiB cannot be renamed, moved or copied; "
                + "copy its members in batches instead"
        }
    }
}

/// The size limits of collections, and the writes of large ones.
extension KeyState {
    /// The maximum size to which commands may grow the collection.
    public var collectionBytesMax: Int { self.limits.bytesMax(of: self.kind) }

    /// The error for a collection that would exceed its limit.
    public var sizeError: KeyError {
        if self.limits.allowsLarge, self.kind != .list { return .largeCollection(.full) }
        return self.wasLarge ? .largeCollection(.notStrict) : .collectionTooLarge
    }

    var wasLarge: Bool { self.journal?.isLarge ?? false }

    /// Whether a large collection was found, but not enough of its journal to read it.
    var lacksLargeJournal: Bool { self.journal == nil && self.stored?.version.isLargeJournal ?? false }

    /// Builds the put of a large collection. Returns false, and does nothing, for any other collection.
    ///
    /// A large collection keeps no `HiddenNumbers`, so the `Intent` of its put is not marked as having any.
    func encodeLarge(
        _ members: Collection, into put: inout PutRequest, mayAppend: Bool, workBytesMax: Int, removalTime: UInt64
    ) throws(KeyError) -> Bool {
        guard self.limits.isLarge(members, wasLarge: self.wasLarge) else { return false }
        guard self.limits.allowsLarge, self.lock != nil else {
            if self.wasLarge { throw .largeCollection(.notStrict) }
            return false
        }
        let removalTime = self.isHollow ? 0 : removalTime
        if mayAppend, let journal = self.journal {
            switch journal.largeWrite(
                for: members, limits: self.limits, removalTime: removalTime, workBytesMax: workBytesMax)
            {
            case .entry(let value, let metadata):
                put.value = value
                put.metadata = metadata
                return true
            case .tooMuchWork: throw .deferred
            case .whole: break
            }
        }
        guard members.bytes <= workBytesMax else { throw .deferred }
        var members = members
        members.removeEnded(by: removalTime)
        put.value = members.encoded
        put.metadata = members.kind.metadata.trimming(self.limits.trim(ofWhole: members.bytes))
        return true
    }
}
