import BitCollections
import GyreBase
import HeapModule

/// Searches for an order of a group's operations that respects real time and pipelines, and explains every result.
///
/// This is the search of Wing and Gong with Lowe's memoization. It extends a prefix of the order by one operation at a
/// time. Operations with an unknown outcome never have to be ordered, so the search is best-first: it prefers prefixes
/// with many completed operations and few unknown ones.
struct OrderSearch {
    enum Result {
        case found
        /// No valid order exists. `blocked` is the first operation, by end time, that the search could not place.
        case impossible(blocked: HistoryOperation)
        /// The search reached its step limit. `blocked` is the first operation, by end time, that it had not placed
        /// yet.
        case gaveUp(blocked: HistoryOperation)
    }

    /// The completed operations that a prefix contains, and the values of the keys after that prefix.
    private struct Position: Hashable {
        /// The index of the first completed operation that is not in the prefix.
        var frontier = 0
        /// The completed operations above `frontier` that are in the prefix, in ascending order.
        var ahead: [Int] = []
        var values: [HistoryValue?]

        func contains(_ index: Int) -> Bool { index < self.frontier || self.ahead.contains(index) }
    }

    private struct Prefix {
        var position: Position
        /// The operations with an unknown outcome that are in the prefix, or can no longer take effect after it.
        var spent = BitSet()
        var score = 0
    }

    /// A prefix that remains to be extended, either by completed operations or by unknown ones.
    private struct Extension: Comparable {
        let score: Int
        let prefixIndex: Int
        let usesUnknown: Bool

        static func < (left: Extension, right: Extension) -> Bool {
            left.score == right.score ? left.prefixIndex < right.prefixIndex : left.score < right.score
        }
    }

    /// The amount by which an operation with an unknown outcome lowers a prefix's score. A completed operation raises
    /// the score by 1. The value affects only the speed of the search.
    private static let unknownPenalty = 4
    /// The penalty for a step that contradicts `ObservedLists` or `ValueReaders`. Such a prefix is not discarded, so the
    /// verdict does not depend on those types, and the search can still reach an incorrect reply and report it.
    private static let contradictionPenalty = 16

    private let plan: SearchPlan
    private let lists: ObservedLists
    private let readers: ValueReaders
    private var prefixes: [Prefix] = []
    private var queue = Heap<Extension>()
    /// For each position, the minimal `Prefix.spent` sets with which it was reached.
    private var visited: [Position: [BitSet]] = [:]
    private var furthestFrontier = 0
    /// The value of `stepCount` when `furthestFrontier` last advanced.
    private var stepCountAtAdvance = 0
    /// The number of steps taken. A step tries one operation or compares two prefixes.
    private(set) var stepCount = 0

    init(_ group: KeyGroup) {
        self.plan = SearchPlan(group)
        self.lists = ObservedLists(group.operations)
        self.readers = ValueReaders(self.plan)
        self.visit(Prefix(position: Position(values: self.plan.initialValues)))
    }

    /// Continues until the search has taken `stepsMax` steps in total, or `stalledStepsMax` without progress.
    mutating func run(stepsMax: Int, stalledStepsMax: Int = .max) -> Result {
        while self.furthestFrontier < self.plan.completed.count {
            let stalledSteps = self.stepCount - self.stepCountAtAdvance
            guard self.stepCount < stepsMax, stalledSteps < stalledStepsMax else {
                return .gaveUp(blocked: self.blocked)
            }
            guard let next = self.queue.popMax() else { return .impossible(blocked: self.blocked) }
            if next.usesUnknown {
                self.extendByUnknown(self.prefixes[next.prefixIndex])
            } else {
                self.extendByCompleted(prefixIndex: next.prefixIndex)
            }
        }
        return .found
    }

    private var blocked: HistoryOperation { self.plan.completed[self.furthestFrontier].operation }

    private mutating func extendByCompleted(prefixIndex: Int) {
        let prefix = self.prefixes[prefixIndex]
        var successors: [Prefix] = []
        for index in self.plan.completed[prefix.position.frontier].candidates {
            guard !prefix.position.contains(index),
                self.plan.completed[index].predecessor.map(prefix.position.contains) ?? true
            else { continue }
            self.stepCount += 1
            guard let successor = self.appending(completed: index, to: prefix) else { continue }
            let changesNothing =
                self.plan.completed[index].writtenKeys.isEmpty
                || self.plan.completed[index].isUnseen && successor.position.values == prefix.position.values
            if changesNothing, successor.spent == prefix.spent {
                // A read that is valid now can be moved here in any valid order, so no alternative needs to be tried.
                // The same holds for a write that changes nothing, or replaces one unseen value with another, if it rules
                // out no further unknown operation.
                self.visit(successor)
                return
            }
            successors.append(successor)
        }
        // Queue the successors in reverse. Among equal scores, the last one queued is extended first, and the operation
        // that ended first is the most likely to come next.
        for successor in successors.reversed() { self.visit(successor) }
        if !self.plan.unknownClasses.isEmpty {
            let score = prefix.score - Self.unknownPenalty
            self.queue.insert(Extension(score: score, prefixIndex: prefixIndex, usesUnknown: true))
        }
    }

    private func appending(completed index: Int, to prefix: Prefix) -> Prefix? {
        let completed = self.plan.completed[index]
        var successor = prefix
        guard Self.apply(completed.steps, to: &successor.position.values) == completed.results else { return nil }
        successor.position.ahead.append(index)
        successor.position.ahead.sort()
        while successor.position.ahead.first == successor.position.frontier {
            successor.position.ahead.removeFirst()
            successor.position.frontier += 1
        }
        if !completed.fences.isEmpty { successor.spent.formUnion(completed.fences) }
        successor.score += 1
        let position = successor.position
        if self.lists.contradictsPush(in: completed.steps, leaving: position.values)
            || self.readers.strandsReader(
                from: prefix.position.values, to: position.values, isOrdered: position.contains)
        {
            successor.score -= Self.contradictionPenalty
        }
        return successor
    }

    private mutating func extendByUnknown(_ prefix: Prefix) {
        let deadline = self.plan.completed[prefix.position.frontier].operation.ended
        for unknown in self.plan.unknownClasses {
            let member = unknown.members.first { $0.began <= deadline && !prefix.spent.contains($0.number) }
            guard let member else { continue }
            self.stepCount += 1
            var successor = prefix
            guard let results = Self.apply(unknown.steps, to: &successor.position.values) else { continue }
            successor.spent.insert(member.number)
            successor.score -= Self.unknownPenalty
            if self.lists.contradictsPush(in: unknown.steps, leaving: successor.position.values)
                || self.lists.contradictsUnknownPop(in: unknown.steps, results: results)
            {
                successor.score -= Self.contradictionPenalty
            }
            self.visit(successor)
        }
    }

    /// Queues `prefix`, unless an earlier prefix reached the same position with a subset of its `spent` operations.
    /// Whatever can follow `prefix` can also follow that earlier prefix.
    private mutating func visit(_ prefix: Prefix) {
        let known = self.visited[prefix.position] ?? []
        self.stepCount += known.count
        guard !known.contains(where: { $0.isSubset(of: prefix.spent) }) else { return }
        self.visited[prefix.position] = known.filter { !prefix.spent.isSubset(of: $0) } + [prefix.spent]
        if prefix.position.frontier > self.furthestFrontier {
            self.furthestFrontier = prefix.position.frontier
            self.stepCountAtAdvance = self.stepCount
        }
        self.queue.insert(Extension(score: prefix.score, prefixIndex: self.prefixes.count, usesUnknown: false))
        self.prefixes.append(prefix)
    }

    /// Applies `steps` to `values` and returns their results, or nil if a `require` does not hold.
    private static func apply(_ steps: [SearchPlan.Step], to values: inout [HistoryValue?]) -> [HistoryResult]? {
        var results: [HistoryResult] = []
        for step in steps {
            guard let result = step.action.apply(to: &values[step.slot]) else { return nil }
            results.append(result)
        }
        return results
    }
}
