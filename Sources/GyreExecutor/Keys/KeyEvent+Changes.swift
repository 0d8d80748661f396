public import GyreCausality

/// The keyspace notifications of writes that are not Redis commands.
extension KeyEvent {
    /// The event name for any change to a counter.
    public static let incrementEvent = "incrby"
}

extension Collection.Kind {
    /// The event name for any change to the members that is not made by a Redis command.
    public var changeEvent: String {
        switch self {
        case .set: "sadd"
        case .hash: "hset"
        case .sorted: "zadd"
        case .list: "rpush"
        case .stream: "xadd"
        }
    }
}

extension KeyEvent.Class {
    /// The event class for a type of collection.
    public init(_ kind: Collection.Kind) {
        switch kind {
        case .set: self = .set
        case .hash: self = .hash
        case .sorted: self = .sorted
        case .list: self = .list
        case .stream: self = .stream
        }
    }
}
