/// An invalid member record, message or configuration. The payload has the rejected value and its limit.
public enum MembershipError: Error, Hashable, Sendable {
    /// A NodeID of zero, which no node has.
    case zeroNode
    /// A name that is empty, longer than `bytesMax`, or has a byte other than `A–Z a–z 0–9 . _ -`.
    case invalidName(String, bytesMax: Int)
    /// A host that is empty, longer than `bytesMax`, or has a character that no host name or IP address can contain.
    case invalidHost(String, bytesMax: Int)
    /// Port zero, which cannot be dialled.
    case zeroPort
    /// A text field longer than its limit, in UTF-8 bytes.
    case tooLong(field: Field, bytes: Int, bytesMax: Int)
    /// A weight outside 1 to `weightMax`.
    case invalidWeight(Int, weightMax: Int)
    /// A record version or an incarnation above its limit.
    case tooHigh(field: Field, value: UInt64, valueMax: UInt64)
    /// More labels than a record may have.
    case tooManyLabels(count: Int, countMax: Int)
    /// Labels that are not sorted by name, or a name that occurs twice.
    case unsortedLabels
    /// More members than a cluster may have.
    case tooManyMembers(count: Int, countMax: Int)
    /// An option outside its range. Durations are given in milliseconds.
    case invalidOption(Field, value: Int64, least: Int64, most: Int64)

    /// Which field or option was refused.
    public enum Field: Hashable, Sendable {
        case zone, softwareVersion, label, recordVersion, incarnation
        case probeInterval, probeTimeout, suspicionTimeout, joinGrace, stateInterval, gossipInterval
        case dialDelayLeast, dialDelayMost, seedDelayMost, gossipFanOut, indirectProbes, probesPerPeriod, probeAllMax
        case suspicionFactor, localHealth
    }
}

extension MembershipError: CustomStringConvertible {
    /// An error message that states the rejected value and its limit.
    public var description: String {
        switch self {
        case .zeroNode: "a node ID must not be zero"
        case .invalidName(let name, let most):
            "invalid node name '\(name)': use 1 to \(most) letters, digits, dots, underscores or hyphens"
        case .invalidHost(let host, let most):
            "invalid host '\(host)': use a host name or IP address of at most \(most) bytes"
        case .zeroPort: "the port of a node must not be 0"
        case .tooLong(let field, let bytes, let most):
            "the \(field.words) must be at most \(most) bytes long, not \(bytes)"
        case .invalidWeight(let weight, let most): "the weight must be between 1 and \(most), not \(weight)"
        case .tooHigh(let field, let value, let most): "the \(field.words) must be at most \(most), not \(value)"
        case .tooManyLabels(let count, let most): "a node can have at most \(most) labels, not \(count)"
        case .unsortedLabels: "the labels of a node must be sorted and unique"
        case .tooManyMembers(let count, let most): "a cluster can have at most \(most) members, not \(count)"
        case .invalidOption(let field, let value, let least, let most):
            "the setting '\(field.words)' must be between \(least) and \(most), not \(value)"
        }
    }
}

extension MembershipError.Field {
    /// The name as separate words, such as "software version".
    fileprivate var words: String { "\(self)".map { $0.isUppercase ? " \($0.lowercased())" : "\($0)" }.joined() }
}
