package import GyreBase

/// The scope of a repair. By default, it covers all data.
public struct RepairOptions: Hashable, Sendable {
    /// Limits the repair to this partition.
    public var partition: Int?
    /// Limits the repair to the keys of this bucket. The name must have 1 to 255 UTF-8 bytes.
    public var bucket: String?
    /// Limits the repair to comparisons that involve the node with this name or ID.
    public var node: String?
    /// Whether to only compare and count, without changing anything.
    public var isDry = false

    /// Creates options that cover all data.
    public init() {}
}

/// Identifies a repair by its coordinator and a number.
public struct RepairID: Hashable, Sendable, CustomStringConvertible {
    /// The node that coordinates the repair. Only this node can report its progress.
    package let node: NodeID
    /// A random number that identifies the repair on its coordinator.
    package let number: UInt64

    package init(node: NodeID, number: UInt64) {
        self.node = node
        self.number = number
    }

    /// Parses the `text` of a repair ID.
    ///
    /// - Throws: `badRequest` if `text` is not a valid repair ID.
    public init(text: String) throws(GyreError) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, parts.allSatisfy({ $0.utf8.count == 16 && $0.utf8.allSatisfy(Self.isDigit) }),
            let node = NodeID(hexadecimal: parts[0]), let number = UInt64(parts[1], radix: 16)
        else {
            throw GyreError(
                .badRequest, "invalid repair ID '\(text.prefix(40))'",
                try: "use the text of an ID returned by startRepair",
                command: "use the ID that 'gyre repair' printed")
        }
        self.init(node: node, number: number)
    }

    /// The node ID and the number, each as sixteen hexadecimal digits, separated by a dash.
    public var text: String { "\(self.node)-\(hexadecimal(self.number))" }

    /// The same as `text`.
    public var description: String { self.text }

    private static func isDigit(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains(byte)
    }
}

/// The progress of a repair, summed over all nodes.
///
/// A comparison covers one partition on two of its owners. With N = 3, each partition needs up to three comparisons.
public struct RepairProgress: Hashable, Sendable {
    /// The ID of the repair.
    public let id: RepairID
    /// Whether the repair has ended, because it finished, was cancelled, or could not continue.
    public let isOver: Bool
    /// The total number of planned comparisons.
    public let planned: UInt64
    /// The number of completed comparisons.
    public let compared: UInt64
    /// Comparisons in which nothing differed.
    public let inSync: UInt64
    /// Comparisons that could not be done, because an owner could not be reached or failed.
    public let failed: UInt64
    /// Keys that differed.
    public let keysDiffering: UInt64
    /// The number of keys that were repaired.
    public let keysRepaired: UInt64
    /// The number of bytes that the repair has sent in both directions.
    public let bytesSent: UInt64
    /// The sum of the roots of all Merkle trees when the repair began. It equals `rootsAfter` if nothing has changed
    /// since.
    public let rootsBefore: UInt64
    /// The current sum of the roots of all Merkle trees.
    public let rootsAfter: UInt64
    /// Names of nodes that should take part and cannot be reached.
    public let silent: [String]

    /// Whether the repair has ended and completed every planned comparison.
    public var isComplete: Bool {
        self.isOver && self.silent.isEmpty && self.failed == 0 && self.compared >= self.planned
    }
}
