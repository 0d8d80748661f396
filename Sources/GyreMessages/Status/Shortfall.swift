/// The reasons why a replica may lack acknowledged writes. `gyre status`, `gyre can-stop`, `gyre export`, the decision to
/// rebuild a store, and the metrics behind the alerts all use this one description.
public struct Shortfall: OptionSet, Hashable, Sendable {
    /// A table or the manifest is damaged, and has not been salvaged yet.
    public static let damagedFile = Self(rawValue: 1 << 0)
    /// The node is searching its store for lost records.
    public static let verifying = Self(rawValue: 1 << 1)
    /// The node has gaps or corrupt records.
    public static let lostRecords = Self(rawValue: 1 << 2)
    /// The store was kept although it is an outdated copy.
    public static let outdated = Self(rawValue: 1 << 3)
    /// The node is rebuilding a lost disk.
    public static let rebuilding = Self(rawValue: 1 << 4)
    /// Other nodes have yet to deliver writes that the node has missed.
    public static let catchingUp = Self(rawValue: 1 << 5)
    /// A file of the store was deleted and cannot be written again, so its contents end with the process.
    public static let unsavedFile = Self(rawValue: 1 << 6)

    /// The store is known to be damaged.
    public static let damage: Self = [.damagedFile, .verifying, .lostRecords, .unsavedFile]

    public let rawValue: UInt8

    public init(rawValue: UInt8) { self.rawValue = rawValue }
}

extension NodeStatus.Damage {
    /// What the node knows that it lacks.
    public var shortfall: Shortfall {
        let causes: [(applies: Bool, Shortfall)] = [
            (self.hasDamagedFile, .damagedFile), (self.isVerifying, .verifying),
            (self.gapLeaves > 0 || self.corruptKeys > 0, .lostRecords), (self.isOutdated, .outdated),
            (self.isRebuilding, .rebuilding), (self.isCatchingUp, .catchingUp), (self.hasUnsavedFile, .unsavedFile),
        ]
        return Shortfall(causes.filter(\.applies).map(\.1))
    }
}
