/// Knows which completed operations have read each string that only one command writes.
///
/// Once such a string is overwritten, it cannot return, so its readers must have been ordered by then. Without this
/// knowledge, the search tries all interleavings of concurrent pipelines before it revises such a step.
struct ValueReaders {
    private struct Value: Hashable {
        let slot: Int
        let text: String
    }

    /// The indexes of the readers in `SearchPlan.completed`.
    private var readers: [Value: [Int]] = [:]

    init(_ plan: SearchPlan) {
        var writeCounts: [Value: Int] = [:]
        for step in plan.completed.flatMap(\.steps) + plan.unknownClasses.flatMap(\.steps) {
            switch step.action {
            case .set(let text), .setIfAbsent(let text), .setIfPresent(let text):
                writeCounts[Value(slot: step.slot, text: text), default: 0] += 1
            default: break
            }
        }
        for (index, completed) in plan.completed.enumerated() {
            for (step, result) in zip(completed.steps, completed.results) {
                switch (step.action, result) {
                case (.get, .string(let text)), (.require(.string(let text)?), _):
                    let value = Value(slot: step.slot, text: text)
                    if writeCounts[value] == 1 { self.readers[value, default: []].append(index) }
                default: break
                }
            }
        }
    }

    /// Whether the step from `old` to `new` values has overwritten a string whose readers are not all ordered.
    func strandsReader(from old: [HistoryValue?], to new: [HistoryValue?], isOrdered: (Int) -> Bool) -> Bool {
        old.indices.contains { slot in
            guard case .string(let text)? = old[slot], old[slot] != new[slot] else { return false }
            return !(self.readers[Value(slot: slot, text: text)] ?? []).allSatisfy(isOrdered)
        }
    }
}
