import GyreBase
import GyreCausality
import GyreMembership
import GyreMessages
import GyreRing
public import NIOCore

/// Decides which reads and writes follow the merge rules (`Heads`), and prepares writes that are based on a read
/// (docs/internals/causality.md#merging).
extension Node {
    /// Whether `bucket` has `conflicts=lww`, so that all its values follow the merge rules.
    public mutating func showsOne(in bucket: ByteBuffer) -> Bool {
        Self.showsOne(in: bucket, with: self.buckets.table.properties(of: bucket))
    }

    /// Whether garbage collection may replace the siblings of a key with one version.
    mutating func mayJoin(_ siblings: Siblings, in bucket: ByteBuffer) -> Bool {
        self.showsOne(in: bucket) || self.hasAdoptedCurrent && siblings.isJoinable
    }

    /// Whether the coordinator stores `put` by the merge rules.
    mutating func followsRules(_ put: PutRequest) -> Bool {
        // The node that performed the read has chosen the rules of such a put.
        if put.metadata.carriesRead { return false }
        return self.showsOne(in: put.name.bucket) || put.metadata.intent != nil
            || self.hasAdoptedCurrent && put.metadata.followsRules
    }

    /// The siblings that a reader sees at `wall`. A reader that may write a collection back also needs its hidden numbers.
    mutating func shown(_ siblings: Siblings, in bucket: ByteBuffer, at wall: WallTime, toWriter: Bool) -> Siblings {
        guard siblings.versions.count > 1 else { return siblings.hidingExpired(at: wall) }
        if self.showsOne(in: bucket) { return siblings.merged(at: wall, hiddenNumbers: toWriter) }
        let kept = siblings.kept(at: wall)
        guard toWriter, self.hasAdoptedCurrent, kept.versions.count == 1, kept.versions[0].collectionKind != nil
        else { return kept }
        let merged = siblings.withoutExpiredPlainValues(at: wall).merged(
            at: wall, hiddenNumbers: true, keepsSiblings: true)
        return merged.versions.first?.collectionKind == kept.versions[0].collectionKind ? merged : kept
    }

    /// Whether a bucket would have `conflicts=lww` with these properties.
    static func showsOne(in bucket: ByteBuffer, with properties: BucketProperties?) -> Bool {
        properties?.siblings ?? SiblingRule.standard(of: bucket) == .lastWriteWins
    }

    /// Whether a coordinator that has exactly `record` can prepare `put` when it stores it, which saves decoding the
    /// record and encoding the control fields a second time.
    ///
    /// The coordinator evaluates the record a moment later, so no version may expire. Deletes, dated writes and
    /// journals need more than the record.
    func isPreparedByStore(_ put: borrowing PutRequest, after record: ByteBuffer) -> Bool {
        let summary = try? Siblings.peek(record)
        return summary?.hasExpiry != true && summary?.hasJournal != true && put.time == nil && !put.ifAbsent
            && put.value.readableBytes <= self.options.wholeBytesMax && put.metadata.isWholeValue
    }

    /// Prepares a write that is based on `record`, which was read at `time`. The write supersedes everything that was
    /// read, even if its coordinator stores only part of that.
    mutating func prepared(_ write: WriteRequest, after record: ByteBuffer, at time: WallTime)
        -> WriteRequest
    {
        var siblings = (record.readableBytes == 0 ? nil : try? Siblings(encoded: record)) ?? Siblings()
        let keepsSiblings = !self.showsOne(in: write.name.bucket)
        if keepsSiblings {
            siblings = siblings.withoutExpiredPlainValues(at: time)
            switch write {
            case .delete(let delete):
                guard self.hasAdoptedCurrent, siblings.needsDeleteMarker(seen: delete.seen) else { return write }
            case .put(var put):
                if self.followsRules(put) || self.hasAdoptedCurrent && siblings.followsRules { break }
                let latest = siblings.versions.lazy.map(\.time).max()
                put.time = put.time ?? HybridTime(afterReading: latest, at: self.now.wall)
                put.metadata = Counter.carrying(record, in: put.metadata, seen: put.seen, at: time)
                return .put(put)
            }
        }
        let birth = self.clocks.cluster.date(at: self.now)
        return .put(
            write.prepared(
                after: siblings, readAt: time, now: self.now.wall, birth: birth, keepsSiblings: keepsSiblings))
    }
}
