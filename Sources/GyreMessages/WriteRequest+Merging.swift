public import GyreBase
public import GyreCausality
public import NIOCore

extension PutRequest {
    /// Makes the put supersede only the versions in `record`, which was read under the key's lock. A write with a higher
    /// ballot may later discard this put, so the put must not remove versions that it has not read.
    public mutating func limit(to record: ByteBuffer) {
        if case .given(let context) = self.seen, Siblings.context(of: record, descendsFrom: context) { return }
        // A put that replays another region's journal keeps its full context, which must cover the replayed writes.
        // This is safe because a higher ballot never discards such a put.
        if self.metadata.intent?.has(.replays) == true { return }
        let read = (try? Siblings.context(of: record)) ?? VersionVector()
        switch self.seen {
        case .overwrite: self.seen = .given(read)
        case .given(let context): self.seen = .given(context.intersection(read))
        case .blind: break
        }
    }
}

extension WriteRequest {
    /// This write as a put, for a bucket that merges concurrent values. A delete becomes a put of an end mark.
    public var asPut: PutRequest {
        switch self {
        case .put(let put): put
        case .delete(let delete):
            PutRequest(
                id: delete.id, name: delete.name, seen: delete.seen, value: ByteBuffer(), metadata: Counter.ending,
                writes: delete.writes, primaryWrites: delete.primaryWrites)
        }
    }

    /// Like `asPut`, for a writer that has first read the siblings `read`. The put gets a later timestamp than those
    /// siblings, and inherits state from the ones that it supersedes (`Heads.prepare`).
    public func prepared(
        after read: Siblings, readAt time: WallTime, now: WallTime, birth: HybridTime, keepsSiblings: Bool = false
    ) -> PutRequest {
        var put = self.asPut
        let context =
            if case .given(let given) = put.seen { given } else {
                put.seen == .overwrite ? read.context : VersionVector()
            }
        var heads = Heads(read.versions, at: time, keepsSiblings: keepsSiblings)
        let date =
            put.time.map { max($0, heads.latest?.next ?? .zero) } ?? HybridTime(afterReading: heads.latest, at: now)
        if !context.descends(from: read.context) {
            heads = Heads(read.versions.filter { context.covers($0.dot) }, at: time, keepsSiblings: keepsSiblings)
        }
        (put.time, put.seen) = (date, .given(context))
        heads.prepare(&put.metadata, &put.value, context: context, date: date, birth: birth)
        return put
    }
}
