/// The value of a key. A key that does not exist has no value, and a list is never empty.
package enum HistoryValue: Hashable, Sendable {
    case string(String)
    case list([String])
}

/// The reply to one command.
package enum HistoryResult: Hashable, Sendable {
    case ok
    case null
    case integer(Int)
    case string(String)
    case list([String])
    /// The command does not apply to the value: the type is wrong, or the value is not an integer.
    case error
}

/// A Redis command on one key. `MGET`, `MSET` and transactions are operations with several commands.
package struct HistoryCommand: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        /// `GET` replies with a string or null.
        case get
        /// `SET` replies with OK.
        case set(String)
        /// `SET … NX` replies with OK or null.
        case setIfAbsent(String)
        /// `SET … XX` replies with OK or null.
        case setIfPresent(String)
        /// `DEL` replies with 0 or 1.
        case delete
        /// A delete of the native protocol replies with OK, whether or not the key existed.
        case discard
        /// `GETDEL` replies with a string or null.
        case getDelete
        /// `INCRBY` replies with the new value.
        case increment(by: Int)
        /// A script that decrements a positive integer and replies with the new value, and otherwise replies with null.
        case decrementIfPositive
        /// `RPUSH` replies with the new length.
        case push(String)
        /// `LPOP` replies with a string or null.
        case pop
        /// `LRANGE key 0 -1` replies with a list.
        case range
        /// The value that a client read after `WATCH`, or nil if the key did not exist. The whole operation can take
        /// effect only while the key has this value. The result is OK.
        case require(HistoryValue?)
        /// `EXISTS` replies with 0 or 1.
        case exists
        /// The end of a TTL, which removes the key if it still has this value. The result is OK.
        case expire(String)
    }

    package let key: String
    package let action: Action

    package init(_ key: String, _ action: Action) {
        self.key = key
        self.action = action
    }
}

extension HistoryCommand: CustomStringConvertible {
    package var description: String {
        switch self.action {
        case .get: "GET \(self.key)"
        case .set(let text): "SET \(self.key) \(text)"
        case .setIfAbsent(let text): "SET \(self.key) \(text) NX"
        case .setIfPresent(let text): "SET \(self.key) \(text) XX"
        case .delete: "DEL \(self.key)"
        case .discard: "delete \(self.key)"
        case .getDelete: "GETDEL \(self.key)"
        case .increment(let amount): "INCRBY \(self.key) \(amount)"
        case .decrementIfPositive: "DECR \(self.key) if positive"
        case .push(let element): "RPUSH \(self.key) \(element)"
        case .pop: "LPOP \(self.key)"
        case .exists: "EXISTS \(self.key)"
        case .expire(let text): "expire \(self.key) if \(text)"
        case .range: "LRANGE \(self.key) 0 -1"
        case .require(let value): "WATCH \(self.key) = \(value?.description ?? "nil")"
        }
    }
}

extension HistoryValue: CustomStringConvertible {
    package var description: String {
        switch self {
        case .string(let text): text
        case .list(let elements): "[\(elements.joined(separator: " "))]"
        }
    }
}

extension HistoryResult: CustomStringConvertible {
    package var description: String {
        switch self {
        case .ok: "OK"
        case .null: "nil"
        case .integer(let number): String(number)
        case .string(let text): text
        case .list(let elements): HistoryValue.list(elements).description
        case .error: "error"
        }
    }
}
