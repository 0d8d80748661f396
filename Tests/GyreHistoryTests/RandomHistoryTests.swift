import GyreBase
import GyreHistory
import TestSize
import Testing

@Suite struct RandomHistoryTests {
    @Test(arguments: RandomHistory.Family.allCases)
    func verdictEqualsThatOfTryingEveryOrder(family: RandomHistory.Family) {
        let seeds: UInt64 = TestSize.choose(short: 250, long: 5_000)
        var violations: UInt64 = 0
        for seed in 0..<seeds {
            var generator = RandomHistory(
                family, concurrency: Int64(seed % 3), unknownPercent: 30, distinctValues: seed % 2 == 0 ? 3 : .max,
                seed: seed)
            var history = generator.generate(count: 9)
            for _ in 0..<3 { Self.disturb(&history, using: &generator.random) }
            for index in history.indices {
                history[index].node = Int(generator.random.below(2))
                history[index].noOpFence = [.anyNode, .anyNode, .node(0), .node(1)][Int(generator.random.below(4))]
            }

            let isCorrect = Self.hasOrder(history.filter { $0.outcome != .failed }, values: [:])
            let findings = HistoryChecker().check(history)
            let text = history.map(\.description).joined(separator: "\n")
            #expect(findings.isEmpty == isCorrect, "seed \(seed):\n\(text)")
            #expect(findings.allSatisfy { $0.kind == .violation }, "seed \(seed)")
            if !isCorrect { violations += 1 }
        }
        #expect((seeds / 10...seeds * 9 / 10).contains(violations), "both verdicts must be common")
    }

    @Test(arguments: RandomHistory.Family.allCases)
    func longHistoryWithManyUnknownOutcomesIsDecided(family: RandomHistory.Family) {
        for seed: UInt64 in 0..<TestSize.choose(short: 1, long: 5) {
            var generator = RandomHistory(family, concurrency: 5, unknownPercent: 10, seed: seed)
            var history = generator.generate(count: TestSize.choose(short: 1_000, long: 2_000))
            #expect(HistoryChecker().check(history).map(\.description) == [], "seed \(seed)")

            // No combination of the unknown operations explains the last read.
            let writes = ["a", "b"].map { HistoryCommand($0, .set("new")) }.prefix(family == .transaction ? 2 : 1)
            history.append(operation(1, 2, [HistoryCommand("a", .set("old"))], .completed([.ok])))
            history.append(operation(3, 4, Array(writes), .completed(writes.map { _ in .ok })))
            history.append(completed(5, 6, .get, .string("old"), key: "a"))
            let findings = HistoryChecker().check(history)
            #expect(findings.map(\.kind) == [.violation], "seed \(seed)")
            #expect(findings.first?.blocked == history.last, "seed \(seed)")
            #expect(findings.allSatisfy { $0.excerpt.count <= 3 * HistoryFinding.shownOperationsMax + 1 })
        }
    }

    /// Without `ObservedLists`, each of these histories needs more than a million steps.
    @Test(arguments: [0, 1, 2] as [UInt64])
    func contendedListIsDecidedQuickly(seed: UInt64) {
        var generator = RandomHistory(.list, concurrency: 16, unknownPercent: 5, seed: seed)
        let findings = HistoryChecker(stepsMax: 100_000).check(generator.generate(count: 300))
        #expect(findings.map(\.description) == [])
    }

    /// Moves an operation in time or changes its outcome, which may or may not make the history incorrect.
    private static func disturb(_ history: inout [HistoryOperation], using random: inout SeededRandom) {
        let index = Int(random.below(UInt64(history.count)))
        switch random.below(4) {
        case 0:
            history[index].outcome = .failed
        case 1:
            history[index].outcome = .unknown(isFenced: true)
        default:
            let began = random.within(0...Int64(history.count))
            history[index].began = Instant(nanoseconds: began)
            history[index].ended = Instant(nanoseconds: began + random.within(0...1))
        }
    }

    /// The definition of linearizability, without any of the checker's shortcuts.
    private static func hasOrder(_ remaining: [HistoryOperation], values: [String: HistoryValue]) -> Bool {
        guard let deadline = remaining.filter({ $0.results != nil }).map(\.ended).min() else { return true }
        return remaining.indices.contains { index in
            let next = remaining[index]
            var changed = values
            guard next.began <= deadline, let results = run(next.commands, on: &changed) else { return false }
            guard next.results == nil || next.results == results else { return false }
            var others = remaining
            others.remove(at: index)
            return self.hasOrder(others.filter { !self.fences(next, $0) }, values: changed)
        }
    }

    private static func fences(_ write: HistoryOperation, _ unknown: HistoryOperation) -> Bool {
        guard unknown.outcome == .unknown(isFenced: true), unknown.ended < write.began else { return false }
        let noChange: [HistoryResult] = [.null, .error]
        return zip(write.commands, write.results ?? []).contains { command, result in
            let wrote = command.action == .delete ? result == .integer(1) : !noChange.contains(result)
            let isAcknowledged = result != .error && command.action != .decrementIfPositive
            let knowsOfFailure = unknown.noOpFence == .anyNode || unknown.noOpFence == .node(write.node ?? -1)
            return self.isWrite(command) && (wrote || isAcknowledged && knowsOfFailure)
                && unknown.commands.contains { self.isWrite($0) && $0.key == command.key }
        }
    }

    private static func isWrite(_ command: HistoryCommand) -> Bool {
        switch command.action {
        case .get, .range, .require: false
        default: true
        }
    }
}
