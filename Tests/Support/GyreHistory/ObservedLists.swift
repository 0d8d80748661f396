import GyreBase

/// What the replies in a history reveal about the elements of its lists.
///
/// Concurrent pushes and pops often have many orders that explain their own replies, and only a later read or pop rules
/// them out. This type lets the search recognize such an order early. It assumes that each element is pushed only once.
struct ObservedLists {
    /// For each element, the longest prefix of a returned list that ends with this element.
    private var prefixes: [String: ArraySlice<String>] = [:]
    /// For each element, the start and end of the completed operation that popped it.
    private var popTimes: [String: ClosedRange<Instant>] = [:]

    init(_ operations: [HistoryOperation]) {
        for operation in operations {
            for (command, result) in zip(operation.commands, operation.results ?? []) {
                switch (command.action, result) {
                case (.pop, .string(let element)):
                    self.popTimes[element] = operation.began...operation.ended
                case (.range, .list(let elements)):
                    for (index, element) in elements.enumerated() where index >= self.prefixes[element]?.count ?? 0 {
                        self.prefixes[element] = elements[...index]
                    }
                default:
                    break
                }
            }
        }
    }

    /// Whether `steps` have pushed an element to the wrong place. `values` are the values of the keys after the steps.
    func contradictsPush(in steps: [SearchPlan.Step], leaving values: [HistoryValue?]) -> Bool {
        steps.contains { step in
            guard case .push = step.action, case .list(let elements) = values[step.slot] else { return false }
            return self.isLastElementMisplaced(in: elements)
        }
    }

    /// Whether the `steps` of an operation with an unknown outcome have popped an element that another pop returned.
    func contradictsUnknownPop(in steps: [SearchPlan.Step], results: [HistoryResult]) -> Bool {
        zip(steps, results).contains { step, result in
            guard step.action == .pop, case .string(let element) = result else { return false }
            return self.popTimes[element] != nil
        }
    }

    /// A new element must directly follow the elements that a read shows before it, and must not follow an element that
    /// was popped after it.
    private func isLastElementMisplaced(in elements: [String]) -> Bool {
        guard let last = elements.last else { return false }
        if let prefix = self.prefixes[last], elements.suffix(prefix.count) != prefix { return true }
        guard let poppedBy = self.popTimes[last]?.upperBound else { return false }
        return elements.contains { element in
            guard let popTime = self.popTimes[element] else { return false }
            return popTime.lowerBound > poppedBy
        }
    }
}
