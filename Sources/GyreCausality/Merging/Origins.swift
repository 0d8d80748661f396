public import GyreBase
import NIOCore

extension Version {
    /// The dots of the writes that created this value (docs/internals/repair.md#clearing-a-bucket). A version that did
    /// not build on another one is its own origin.
    public var origins: [Dot] {
        guard var field = self.metadata.control(.origin).map(ByteReader.init) else { return [self.dot] }
        var origins: [Dot] = []
        while let origin = try? VersionVector.readEntry(from: &field, after: origins.last) { origins.append(origin) }
        return origins.isEmpty ? [self.dot] : origins
    }

    /// A copy with the `origin` field of `put`, if that has one.
    public func keepingOrigins(of put: Version) -> Version {
        guard let field = put.metadata.control(.origin) else { return self }
        return self.with(metadata: self.metadata.replacing([.origin], by: [(.origin, field)]), value: self.value)
    }
}

extension VersionMetadata {
    /// A copy for a put that builds on `versions`, and that `Heads.prepare` will not complete.
    public func inheritingOrigins(of versions: [Version], at now: WallTime) -> VersionMetadata {
        let heads = Heads(versions, at: now)
        return heads.exists ? self.replacing([.origin], by: [(.origin, heads.originField)]) : self
    }
}

extension Heads {
    /// The origins of the visible value.
    var origins: [Dot] {
        let base = self.counter.livingBase
        return self.all.filter(\.isLive).flatMap { head in
            // A concurrent `SET` has replaced what this head built on, and only its increments remain.
            base != nil && head.counter.base?.dot != base?.dot ? [head.version.dot] : head.version.origins
        }
    }

    /// The `origin` field of a write that builds on the visible value.
    var originField: ByteBuffer {
        if self.all.count == 1, let field = self.all[0].version.metadata.control(.origin) { return field }
        var writer = ByteWriter()
        var previous: NodeID?
        // If any origin of an author precedes a cutoff, its lowest one does. The field thus never outgrows the context.
        for origin in self.origins.sorted() where origin.node != previous {
            writer.writeInteger(origin.node.rawValue)
            writer.writeVarint(origin.counter)
            previous = origin.node
        }
        return writer.finish()
    }
}
