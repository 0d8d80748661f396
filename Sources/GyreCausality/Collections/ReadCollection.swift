package import GyreBase
package import NIOCore

/// A collection between being read and being written back. Pure value.
package struct ReadCollection: Sendable {
    package var all: Collection
    /// What the reader was shown; the put that follows has seen it.
    package let context: VersionVector
    /// When it was read, in milliseconds since 1970.
    package let now: UInt64
    /// How long it still lives, in milliseconds; nil for ever.
    package let left: UInt64?

    /// One that is not there yet.
    package init(_ kind: Collection.Kind, _ context: VersionVector, at now: WallTime) {
        (self.all, self.context, self.now, self.left) = (Collection(kind), context, now.milliseconds, nil)
    }

    /// Nil where there is a value of another type.
    package init?(_ siblings: Siblings, at now: WallTime) {
        guard let latest = siblings.showingLatest().versions.first, let all = Collection(latest) else { return nil }
        (self.all, self.context, self.now) = (all, siblings.context, now.milliseconds)
        self.left = latest.expiry.map { max(1, $0.milliseconds - min($0.milliseconds, now.milliseconds)) }
    }

    /// What a put stores; one without members is deleted.
    package var written: (value: ByteBuffer, metadata: VersionMetadata) {
        var seen = self.all
        seen.see(self.context)
        return (seen.encoded, seen.isEmpty ? Tally.ending(seen.kind) : seen.kind.metadata)
    }
}
