package import GyreBase
package import GyreCausality
import GyreExecutor
import GyreMessages

extension GetResult {
    /// Creates the result of a get from the visible siblings of a key.
    package init(shown siblings: Siblings, of name: ObjectName, decoder: (any ValueDecoder)? = nil) {
        self.init(
            context: CausalContext(siblings.context, of: name),
            siblings: siblings.versions.map { Sibling($0, decoder: decoder) })
    }
}

extension StoredCollection {
    /// The members at `now` (milliseconds since 1970); nil unless every sibling is a collection.
    package init?(shown siblings: Siblings, at now: UInt64) {
        guard siblings.versions.allSatisfy({ $0.collectionKind != nil }),
            let latest = siblings.showingLatest().versions.first, let all = Collection(latest)
        else { return nil }
        self.init(MemberListing(all, at: now))
    }
}
