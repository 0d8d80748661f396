import GyreBase
import GyreCausality
import GyreMessages
import GyreStorage
import NIOCore

/// Work that the node does by itself under a lock. Its writes cause no notification.
enum Chore {
    /// Deletes a key that has been there since before the moment of a flush.
    case clear(Moment)
    /// Joins the record that all owners had alike in a round, if it is unchanged.
    case settle(RecordDigest)
    /// Answers a get of a strict key.
    case get
    /// Finds a record of a strict key that a majority has accepted, with at least the ballot of this copy.
    case verify(ByteBuffer)
    /// Closes the open promises of a strict key, which the locked read does by itself.
    case closePromises
}

extension Node {
    mutating func begin(_ chore: Chore, _ id: RequestID, _ name: ObjectName, _ target: ReplyTarget, timeout: TimeSpan) {
        let headOnly = if case .settle = chore { false } else { true }
        var get = GetRequest(name: name, headOnly: headOnly)
        if case .verify = chore {
            // The bucket may require all owners, and a ring change would then wait forever for a removed one.
            get.reads = .quorum
            get.primaryReads = .one
        }
        self.beginLock(id, get, put: nil, chore: chore, target, timeout: timeout)
    }

    /// The object is locked and read.
    mutating func finish(_ chore: Chore, _ index: Int) {
        let (id, name, read) = (self.locks[index].id, self.locks[index].name, self.locks[index].read)
        let siblings = (try? Siblings(encoded: read.record)) ?? Siblings()
        let heads = Heads(siblings.versions, at: read.at)
        var write = WriteRequest.delete(DeleteRequest(id: id, name: name, seen: .given(siblings.context)))
        switch chore {
        case .get, .verify: preconditionFailure("a chore that only reads has reached its write")
        case .closePromises: return self.endLock(index, nil)
        case .clear(let moment):
            // A key that is gone gets an end mark too: its delete may have missed its quorum.
            guard !heads.exists || heads.predates(moment) else {
                self.repairStale(index)
                return self.endLock(index, .notFound(context: siblings.context))
            }
        case .settle(let digest):
            guard self.mergesByRules(in: name.bucket), RecordDigest(of: read.record, name: name) == digest,
                self.believesExpiries(of: siblings),
                let (metadata, value) = heads.settlement
            else { return self.endLock(index, nil) }
            var put = PutRequest(id: id, name: name, seen: write.seen, value: value, metadata: metadata)
            // As early as can be, since nobody has modified the key.
            put.time = .zero
            write = .put(put)
        }
        self.writeLocked(index, write, self.locks[index].target)
    }
}
