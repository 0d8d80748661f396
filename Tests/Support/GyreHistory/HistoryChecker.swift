import GyreBase

/// Checks that a history of Redis commands is linearizable, and that its transactions are strictly serializable.
///
/// Keys that appear in one operation are checked together, and the cost grows quickly with the number of concurrent
/// writes in such a group. A workload should therefore use small groups of keys and write each value only once.
package struct HistoryChecker: Sendable {
    package static let defaultStepsMax = 2_000_000

    /// After this many steps without progress, the checker looks for a violation near the first unexplained operation.
    private static let firstStalledStepsMax = 20_000

    private let initialValues: [String: HistoryValue]
    private let stepsMax: Int

    /// - Parameters:
    ///   - initialValues: The keys that exist before the first operation.
    ///   - stepsMax: Limits the time and memory of the search for each group of keys.
    package init(initialValues: [String: HistoryValue] = [:], stepsMax: Int = HistoryChecker.defaultStepsMax) {
        self.initialValues = initialValues
        self.stepsMax = stepsMax
    }

    /// Returns one finding for each group of keys that is incorrect or undecided. The result is empty only if a valid
    /// order was found for every group.
    package func check(_ history: [HistoryOperation]) -> [HistoryFinding] {
        KeyGroup.split(history, initialValues: self.initialValues).compactMap(self.check)
    }

    private func check(_ group: KeyGroup) -> HistoryFinding? {
        var search = OrderSearch(group)
        var stalledStepsMax = min(Self.firstStalledStepsMax, self.stepsMax)
        while true {
            switch search.run(stepsMax: self.stepsMax, stalledStepsMax: stalledStepsMax) {
            case .found:
                return nil
            case .impossible(let blocked):
                return Self.refuteSuffix(of: group, before: blocked, stepsMax: stalledStepsMax)
                    ?? HistoryFinding(.violation, in: group, blocked: blocked)
            case .gaveUp(let blocked):
                if let finding = Self.refuteSuffix(of: group, before: blocked, stepsMax: stalledStepsMax) {
                    return finding
                }
                if search.stepCount >= self.stepsMax { return HistoryFinding(.undecided, in: group, blocked: blocked) }
                stalledStepsMax = min(4 * stalledStepsMax, self.stepsMax)
            }
        }
    }

    /// Looks for a violation in the part of the history shortly before `blocked`. To refute a whole history, the search
    /// must try every placement of its operations with an unknown outcome. A short suffix is refuted quickly, and makes
    /// a better counterexample.
    private static func refuteSuffix(of group: KeyGroup, before blocked: HistoryOperation, stepsMax: Int)
        -> HistoryFinding?
    {
        let nearby = group.truncated(at: blocked.ended)
        let anchors = nearby.anchors(before: blocked.began)
        var distance = 1
        while distance <= anchors.count {
            let anchor = anchors[distance - 1]
            var search = OrderSearch(nearby.suffix(after: anchor))
            switch search.run(stepsMax: stepsMax) {
            case .found: distance *= 2
            case .impossible(let blocked):
                return HistoryFinding(.violation, in: group, blocked: blocked, anchor: anchor)
            case .gaveUp: return nil
            }
        }
        return nil
    }
}
