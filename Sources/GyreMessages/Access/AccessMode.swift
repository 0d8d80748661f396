package import GyreBase

/// Whether the cluster asks who somebody is.
package enum AccessMode: UInt8, Hashable, Comparable, Sendable, CaseIterable {
    // On the wire and on disk; never renumber. The stricter is the greater.
    /// Whoever reaches a node may do everything.
    case off = 1
    /// As `off`, but what `on` would refuse is logged.
    case audit = 2
    /// Only what a user was granted.
    case on = 3

    /// The word that people use.
    package var text: String {
        switch self {
        case .off: "off"
        case .audit: "audit"
        case .on: "on"
        }
    }

    /// Reads what `text` shows; nil for anything else.
    package init?(text: String) {
        guard let mode = Self.allCases.first(where: { $0.text == text }) else { return nil }
        self = mode
    }

    /// Stricter modes are greater.
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// The mode of the whole cluster, and which change has set it. Pure value.
package struct AccessModeRecord: Hashable, Comparable, Sendable {
    /// One more than that of the record its writer knew.
    package let counter: UInt64
    /// What is in force.
    package let mode: AccessMode
    /// The node that took the change.
    package let node: NodeID

    /// Joins the parts.
    package init(counter: UInt64, mode: AccessMode, node: NodeID) {
        self.counter = counter
        self.mode = mode
        self.node = node
    }

    /// Later records are greater. Of two that had not heard of each other the stricter is the later one: whoever is locked out by mistake
    /// notices it at once and gets in through the socket in the data directory, and whoever is let in by mistake says nothing.
    package static func < (a: Self, b: Self) -> Bool {
        (a.counter, a.mode, a.node) < (b.counter, b.mode, b.node)
    }
}

/// What a record of the table is about. The mode comes first, so that it is kept whatever users there are.
package enum AccessName: Hashable, Comparable, Sendable {
    /// The mode of the cluster.
    case mode
    /// A user.
    case user(UserName)
}

/// What every node knows of the mode, or of one user. Pure value.
package enum AccessRecord: Hashable, Sendable {
    /// The mode of the cluster.
    case mode(AccessModeRecord)
    /// A user.
    case user(UserRecord)
}

extension AccessRecord: GossipedRecord {
    /// All users and the mode.
    package static let countMax = UserRecord.countMax + 1
    /// The fewest bytes of a record: an empty name, counter, mode, node.
    package static let encodedBytesMin = 1 + 1 + 1 + 8
    /// What is wrong with records that are not sorted by name.
    package static let disorder = DecodeError.invalid(field: "user order")

    /// What it is about.
    package var name: AccessName {
        switch self {
        case .mode: .mode
        case .user(let record): .user(record.name)
        }
    }

    /// What both records say together.
    package func merged(with other: AccessRecord) -> AccessRecord {
        switch (self, other) {
        case (.mode(let mine), .mode(let theirs)): .mode(max(mine, theirs))
        case (.user(let mine), .user(let theirs)): .user(mine.merged(with: theirs))
        case (.mode, .user), (.user, .mode): self
        }
    }
}
