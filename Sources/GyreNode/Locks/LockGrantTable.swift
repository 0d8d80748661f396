import GyreBase

/// Objects that this node, as one of their owners, locks for one node at a time; who comes later waits in line. A value inside the
/// node.
///
/// A grant ends by itself, so that a holder that died keeps nobody waiting for long.
struct LockGrantTable {
    /// One node's wish to be the only one that changes an object.
    struct LockGrant {
        let holder: NodeID
        /// The holder's own number.
        let tag: UInt64
        var until: Instant
        /// The transaction that it belongs to, which ends it; no time does.
        var part: Participation?
    }

    /// What becomes of a grant at first.
    enum Answer {
        case granted, waits, refused
    }

    /// The most grants that wait for one object.
    static let lineMax = 4_096

    /// The first of each line locks the object.
    private var lines: [ObjectName: [LockGrant]] = [:]

    /// Whether nobody locks anything.
    var isEmpty: Bool { self.lines.isEmpty }

    /// How many objects are locked.
    var count: Int { self.lines.count }

    /// Whether nobody locks this object.
    func isFree(_ name: ObjectName) -> Bool { self.lines.isEmpty || self.lines[name] == nil }

    /// The grant that locks an object.
    func first(for name: ObjectName) -> LockGrant? { self.lines[name]?.first }

    /// The grants outside transactions that lock objects with these tokens, in no particular order.
    func leases(in tokens: ClosedRange<Token>) -> [(name: ObjectName, grant: LockGrant)] {
        self.lines.compactMap { name, line in tokens.contains(name.token) && line[0].part == nil ? (name, line[0]) : nil
        }
    }

    /// The transaction that locks an object.
    func holder(of name: ObjectName) -> Participation? { self.lines[name]?.first?.part }

    /// Whether this grant is the one that locks the object.
    func isGranted(_ tag: UInt64, of holder: NodeID, for name: ObjectName) -> Bool {
        self.lines[name]?.first.map { $0.tag == tag && $0.holder == holder } ?? false
    }

    /// Whether somebody stands in line for it.
    func isWanted(_ name: ObjectName) -> Bool { self.lines[name]?.count ?? 0 > 1 }

    /// Whether it is free, or only a prepared transaction comes first. That one waits for no lock, so anybody may wait for it.
    func isSoonFree(_ name: ObjectName) -> Bool {
        self.lines[name].map { $0.count == 1 && $0[0].part?.phase ?? .locking != .locking } ?? true
    }

    /// Puts a grant in line; one that comes twice is answered twice, and if it still waits, told for whom.
    mutating func ask(_ grant: LockGrant, for name: ObjectName) -> (Answer, stillBehind: NodeID?) {
        Self.enter(grant, in: &self.lines[name, default: []])
    }

    /// Locks an object that is free; false for any other, and then nothing stands in line.
    mutating func take(_ grant: LockGrant, for name: ObjectName) -> Bool {
        { (line: inout [LockGrant]) in
            if line.isEmpty { line.append(grant) }
            return line[0].tag == grant.tag && line[0].holder == grant.holder
        }(&self.lines[name, default: []])
    }

    private static func enter(_ grant: LockGrant, in line: inout [LockGrant]) -> (Answer, stillBehind: NodeID?) {
        if let place = line.firstIndex(where: { $0.tag == grant.tag && $0.holder == grant.holder }) {
            return place == 0 ? (.granted, nil) : (.waits, line[0].holder)
        }
        guard line.count < Self.lineMax else { return (.refused, nil) }
        line.append(grant)
        return (line.count == 1 ? .granted : .waits, nil)
    }

    /// Lets a grant that locks its object do so until `moment` at least; false for any other.
    mutating func renew(_ tag: UInt64, of holder: NodeID, for name: ObjectName, until moment: Instant) -> Bool {
        guard let first = self.lines[name]?.first, first.tag == tag, first.holder == holder else { return false }
        self.lines[name]?[0].until = max(first.until, moment)
        return true
    }

    /// Ends a grant, or one that waits; returns who locks the object from now on, if that is somebody new.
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

    /// Ends what is past its time; returns the objects concerned, each with its new holder if it has one.
    mutating func expire(at now: Instant) -> [(name: ObjectName, next: LockGrant?)] {
        // The order of a dictionary must reach nobody.
        let late = self.lines.compactMap { name, line in line.contains { now >= $0.until } ? name : nil }.sorted()
        return late.map { name in
            let wasHeld = self.lines[name]?.first.map { now < $0.until } ?? false
            self.lines[name]?.removeAll { now >= $0.until }
            return (name, self.next(name, after: wasHeld ? 1 : 0))
        }
    }

    /// The connection to `holder` is lost: it is given until `moment` to end what it has begun.
    mutating func shorten(_ holder: NodeID, to moment: Instant) {
        for name in self.lines.filter({ $0.value.contains { $0.holder == holder } }).keys {
            self.lines[name] = self.lines[name]?.map { grant in
                var grant = grant
                if grant.holder == holder, grant.part == nil { grant.until = min(grant.until, moment) }
                return grant
            }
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
