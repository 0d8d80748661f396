import GyreBase
import GyreMessages
import GyreStorage
import NIOCore

/// A get that has requested its key's lock. Until it reads the key, further gets may join it and share its result.
struct SharedGet {
    /// The maximum number of gets that join one lock.
    static let followersMax = 256

    let id: RequestID
    let request: GetRequest
}

extension Node {
    /// Answers a get of a strict key under the lock, because its owners differ or are changing, or because an expiry is
    /// in doubt. `digests` are those that the owners have reported.
    mutating func getUnderLock(
        _ get: GetRequest, _ target: ReplyTarget, deadline: Instant, digests: [ReplicaDigest] = [],
        isFirm: Bool = true
    ) {
        self.counters.strictLockedReads += 1
        if let shared = self.ballots.sharedGets[get.name], shared.request == get,
            let index = self.locks.tags[shared.id].flatMap({ self.locks.index(of: $0) }),
            self.locks[index].hasYetToRead, self.locks[index].followers.count < SharedGet.followersMax
        {
            return self.locks[index].followers.append(target)
        }
        let id = self.nextLocalRequest()
        self.ballots.sharedGets[get.name] = SharedGet(id: id, request: get)
        self.beginLock(
            id, get, for: .strictGet(digests: digests), target, timeout: deadline.since(self.now.instant),
            isFirm: isFirm)
    }

    /// Sends the record to the owners that lack it. A stale owner that did not take part in the lock would otherwise
    /// force every later get to take the lock.
    mutating func repairAfterGet(_ index: Int, digests: [ReplicaDigest]) {
        let digest = RecordDigest(of: self.locks[index].read.record, name: self.locks[index].name).rawValue
        for reported in digests
        where reported.digest != digest && !self.locks[index].replicas.readers.contains(reported.node)
            && self.locks[index].read.record.readableBytes > 0
        {
            self.locks[index].stale.append(reported.node)
        }
        self.counters.readRepairs += UInt64(self.locks[index].stale.count)
        self.repairStale(index)
    }

    /// Stops further gets from joining the lock of request `id`, which has ended.
    mutating func forgetSharedGet(_ id: RequestID, of name: ObjectName) {
        if self.ballots.sharedGets[name]?.id == id { self.ballots.sharedGets[name] = nil }
    }
}
