import GyreBase

/// Keys that are linked by multi-key operations or pipelines, and all operations on these keys.
///
/// Linearizability is a local property, so a history is correct if and only if each of its groups is correct.
struct KeyGroup {
    /// The keys of the group, in ascending order.
    let keys: [String]
    let initialValues: [String: HistoryValue]
    let operations: [HistoryOperation]

    /// Splits a history into groups, in the order of their first keys.
    static func split(_ history: [HistoryOperation], initialValues: [String: HistoryValue]) -> [KeyGroup] {
        let operations = history.filter(\.isRelevant)
        var parents: [String: String] = [:]
        func root(_ key: String) -> String {
            var key = key
            while let parent = parents[key] { key = parent }
            return key
        }
        let pipelines = Dictionary(grouping: operations.filter { $0.place != nil }, by: \.place?.pipeline)
        for commands in operations.map(\.commands) + pipelines.values.map({ $0.flatMap(\.commands) })
        where commands.count > 1 {
            let roots = Set(commands.map { root($0.key) }).sorted()
            for other in roots.dropFirst() { parents[other] = roots[0] }
        }
        let groups = Dictionary(grouping: operations) { root($0.commands[0].key) }
        return groups.sorted { $0.key < $1.key }.map { _, operations in
            let keys = Set(operations.flatMap { $0.commands.map(\.key) }).sorted()
            return KeyGroup(keys: keys, initialValues: initialValues, operations: operations)
        }
    }

    /// The history as it was known at `instant`: later operations are dropped, and unfinished ones get an unknown
    /// outcome. If this history has no valid order, the whole history has none either.
    func truncated(at instant: Instant) -> KeyGroup {
        let operations = self.operations.filter { $0.began <= instant }.map { operation in
            operation.ended > instant ? operation.withUnknownOutcome : operation
        }
        return KeyGroup(keys: self.keys, initialValues: self.initialValues, operations: operations.filter(\.isRelevant))
    }

    /// Returns the *anchors* that ended before `instant`, latest first. An anchor is a completed operation whose
    /// results reveal the values of all keys, so a search can start from it.
    func anchors(before instant: Instant) -> [HistoryOperation] {
        let anchors = self.operations.filter { $0.ended < instant && self.values(after: $0) != nil }
        return anchors.sorted { $0.ended > $1.ended }
    }

    /// The part of the history that can follow `anchor`. If that part has no valid order, neither has the whole.
    ///
    /// An operation that overlaps the anchor may have preceded it, so its outcome becomes unknown.
    func suffix(after anchor: HistoryOperation) -> KeyGroup {
        guard let values = self.values(after: anchor) else {
            preconditionFailure("an anchor determines the values of all keys")
        }
        // The latest writes fence most operations. Searching from the oldest would take quadratic time.
        let earlier = [anchor] + self.operations.filter { $0.results != nil && $0.ended < anchor.began }.reversed()
        let operations = self.operations.compactMap { operation -> HistoryOperation? in
            if operation.results == nil {
                let canBeFenced = operation.outcome == .unknown(isFenced: true)
                return canBeFenced && earlier.contains(where: operation.isFenced) ? nil : operation
            }
            if operation.ended < anchor.began { return nil }
            return operation.began > anchor.ended ? operation : operation.withUnknownOutcome
        }
        return KeyGroup(keys: self.keys, initialValues: values, operations: operations.filter(\.isRelevant))
    }

    /// The values of the existing keys right after `operation`. Nil unless its results reveal the state of every key in
    /// the group.
    private func values(after operation: HistoryOperation) -> [String: HistoryValue]? {
        guard let results = operation.results else { return nil }
        var known: [String: HistoryValue?] = [:]
        for (command, result) in zip(operation.commands, results) {
            known[command.key] = command.action.value(after: result)
        }
        return known.count == self.keys.count ? known.compactMapValues { $0 } : nil
    }
}
