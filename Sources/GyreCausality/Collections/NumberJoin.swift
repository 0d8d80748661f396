import GyreBase
import NIOCore

/// Joins the fields and scores that were incremented (docs/internals/causality.md#writing). A *base* is a value that
/// was set, and to which increments are added.
extension Collection {
    /// Like `join`, but also subtracts from each counter member the increments that the other side has removed.
    mutating func joinWithNumbers(_ other: Collection) {
        let local = self
        self.join(other)
        guard local.hasNumbers || other.hasNumbers else { return }
        var numbers: [Member] = []
        self.members.visit { member in
            if member.pointee.hasNumber { numbers.append(member.pointee) }
        }
        for var member in numbers {
            if case .count = member.content {
                member.content = .count(local.increments(of: member.key, joinedWith: other), adding: 0)
            }
            member.keepOnly(bases: local.bases(of: member.key, joinedWith: other), hasSeen: self.hasSeen)
            self.set(member.key, to: member)
        }
        self.hideMembers(of: local)
        self.hideNumbers(of: other)
    }

    /// All known increments of a member, including removed increments. The result has no base value.
    func increments(of key: ByteBuffer) -> Counter {
        var counter = self.hidden.find(key).number?.counter ?? Counter()
        if let member = self.member(key) { counter.join(member.sum.counter) }
        counter.base = nil
        return counter
    }

    private func increments(of key: ByteBuffer, joinedWith other: Collection) -> Counter {
        var local = self.increments(of: key)
        var theirs = other.increments(of: key)
        local.forgetIncrements(missingIn: theirs, hasSeen: other.hasSeen)
        theirs.forgetIncrements(missingIn: local, hasSeen: self.hasSeen)
        local.join(theirs)
        return local
    }

    /// The base values of `key` after a join. A base is kept unless one side has seen it and no longer has it.
    private func bases(of key: ByteBuffer, joinedWith other: Collection) -> [Counter.Base] {
        let local = self.member(key)?.bases ?? []
        let theirs = other.member(key)?.bases ?? []
        let kept = local.filter { base in
            !other.hasSeen(base.dot) || theirs.contains { $0.dot == base.dot }
        }
        return kept + theirs.filter { !self.hasSeen($0.dot) }
    }
}

extension Collection.Member {
    /// The value that this member was set to, before any increments. `rivals` are not considered.
    private var base: Counter.Base? {
        switch self.content {
        case .bytes(let value): self.origin.flatMap { Counter(value, $0.time, $0.dot).base }
        case .count(let counter, _): counter.base
        }
    }

    /// The base values of this member and its `rivals` that were not removed. The list may contain duplicates.
    fileprivate var bases: [Counter.Base] {
        var all = self.rivals?.compactMap(\.base) ?? []
        if let base = self.base { all.append(base) }
        // Gyre up to 0.22.0 may have stored a base that is marked as removed. Such a base hides all earlier bases.
        let removed = all.filter(\.isOver).max { $1.isLater(than: $0) }
        return all.filter { $0.isLater(than: removed) }
    }

    /// Makes the member store exactly these base values. Its increments are added to the latest base.
    fileprivate mutating func keepOnly(bases: [Counter.Base], hasSeen: (Dot) -> Bool) {
        var rivals = self.rivals?.compactMap { $0.withoutBase(unlessIn: bases) } ?? []
        if case .count(var counter, let added) = self.content {
            let latest = bases.max { $1.isLater(than: $0) }
            // Nothing can be added to a value that is not an integer.
            if let latest, latest.value == nil, let text = rivals.last(where: { $0.origin?.dot == latest.dot }) {
                self = text
                return
            }
            counter.base = latest?.value == nil ? nil : latest
            self.content = .count(counter, adding: added)
        }
        // An earlier base counts again if the later bases are removed, so it is stored as a concurrent value.
        for base in bases where base != self.base {
            let isStored = rivals.contains { $0.base == base || $0.origin?.dot == base.dot }
            // Skip a base whose write the collection has not seen, because its dot could not be encoded.
            guard !isStored, let value = base.value, hasSeen(base.dot) else { continue }
            let origin = Collection.Origin(time: base.time, dot: base.dot)
            let rival = Self(key: self.key, content: .bytes(ByteBuffer(string: String(value))), origin: origin)
            if rival.precedes(self) { rivals.append(rival) }
        }
        self.rivals = rivals.isEmpty ? nil : rivals.sorted { $0.precedes($1) }
    }

    /// This concurrent value without its base, unless the base is in `bases`. Returns nil if nothing remains.
    private func withoutBase(unlessIn bases: [Counter.Base]) -> Self? {
        guard let base = self.base, !bases.contains(base) else { return self }
        guard case .count(var counter, let added) = self.content else { return nil }
        counter.base = nil
        var rival = self
        rival.content = .count(counter, adding: added)
        return rival
    }
}
