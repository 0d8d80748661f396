import GyreCausality

/// How a command has affected a collection.
enum MembersEffect {
    case unchanged
    /// No live member is left.
    case emptied
    case changed(hasPut: Bool, hasShrunk: Bool)
}

extension Collection {
    /// A size that every removal lowers. Lists use their length, because a pop may not shrink a long list's record.
    private var extent: Int { self.kind == .list ? self.length : self.bytes }

    /// Lets `body` change the collection in place.
    mutating func apply<Result>(_ body: (inout Collection) -> Result, at now: UInt64) -> (Result, MembersEffect) {
        let before = (changeCount: self.changeCount, putCount: self.putCount, extent: self.extent)
        let result = body(&self)
        if self.changeCount == before.changeCount { return (result, .unchanged) }
        if self.isEmpty(at: now) { return (result, .emptied) }
        return (result, .changed(hasPut: self.putCount != before.putCount, hasShrunk: self.extent < before.extent))
    }
}
