import BitCollections
import GyreBase

/// The operations of a group of keys, indexed for `OrderSearch`.
struct SearchPlan {
    /// A command whose key is replaced by `slot`, the key's index in the group.
    struct Step: Hashable {
        let slot: Int
        let action: HistoryCommand.Action
    }

    struct Completed {
        let operation: HistoryOperation
        let steps: [Step]
        let results: [HistoryResult]
        let writtenKeys: [String]
        /// Whether no result can depend on the operation. It only sets values that no client has seen, and the group
        /// has no command that reveals merely whether a key exists.
        let isUnseen: Bool
        /// The operations that can be ordered next when this is the earliest completed operation not yet ordered.
        var candidates: [Int] = []
        /// The numbers of the unknown operations that cannot take effect after this operation.
        var fences = BitSet()
        /// The previous completed operation of the same pipeline.
        var predecessor: Int?
    }

    /// Operations with an unknown outcome that have equal commands and the same `noOpFence`. The search needs to try
    /// only the first member that can still take effect.
    struct UnknownClass {
        let steps: [Step]
        /// The operations of the class. They are ordered so that a write which fences one member also fences all
        /// earlier members.
        var members: [(number: Int, began: Instant)] = []
    }

    let initialValues: [HistoryValue?]
    /// The completed operations, sorted by end time.
    private(set) var completed: [Completed] = []
    private(set) var unknownClasses: [UnknownClass] = []

    init(_ group: KeyGroup) {
        self.initialValues = group.keys.map { group.initialValues[$0] }
        let slots = Dictionary(uniqueKeysWithValues: zip(group.keys, 0...))
        let unobserved = UnobservedValues(group.operations)
        func steps(_ operation: HistoryOperation) -> [Step] {
            operation.commands.map { command in
                guard let slot = slots[command.key] else { preconditionFailure("a group has all keys of its commands") }
                return Step(slot: slot, action: unobserved.simplify(command))
            }
        }

        let hasOnlyGetsAndSets = group.operations.lazy.flatMap(\.commands).allSatisfy { command in
            switch command.action {
            case .get, .set, .require: true
            default: false
            }
        }
        let operations = group.operations.sorted { $0.ended < $1.ended }
        for operation in operations {
            guard let results = operation.results else { continue }
            self.completed.append(
                Completed(
                    operation: operation, steps: steps(operation), results: results,
                    writtenKeys: operation.writtenKeys,
                    isUnseen: hasOnlyGetsAndSets && operation.commands.allSatisfy(unobserved.isUnseenSet)))
        }

        let fenced = operations.filter { $0.outcome == .unknown(isFenced: true) }
        let unfenced = operations.filter { $0.outcome == .unknown(isFenced: false) }
        var classIndexes: [HistoryOperation.NoOpFence: [[Step]: Int]] = [:]
        for (number, operation) in (fenced + unfenced).enumerated() {
            let classSteps = steps(operation)
            let index = classIndexes[operation.noOpFence]?[classSteps] ?? self.unknownClasses.count
            if index == self.unknownClasses.count {
                classIndexes[operation.noOpFence, default: [:]][classSteps] = index
                self.unknownClasses.append(UnknownClass(steps: classSteps))
            }
            self.unknownClasses[index].members.append((number, operation.began))
        }

        let starts = self.completed.map(\.operation.began)
        let startOrder = starts.indices.sorted { starts[$0] < starts[$1] }
        self.findCandidates(startOrder: startOrder)
        self.findFences(of: fenced, startOrder: startOrder)
        self.findPredecessors()
    }

    private mutating func findPredecessors() {
        let places = self.completed.enumerated().compactMap { index, completed in
            completed.operation.place.map { (index: index, place: $0) }
        }
        var latest: [String: Int] = [:]
        for (index, place) in places.sorted(by: { $0.place.index < $1.place.index }) {
            self.completed[index].predecessor = latest.updateValue(index, forKey: place.pipeline)
        }
    }

    /// Sets the `candidates` of each completed operation: the operations that are in progress when it ends.
    private mutating func findCandidates(startOrder: [Int]) {
        var waiting = startOrder[...]
        var inProgress: [Int] = []
        for index in self.completed.indices {
            let ended = self.completed[index].operation.ended
            while let next = waiting.first, self.completed[next].operation.began <= ended {
                inProgress.append(waiting.removeFirst())
            }
            inProgress.sort()
            self.completed[index].candidates = inProgress
            precondition(inProgress.first == index, "all operations that ended earlier were removed")
            inProgress.removeFirst()
        }
    }

    /// Sets the `fences` of each completed operation. `fenced` is sorted by end time, and an index into it is the
    /// operation's number.
    private mutating func findFences(of fenced: [HistoryOperation], startOrder: [Int]) {
        var ended: [HistoryOperation.NoOpFence: [String: BitSet]] = [:]
        var number = 0
        for index in startOrder {
            while number < fenced.count, fenced[number].ended < self.completed[index].operation.began {
                for key in fenced[number].writtenKeys {
                    ended[fenced[number].noOpFence, default: [:]][key, default: BitSet()].insert(number)
                }
                number += 1
            }
            for (rule, endedByKey) in ended {
                for key in self.completed[index].operation.fencedKeys(under: rule) {
                    if let numbers = endedByKey[key] { self.completed[index].fences.formUnion(numbers) }
                }
            }
        }
    }
}
