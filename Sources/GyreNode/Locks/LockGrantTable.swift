import GyreBase

/// The locks that this node grants as an owner. Each object has one holder at a time, and later requests are queued.
///
/// A grant expires automatically, so that a failed holder does not block others for long.
struct LockGrantTable {
    /// One node's request for an exclusive lock on an object, either granted or queued.
    struct LockGrant {
        let holder: NodeID
        /// The holder's tag for its lock operation.
        let tag: UInt64
        var until: Instant
        /// The transaction that the grant belongs to, if any. Such a grant ends with its transaction and never expires.
        var part: Participation?
    }

    /// The immediate result of a lock request.
    enum Answer {
        case granted, waits, refused
    }

    /// The maximum length of one object's queue.
    static let lineMax = 4_096

    /// The queue of each locked object. Its first entry holds the lock.
    private var lines: [ObjectName: SmallArray<LockGrant>] = [:]

    /// No grant expires before this time. It saves a scan of a large transaction's locks at every tick.
    private var earliestExpiry = Instant.distantFuture

    /// Whether no object is locked.
    var isEmpty: Bool { self.lines.isEmpty }

    /// How many objects are locked.
    var count: Int { self.lines.count }

    /// Whether the object is unlocked.
    func isFree(_ name: ObjectName) -> Bool { self.lines.isEmpty || self.lines[name] == nil }

    /// The grant that holds the lock on an object.
    func first(for name: ObjectName) -> LockGrant? { self.lines[name]?.first }

    /// The non-transactional grants that hold locks in this token range, in no particular order.
    func leases(in tokens: ClosedRange<Token>) -> [(name: ObjectName, grant: LockGrant)] {
        self.lines.compactMap { name, line in tokens.contains(name.token) && line[0].part == nil ? (name, line[0]) : nil
        }
    }

    /// The transaction that holds the lock on an object, if any.
    func holder(of name: ObjectName) -> Participation? { self.lines[name]?.first?.part }

    /// Whether the request `tag` of `holder` holds the lock on the object.
    func isGranted(_ tag: UInt64, of holder: NodeID, for name: ObjectName) -> Bool {
        self.lines[name]?.first.map { $0.tag == tag && $0.holder == holder } ?? false
    }

    /// Whether another request is queued behind the object's lock.
    func isWanted(_ name: ObjectName) -> Bool { self.lines[name]?.count ?? 0 > 1 }

    /// Whether the object is unlocked, or is locked by a prepared transaction with no request queued. A prepared
    /// transaction waits for no lock, so waiting for it cannot deadlock.
    func isSoonFree(_ name: ObjectName) -> Bool {
        self.lines[name].map { $0.count == 1 && $0[0].part?.phase ?? .locking != .locking } ?? true
    }

    /// Grants or queues a request. A repeated request is not queued again. If it is still waiting, `stillBehind` is the
    /// current holder.
    mutating func ask(_ grant: LockGrant, for name: ObjectName) -> (Answer, stillBehind: NodeID?) {
        self.earliestExpiry = min(self.earliestExpiry, grant.until)
        return Self.enter(grant, in: &self.lines[name, default: SmallArray()])
    }

    /// Locks an object without queuing. Returns false if another grant holds the lock.
    mutating func take(_ grant: LockGrant, for name: ObjectName) -> Bool {
        self.earliestExpiry = min(self.earliestExpiry, grant.until)
        return { (line: inout SmallArray<LockGrant>) in
            if line.isEmpty { line.append(grant) }
            return line[0].tag == grant.tag && line[0].holder == grant.holder
        }(&self.lines[name, default: SmallArray()])
    }

    private static func enter(_ grant: LockGrant, in line: inout SmallArray<LockGrant>) -> (
        Answer, stillBehind: NodeID?
    ) {
        if let place = line.firstIndex(where: { $0.tag == grant.tag && $0.holder == grant.holder }) {
            return place == 0 ? (.granted, nil) : (.waits, line[0].holder)
        }
        guard line.count < Self.lineMax else { return (.refused, nil) }
        line.append(grant)
        return (line.count == 1 ? .granted : .waits, nil)
    }

    /// Extends a grant until at least `moment`. Returns false if the grant does not hold the lock.
    mutating func renew(_ tag: UInt64, of holder: NodeID, for name: ObjectName, until moment: Instant) -> Bool {
        guard let first = self.lines[name]?.first, first.tag == tag, first.holder == holder else { return false }
        self.lines[name]?[0].until = max(first.until, moment)
        return true
    }

    /// Removes a grant, whether it holds the lock or is queued. Returns the new holder's grant if the lock changes
    /// hands.
    mutating func end(_ tag: UInt64, of holder: NodeID, for name: ObjectName) -> LockGrant? {
        guard var line = self.lines.removeValue(forKey: name) else { return nil }
        let place = line.firstIndex { $0.tag == tag && $0.holder == holder }
        if let place { line.remove(at: place) }
        if !line.isEmpty { self.lines[name] = line }
        return place == 0 ? line.first : nil
    }

    private mutating func next(_ name: ObjectName, after place: Int) -> LockGrant? {
        guard let first = self.lines[name]?.first else {
            self.lines[name] = nil
            return nil
        }
        return place == 0 ? first : nil
    }

    /// Removes expired grants. Returns the affected objects, each with its new holder if the lock changes hands.
    mutating func expire(at now: Instant) -> [(name: ObjectName, next: LockGrant?)] {
        guard now >= self.earliestExpiry else { return [] }
        var late: [ObjectName] = []
        var earliest = Instant.distantFuture
        for (name, line) in self.lines {
            if line.contains(where: { now >= $0.until }) { late.append(name) }
            for grant in line where now < grant.until { earliest = min(earliest, grant.until) }
        }
        self.earliestExpiry = earliest
        // Sort, because the order of a dictionary is not deterministic.
        return late.sorted().map { name in
            let wasHeld = self.lines[name]?.first.map { now < $0.until } ?? false
            self.lines[name]?.removeAll { now >= $0.until }
            return (name, self.next(name, after: wasHeld ? 1 : 0))
        }
    }

    /// Makes the non-transactional grants of `holder` expire by `moment`, because its connection was lost.
    mutating func shorten(_ holder: NodeID, to moment: Instant) {
        self.earliestExpiry = min(self.earliestExpiry, moment)
        for name in self.lines.filter({ $0.value.contains { $0.holder == holder } }).keys {
            let line = self.lines[name]?.map { grant in
                var grant = grant
                if grant.holder == holder, grant.part == nil { grant.until = min(grant.until, moment) }
                return grant
            }
            self.lines[name] = line.map { SmallArray($0) }
        }
    }

    func checkInvariants() throws(InvariantViolation) {
        guard self.lines.count <= InvariantViolation.scanMax else { return }
        for line in self.lines.values {
            try require(!line.isEmpty, "a key counts as locked without a grant")
            try require(line.count <= Self.lineMax, "too many grants wait for one key")
            // No timeout ends the grant of a transaction, so one that is left behind would block its key permanently.
            for (place, grant) in line.prefix(InvariantViolation.scanMax).enumerated() {
                guard let part = grant.part else { continue }
                try require(part.phase != .unlocked, "a grant outlives its transaction")
                try require(place == 0 || part.isInLine, "a transaction is queued for a key without waiting for it")
            }
        }
    }
}
