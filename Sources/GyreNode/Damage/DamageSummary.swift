public import GyreBase

/// What a node's store has lost and not yet recovered.
public struct DamageSummary: Hashable, Sendable {
    /// The token ranges from which records may be missing, in ascending order.
    public var ranges: [ClosedRange<Token>] = []
    /// The keys whose records are corrupt, in storage order.
    public var corruptKeys: [ObjectName] = []
    /// The keys in `ranges` of which a salvage has kept a record that may be outdated, in storage order.
    public var suspectKeys: [ObjectName] = []
    /// Whether the store was kept although it is an outdated copy.
    public var mayHaveRevived = false

    /// Whether there is nothing to report.
    public var isEmpty: Bool { self == DamageSummary() }
}
