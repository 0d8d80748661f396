public import GyreBase

/// A node's role in the cluster. Only the node itself or an operator changes it.
///
/// The raw values are sent and stored. Never renumber them.
public enum MemberState: UInt8, Hashable, Sendable, CaseIterable {
    /// The node has started but has not contacted the cluster yet. It owns no partitions.
    case joining = 1
    /// Owns its share of the ring.
    case normal = 2
    /// The node is handing over its partitions, and still owns them.
    case leaving = 3
    /// The node is permanently banned.
    case removed = 4

    /// Whether a member in this state has a share of the ring.
    public var ownsRanges: Bool { self == .normal || self == .leaving }
}

/// The cluster's opinion on whether a node is reachable. A change of liveness never moves partitions.
///
/// Within one incarnation, the higher value wins (SWIM §4.2). The raw values are sent and stored. Never renumber them.
public enum Liveness: UInt8, Hashable, Comparable, Sendable, CaseIterable {
    /// The node answers probes.
    case alive = 1
    /// The node failed a probe, and has `suspicionTimeout` to refute the suspicion.
    case suspect = 2
    /// The node did not refute a suspicion in time, or announced that it is stopping.
    case dead = 3

    /// Orders from `alive` to `dead`.
    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

/// A name and a value that an operator attaches to a node.
public struct MemberLabel: Hashable, Comparable, Sendable {
    /// Unique within one record.
    public let name: String
    /// Free text.
    public let value: String

    public init(name: String, value: String) {
        self.name = name
        self.value = value
    }

    /// By name, then by value.
    public static func < (a: Self, b: Self) -> Bool { (a.name, a.value) < (b.name, b.value) }
}

/// The information about one member that is gossiped, exchanged in full states, and stored on disk.
///
/// A record has two halves, which merge independently. The *description* is every field that `recordVersion` covers,
/// and only the member itself writes it. The *opinion* is `incarnation` and `liveness`, and any node can write it.
/// `merged(with:)` is commutative, associative and idempotent, so records may arrive in any order and any number of
/// times. Safe to use from any thread.
public struct MemberRecord: Hashable, Sendable {
    /// The longest name in bytes.
    public static let nameBytesMax = 64
    /// The longest zone in UTF-8 bytes.
    public static let zoneBytesMax = 64
    /// The longest software version in UTF-8 bytes.
    public static let softwareVersionBytesMax = 64
    /// The highest weight.
    public static let weightMax = 1_000
    /// The maximum number of labels.
    public static let labelsMax = 16
    /// The longest label in UTF-8 bytes, name and value together.
    public static let labelBytesMax = 128
    /// The highest record version and incarnation. Normal increments never reach it, and a forged value stays far from
    /// overflow.
    public static let counterMax: UInt64 = 1 << 62

    /// The node that the record describes.
    public let node: NodeID
    /// The node's human-readable name.
    public var name: String
    /// The address at which peers connect to the node.
    public var address: PeerAddress
    /// The node's failure domain. Empty if the cluster has only one.
    public var zone: String
    /// The node's relative share of the ring, from 1 to 1,000.
    public var weight: Int
    /// The node's role in the cluster. `removed` wins a merge regardless of the record version.
    public var state: MemberState
    /// The node increments this whenever it changes the fields above, `softwareVersion` or `labels`.
    public var recordVersion: UInt64
    /// The node increments this at every start, and to refute an opinion about itself (SWIM §4.2).
    public var incarnation: UInt64
    /// The node's liveness in `incarnation`.
    public var liveness: Liveness
    /// The version of Gyre that the node runs.
    public var softwareVersion: String
    /// The node's labels, sorted by name.
    public var labels: [MemberLabel]

    /// Does not validate the fields. Call `validated()` on records from external sources.
    public init(
        node: NodeID,
        name: String,
        address: PeerAddress,
        zone: String = "",
        weight: Int = 1,
        state: MemberState = .joining,
        recordVersion: UInt64 = 1,
        incarnation: UInt64 = 1,
        liveness: Liveness = .alive,
        softwareVersion: String = "",
        labels: [MemberLabel] = []
    ) {
        self.node = node
        self.name = name
        self.address = address
        self.zone = zone
        self.weight = weight
        self.state = state
        self.recordVersion = recordVersion
        self.incarnation = incarnation
        self.liveness = liveness
        self.softwareVersion = softwareVersion
        self.labels = labels.sorted()
    }

    /// Returns the record, or throws if a field is outside its limits.
    public func validated() throws(MembershipError) -> MemberRecord {
        guard self.node.rawValue != 0 else { throw .zeroNode }
        guard MemberRecord.isName(self.name) else {
            throw .invalidName(self.name, bytesMax: MemberRecord.nameBytesMax)
        }
        guard PeerAddress.isHost(self.address.host) else {
            throw .invalidHost(self.address.host, bytesMax: PeerAddress.hostBytesMax)
        }
        guard self.address.port != 0 else { throw .zeroPort }
        try MemberRecord.limit(self.zone.utf8.count, of: .zone, to: MemberRecord.zoneBytesMax)
        try MemberRecord.limit(
            self.softwareVersion.utf8.count,
            of: .softwareVersion,
            to: MemberRecord.softwareVersionBytesMax
        )
        guard (1...MemberRecord.weightMax).contains(self.weight) else {
            throw .invalidWeight(self.weight, weightMax: MemberRecord.weightMax)
        }
        guard self.recordVersion <= MemberRecord.counterMax else {
            throw .tooHigh(field: .recordVersion, value: self.recordVersion, valueMax: MemberRecord.counterMax)
        }
        guard self.incarnation <= MemberRecord.counterMax else {
            throw .tooHigh(field: .incarnation, value: self.incarnation, valueMax: MemberRecord.counterMax)
        }
        guard self.labels.count <= MemberRecord.labelsMax else {
            throw .tooManyLabels(count: self.labels.count, countMax: MemberRecord.labelsMax)
        }
        for label in self.labels {
            try MemberRecord.limit(
                label.name.utf8.count + label.value.utf8.count,
                of: .label,
                to: MemberRecord.labelBytesMax
            )
        }
        guard zip(self.labels, self.labels.dropFirst()).allSatisfy({ $0.name < $1.name }) else {
            throw .unsortedLabels
        }
        return self
    }

    /// Whether `text` can be the name of a node: 1 to 64 bytes of `A–Z a–z 0–9 . _ -`.
    public static func isName(_ text: String) -> Bool {
        (1...MemberRecord.nameBytesMax).contains(text.utf8.count)
            && text.utf8.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"): true
                case UInt8(ascii: "0")...UInt8(ascii: "9"): true
                case UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "-"): true
                default: false
                }
            }
    }

    private static func limit(_ bytes: Int, of field: MembershipError.Field, to bytesMax: Int) throws(MembershipError) {
        guard bytes <= bytesMax else { throw .tooLong(field: field, bytes: bytes, bytesMax: bytesMax) }
    }
}
