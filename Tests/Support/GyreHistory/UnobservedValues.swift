/// Replaces all values that no client has seen with one placeholder.
///
/// No reply distinguishes such values, so the verdict stays the same. Most writes with an unknown outcome never take
/// effect, so their values are never seen. The placeholder makes these writes identical, and the search then tries one
/// of them instead of every subset.
struct UnobservedValues {
    private var observed: Set<String> = []
    /// An integer in one of these keys can be observed indirectly, through the result of an addition.
    private var arithmeticKeys: Set<String> = []
    private var placeholder = "?"

    init(_ operations: [HistoryOperation]) {
        for operation in operations {
            for command in operation.commands {
                switch command.action {
                case .increment, .decrementIfPositive: self.arithmeticKeys.insert(command.key)
                case .require(.string(let text)), .expire(let text): self.observed.insert(text)
                case .require(.list(let elements)): self.observed.formUnion(elements)
                default: break
                }
            }
            for result in operation.results ?? [] {
                switch result {
                case .string(let text): self.observed.insert(text)
                case .list(let elements): self.observed.formUnion(elements)
                case .ok, .null, .integer, .error: break
                }
            }
        }
        while self.observed.contains(self.placeholder) { self.placeholder += "?" }
    }

    func writesObservedValue(_ command: HistoryCommand) -> Bool {
        switch command.action {
        case .set(let text), .setIfAbsent(let text), .setIfPresent(let text), .push(let text):
            self.observed.contains(text)
        default:
            false
        }
    }

    /// Whether the command is a plain `SET` of a value that no client has seen.
    func isUnseenSet(_ command: HistoryCommand) -> Bool { self.simplify(command) == .set(self.placeholder) }

    func simplify(_ command: HistoryCommand) -> HistoryCommand.Action {
        switch command.action {
        case .set(let text): .set(self.simplify(text, in: command.key))
        case .setIfAbsent(let text): .setIfAbsent(self.simplify(text, in: command.key))
        case .setIfPresent(let text): .setIfPresent(self.simplify(text, in: command.key))
        case .push(let element): .push(self.observed.contains(element) ? element : self.placeholder)
        default: command.action
        }
    }

    private func simplify(_ text: String, in key: String) -> String {
        let isObservable = self.observed.contains(text) || (self.arithmeticKeys.contains(key) && Int(text) != nil)
        return isObservable ? text : self.placeholder
    }
}
