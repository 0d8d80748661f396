public import GyreBase
public import GyreCausality
import GyreMessages
public import NIOCore

/// Decides in which buckets collections may be large (docs/internals/collections.md#large-collections).
extension Node {
    /// The size limits of the collections in a bucket. Two large siblings would not fit into one network frame, so
    /// large collections are allowed only where writes leave no siblings.
    public mutating func collectionLimits(in bucket: ByteBuffer) -> CollectionLimits {
        let allowsLarge = !self.isLinked && self.usesBallots(in: bucket)
        return allowsLarge ? self.options.strictCollectionLimits : self.options.strictCollectionLimits.withoutLarge
    }

    /// Determines how much of a record a get reads. A get that does not understand journals fails on a large
    /// collection, so the replicas omit the journal's entries for it. If the collection turns out not to be large, the
    /// get rereads the whole record.
    mutating func readOptions(for get: GetRequest) -> ReadOptions {
        var options = ReadOptions(headOnly: get.headOnly, journal: get.journal)
        options.isRaw = get.isRaw
        options.hasExpiringFields = get.hasExpiringFields
        if !options.knowsJournals, self.storesLargeCollection(get.name) { options.after = .start }
        return options
    }

    /// Returns the metadata for a put of a whole collection. A restore or an import does not know the bucket's size
    /// limits, so the coordinator marks the collection as large here if it exceeds them.
    mutating func metadata(ofWhole put: PutRequest) -> VersionMetadata {
        guard put.skipsClientLimits, put.metadata.trim == nil, Collection.Kind(put.metadata) != .list else {
            return put.metadata
        }
        let limits = self.collectionLimits(in: put.name.bucket)
        guard limits.allowsLarge, let bytes = Collection.estimatedBytes(ofEncoded: put.value),
            bytes > limits.largeAboveBytes
        else { return put.metadata }
        return put.metadata.trimming(limits.trim(ofWhole: bytes))
    }

    /// Refuses a put of a large collection in a bucket that does not allow them. A put with a ballot was already
    /// checked when it took the lock.
    mutating func refusal(ofLarge put: PutRequest) -> Failure? {
        guard put.proposal == nil, put.metadata.trim != nil, !self.collectionLimits(in: put.name.bucket).allowsLarge
        else { return nil }
        return .badRequest("a large collection can be written only in a strict bucket without linked regions")
    }
}

extension TimeSpan {
    /// The additional time for sending and storing a record, at 10 MB per second. The usual deadlines suffice for
    /// records of up to 16 MiB.
    public static func transfer(ofBytes bytes: Int) -> TimeSpan {
        bytes > 16 << 20 ? .microseconds(Int64(bytes / 10)) : .zero
    }
}

extension LockOperation {
    /// Allows more rounds and a later deadline if `record` is part of a journal of over 16 MiB, so that the operation
    /// can read the whole journal and, if necessary, write it back.
    mutating func allowTransfer(of record: ByteBuffer, at now: Instant) {
        guard let version = Siblings.largeJournal(in: record), version.journalBytes > 16 << 20 else { return }
        self.rounds += 4
        self.deadline = max(self.deadline, min(now.advanced(by: Node.waitMost), self.began.advanced(by: .seconds(10))))
    }
}
