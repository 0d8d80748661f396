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

    /// What a node's own status counters say about it.
    public init(_ counters: [NodeStatus.Counter]) {
        self = []
        for counter in counters where counter.value > 0 {
            switch counter.name {
            case NodeStatus.storeDamaged: self.insert(.damagedFile)
            case NodeStatus.storeVerifying: self.insert(.verifying)
            case NodeStatus.gapLeaves, NodeStatus.corruptKeys: self.insert(.lostRecords)
            case NodeStatus.storeOutdated: self.insert(.outdated)
            case NodeStatus.rebuildingDisk: self.insert(.rebuilding)
            case NodeStatus.catchingUp: self.insert(.catchingUp)
            case NodeStatus.unsavedFile: self.insert(.unsavedFile)
            default: break
            }
        }
    }
}

extension NodeStatus {
    /// The counter that is 1 while the node rebuilds a lost disk.
    public static let rebuildingDisk = "rebuilding_disk"
    /// The counter that is 1 while the node knows that other nodes have writes for it.
    public static let catchingUp = "catching_up"
    /// The counter that is 1 while only the node's process has the contents of a deleted file.
    public static let unsavedFile = "unsaved_file"
    /// The prefix of the counter that is 1 while the node has a lasting backlog for another. That node's ID follows.
    public static let backlogPrefix = "backlog_for_"

    /// What the node knows that it lacks.
    public var shortfall: Shortfall { Shortfall(self.counters) }
}
