package import GyreCausality

/// The keyspace notifications of writes that are not Redis commands.
extension KeyEvent {
    /// The event of any change of a counter.
    package static let incrementEvent = "incrby"
}

extension Collection.Kind {
    /// The event of any change of members that is not a Redis command.
    package var changeEvent: String {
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
    /// The class of the events of that type of collection.
    package init(_ kind: Collection.Kind) {
        switch kind {
        case .set: self = .set
        case .hash: self = .hash
        case .sorted: self = .sorted
        case .list: self = .list
        case .stream: self = .stream
        }
    }
}
