public import GyreBase

/// Whether the cluster requires authentication and enforces permissions.
public enum AccessMode: UInt8, Codable, Hashable, Comparable, Sendable, CaseIterable {
    // On the wire and on disk; never renumber. Stricter modes have greater values.
    /// Any client that can reach a node may do everything.
    case off = 1
    /// Like `off`, but requests that `on` would deny are logged.
    case audit = 2
    /// Users may do only what their grants allow.
    case on = 3

    /// The name of the mode in commands and output.
    public var text: String {
        switch self {
        case .off: "off"
        case .audit: "audit"
        case .on: "on"
        }
    }

    /// Parses the `text` of a mode. Returns nil if it is invalid.
    public init?(text: String) {
        guard let mode = Self.allCases.first(where: { $0.text == text }) else { return nil }
        self = mode
    }

    /// Stricter modes are greater.
    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// The access mode of the cluster, with the version of the change that set it.
public struct AccessModeRecord: Hashable, Comparable, Sendable {
    /// One more than the counter of the record that this one replaces.
    public let counter: UInt64
    public let mode: AccessMode
    /// The node that accepted the change.
    public let node: NodeID

    public init(counter: UInt64, mode: AccessMode, node: NodeID) {
        self.counter = counter
        self.mode = mode
        self.node = node
    }

    /// Later records are greater. Of two concurrent records, the stricter mode wins. An accidental lockout is noticed
    /// at once and can be fixed through the socket in the data directory, whereas accidental open access goes
    /// unnoticed.
    public static func < (a: Self, b: Self) -> Bool {
        (a.counter, a.mode, a.node) < (b.counter, b.mode, b.node)
    }
}

/// The key of a record in the access table. `mode` sorts first, so that the limit on the table's size never drops it.
public enum AccessName: Hashable, Comparable, Sendable {
    /// The mode of the cluster.
    case mode
    /// A user.
    case user(UserName)
}

/// An entry of the access table that every node stores: the mode, or one user.
public enum AccessRecord: Hashable, Sendable {
    /// The mode of the cluster.
    case mode(AccessModeRecord)
    /// A user.
    case user(UserRecord)
}

extension AccessRecord: GossipedRecord {
    /// The maximum number of users, plus one record for the mode.
    public static let countMax = UserRecord.countMax + 1
    /// The minimum encoded size of a record: an empty name, the counter, the mode and the node.
    public static let encodedBytesMin = 1 + 1 + 1 + 8
    /// The error for records that are not sorted by name.
    public static let disorder = DecodeError.invalid(field: "user order")

    public var name: AccessName {
        switch self {
        case .mode: .mode
        case .user(let record): .user(record.name)
        }
    }

    public var isRemovable: Bool { self.name != .mode }

    public var isRemoved: Bool {
        switch self {
        case .mode: false
        case .user(let record): record.rights.isRemoved
        }
    }

    /// Merges two records that have the same name.
    public func merged(with other: AccessRecord) -> AccessRecord {
        switch (self, other) {
        case (.mode(let mine), .mode(let theirs)): .mode(max(mine, theirs))
        case (.user(let mine), .user(let theirs)): .user(mine.merged(with: theirs))
        case (.mode, .user), (.user, .mode): self
        }
    }
}
