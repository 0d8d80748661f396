import GyreBase
public import GyreCausality

extension VersionVector {
    /// The context of a tombstone that exists only to store the ballot of a strict key without a value
    /// (docs/internals/strict-keys.md).
    ///
    /// Every record needs a context, so this one has a placeholder dot that covers no real write. Clients are shown an
    /// empty context instead. The dot's node ID is "absence" and a zero byte in ASCII. It is stored on disk, so it must
    /// never change.
    public static let ofAbsence = VersionVector([Dot(node: NodeID(rawValue: 0x6162_7365_6E63_6500), counter: 1)])
}
