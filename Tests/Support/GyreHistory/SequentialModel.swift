/// The behavior of each command on a single Redis server, with which histories are compared.
extension HistoryCommand.Action {
    /// Runs the command on the value of its key. Returns nil if the command is a `require` that does not hold.
    package func apply(to value: inout HistoryValue?) -> HistoryResult? {
        switch self {
        case .get:
            return Self.readString(value)
        case .set(let text):
            value = .string(text)
            return .ok
        case .setIfAbsent(let text):
            guard value == nil else { return .null }
            value = .string(text)
            return .ok
        case .setIfPresent(let text):
            guard value != nil else { return .null }
            value = .string(text)
            return .ok
        case .delete:
            let count = value == nil ? 0 : 1
            value = nil
            return .integer(count)
        case .discard:
            value = nil
            return .ok
        case .getDelete:
            let result = Self.readString(value)
            if result != .error { value = nil }
            return result
        case .increment(let amount):
            return Self.add(amount, to: &value)
        case .decrementIfPositive:
            guard let number = Self.integer(value) else { return .error }
            return number > 0 ? Self.add(-1, to: &value) : .null
        case .push(let element):
            guard let elements = Self.elements(value) else { return .error }
            value = .list(elements + [element])
            return .integer(elements.count + 1)
        case .pop:
            guard let elements = Self.elements(value) else { return .error }
            guard let first = elements.first else { return .null }
            value = elements.count == 1 ? nil : .list(Array(elements.dropFirst()))
            return .string(first)
        case .range:
            return Self.elements(value).map(HistoryResult.list) ?? .error
        case .require(let expected):
            return value == expected ? .ok : nil
        case .exists:
            return .integer(value == nil ? 0 : 1)
        case .expire(let text):
            if value == .string(text) { value = nil }
            return .ok
        }
    }

    /// Whether the command can write its key. Whether it does may depend on the key's value.
    var mayWrite: Bool {
        switch self {
        case .get, .range, .require, .exists: false
        case .set, .setIfAbsent, .setIfPresent, .delete, .discard, .getDelete, .increment, .decrementIfPositive, .push,
            .pop, .expire:
            true
        }
    }

    /// Whether `result` shows that the command wrote its key.
    func wrote(_ result: HistoryResult) -> Bool {
        if self == .delete { return result == .integer(1) }
        return self.mayWrite && result != .null && result != .error
    }

    /// Whether `result` acknowledges a client's write command, even one that found nothing to change.
    func isAcknowledgedWrite(_ result: HistoryResult) -> Bool {
        switch self {
        case .expire: false
        // The script calls a write command only if the number is positive.
        case .decrementIfPositive: self.wrote(result)
        default: self.mayWrite && result != .error
        }
    }

    /// The value of the key after the command, if `result` determines it. The inner nil is a key that does not exist.
    func value(after result: HistoryResult) -> HistoryValue?? {
        switch (self, result) {
        case (.get, .string(let text)), (.set(let text), .ok), (.setIfAbsent(let text), .ok),
            (.setIfPresent(let text), .ok):
            .some(.string(text))
        case (.get, .null), (.setIfPresent, .null), (.delete, .integer), (.getDelete, .null), (.getDelete, .string),
            (.pop, .null), (.discard, .ok), (.exists, .integer(0)):
            .some(nil)
        case (.increment, .integer(let number)), (.decrementIfPositive, .integer(let number)):
            .some(.string(String(number)))
        case (.range, .list(let elements)):
            .some(elements.isEmpty ? nil : .list(elements))
        case (.require(let value), .ok):
            .some(value)
        default:
            .none
        }
    }

    private static func readString(_ value: HistoryValue?) -> HistoryResult {
        switch value {
        case nil: .null
        case .string(let text): .string(text)
        case .list: .error
        }
    }

    private static func elements(_ value: HistoryValue?) -> [String]? {
        switch value {
        case nil: []
        case .string: nil
        case .list(let elements): elements
        }
    }

    private static func integer(_ value: HistoryValue?) -> Int? {
        switch value {
        case nil: 0
        // Redis accepts only the canonical form, without a plus sign or leading zeros.
        case .string(let text): Int(text).flatMap { String($0) == text ? $0 : nil }
        case .list: nil
        }
    }

    private static func add(_ amount: Int, to value: inout HistoryValue?) -> HistoryResult {
        guard let sum = self.integer(value)?.addingReportingOverflow(amount), !sum.overflow else { return .error }
        value = .string(String(sum.partialValue))
        return .integer(sum.partialValue)
    }
}
