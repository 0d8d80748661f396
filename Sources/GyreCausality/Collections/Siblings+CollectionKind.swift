public import GyreBase

extension Siblings {
    /// The type of the collection that a reader sees; nil if there are no versions, or if one is a plain value.
    public var collectionKind: Collection.Kind? {
        guard self.versions.allSatisfy({ $0.collectionKind != nil }) else { return nil }
        return self.versions.max { ($0.time, $0.dot) < ($1.time, $1.dot) }?.collectionKind
    }

    /// Whether the key is a collection that has no members at `now`, and therefore does not exist.
    public func isEmptyCollection(at now: WallTime) -> Bool {
        guard let kind = self.collectionKind, kind != .stream, let latest = self.showingLatest().versions.first else {
            return false
        }
        return Collection(latest)?.isEmpty(at: now.milliseconds) ?? false
    }
}
