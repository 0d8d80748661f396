import GyreBase
package import GyreCausality

extension VersionVector {
    /// The context of a tombstone that only stores a ballot for a missing strict key (docs/internals/strict-keys.md).
    ///
    /// A record needs a context, and this one covers no write. Clients are shown an empty context instead. The author ID
    /// is "absence" and a zero byte in ASCII, and is stored on disk, so it must never change.
    package static let ofAbsence = VersionVector([Dot(node: NodeID(rawValue: 0x6162_7365_6E63_6500), counter: 1)])
}
