/// Which limit a request has exceeded. On the wire; never renumber.
public enum Limit: UInt8, Hashable, Sendable, CaseIterable {
    case valueBytes = 1
    case collectionBytes = 2
    /// The size of a key with all its siblings.
    case recordBytes = 3
    case transactionBytes = 4
    /// The size of a request or a response.
    case messageBytes = 5
    case siblings = 6
    case metadataFields = 7
    case transactionKeys = 8
    case users = 9

    /// What the limit counts, in the plural.
    public var unit: String {
        switch self {
        case .valueBytes, .collectionBytes, .recordBytes, .transactionBytes, .messageBytes: "bytes"
        case .siblings: "siblings"
        case .metadataFields: "metadata fields"
        case .transactionKeys: "keys"
        case .users: "users"
        }
    }
}
