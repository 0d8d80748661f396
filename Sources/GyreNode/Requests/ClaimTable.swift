import GyreBase

/// Objects that this node, as one of their owners, holds for one node at a time; who comes later waits in line. A value inside the
/// node.
///
/// A claim ends by itself, so that a holder that died keeps nobody waiting for long.
struct ClaimTable {
    /// One node's wish to be the only one that changes an object.
    struct Claim {
        let holder: NodeID
        /// The holder's own number.
        let tag: UInt64
        var until: Instant
    }

    /// What becomes of a claim at first.
    enum Answer {
        case holds, waits, refused
    }

    /// The most claims that wait for one object.
    static let lineMax = 4_096

    /// The first of each line holds the object.
    private var lines: [ObjectName: [Claim]] = [:]

    /// Whether nobody holds anything.
    var isEmpty: Bool { self.lines.isEmpty }

    /// Puts a claim in line; one that comes twice is answered twice, and if it still waits, told for whom.
    mutating func ask(_ claim: Claim, for name: ObjectName) -> (Answer, stillBehind: NodeID?) {
        Self.enter(claim, in: &self.lines[name, default: []])
    }

    private static func enter(_ claim: Claim, in line: inout [Claim]) -> (Answer, stillBehind: NodeID?) {
        if let place = line.firstIndex(where: { $0.tag == claim.tag && $0.holder == claim.holder }) {
            return place == 0 ? (.holds, nil) : (.waits, line[0].holder)
        }
        guard line.count < Self.lineMax else { return (.refused, nil) }
        line.append(claim)
        return (line.count == 1 ? .holds : .waits, nil)
    }

    /// Lets a claim that holds its object do so until `moment` at least; false for any other.
    mutating func renew(_ tag: UInt64, of holder: NodeID, for name: ObjectName, until moment: Instant) -> Bool {
        guard let first = self.lines[name]?.first, first.tag == tag, first.holder == holder else { return false }
        self.lines[name]?[0].until = max(first.until, moment)
        return true
    }

    /// Ends a claim, or one that waits; returns who holds the object from now on, if that is somebody new.
    mutating func end(_ tag: UInt64, of holder: NodeID, for name: ObjectName) -> Claim? {
        guard var line = self.lines.removeValue(forKey: name) else { return nil }
        let place = line.firstIndex { $0.tag == tag && $0.holder == holder }
        if let place { line.remove(at: place) }
        if !line.isEmpty { self.lines[name] = line }
        return place == 0 ? line.first : nil
    }

    private mutating func next(_ name: ObjectName, after place: Int) -> Claim? {
        guard let first = self.lines[name]?.first else {
            self.lines[name] = nil
            return nil
        }
        return place == 0 ? first : nil
    }

    /// Ends what is past its time; returns who holds something from now on.
    mutating func expire(at now: Instant) -> [Claim] {
        // The order of a dictionary must reach nobody.
        let late = self.lines.filter { $0.value.contains { now >= $0.until } }.keys.sorted()
        return late.compactMap { name in
            let wasHeld = self.lines[name]?.first.map { now < $0.until } ?? false
            self.lines[name]?.removeAll { now >= $0.until }
            return self.next(name, after: wasHeld ? 1 : 0)
        }
    }

    /// The connection to `holder` is lost: it is given until `moment` to end what it has begun.
    mutating func shorten(_ holder: NodeID, to moment: Instant) {
        for name in self.lines.filter({ $0.value.contains { $0.holder == holder } }).keys {
            self.lines[name] = self.lines[name]?.map { claim in
                var claim = claim
                if claim.holder == holder { claim.until = min(claim.until, moment) }
                return claim
            }
        }
    }
}
