import GyreBase
import GyreHistory

/// Generates correct histories by running random commands on the sequential model, each at a moment of its own.
struct RandomHistory {
    enum Family: CaseIterable {
        case register
        case counter
        case list
        case transaction
    }

    let family: Family
    /// The number of operations that overlap each operation, on average.
    let concurrency: Int64
    let unknownPercent: UInt64
    /// Values repeat if this is small.
    let distinctValues: Int
    var random: SeededRandom
    private var values: [String: HistoryValue] = [:]
    private var writeCount = 0

    init(_ family: Family, concurrency: Int64, unknownPercent: UInt64, distinctValues: Int = .max, seed: UInt64) {
        self.family = family
        self.concurrency = concurrency
        self.unknownPercent = unknownPercent
        self.distinctValues = distinctValues
        self.random = SeededRandom(seed: seed)
    }

    mutating func generate(count: Int) -> [HistoryOperation] {
        (0..<count).map { self.operation(at: Int64($0) + self.concurrency) }
    }

    private mutating func operation(at moment: Int64) -> HistoryOperation {
        let commands = self.commands()
        var outcome = HistoryOperation.Outcome.failed
        let isUnknown = self.random.chance(self.unknownPercent, in: 100)
        if !isUnknown || self.random.chance(1, in: 3), let results = run(commands, on: &self.values) {
            outcome = .completed(results)
        }
        if isUnknown { outcome = .unknown(isFenced: self.random.chance(1, in: 2)) }
        return HistoryOperation(
            client: "c", commands: commands,
            began: Instant(nanoseconds: moment - self.random.within(0...self.concurrency)),
            ended: Instant(nanoseconds: moment + self.random.within(0...self.concurrency)), outcome: outcome)
    }

    private mutating func commands() -> [HistoryCommand] {
        self.writeCount += 1
        let value = "v\(self.writeCount % self.distinctValues)"
        let choices: [[HistoryCommand]]
        switch self.family {
        case .register:
            let actions: [[HistoryCommand.Action]] = [
                [.get], [.get], [.set(value)], [.setIfAbsent(value)], [.setIfPresent(value)], [.delete], [.getDelete],
                [.require(self.values["a"]), .set(value)],
            ]
            choices = actions.map { $0.map { HistoryCommand("a", $0) } }
        case .counter:
            let actions: [HistoryCommand.Action] = [
                .get, .increment(by: 1), .increment(by: 1), .decrementIfPositive, .decrementIfPositive, .set("2"),
            ]
            choices = actions.map { [HistoryCommand("a", $0)] }
        case .list:
            let actions: [HistoryCommand.Action] = [.push(value), .push(value), .pop, .pop, .pop, .range]
            choices = actions.map { [HistoryCommand("a", $0)] }
        case .transaction:
            let keys = ["a", "b"].shuffled(using: &self.random)
            choices = [
                [HistoryCommand(keys[0], .get)],
                [HistoryCommand(keys[0], .set(value))],
                keys.map { HistoryCommand($0, .get) },
                keys.map { HistoryCommand($0, .set(value)) },
                [HistoryCommand(keys[0], .get), HistoryCommand(keys[1], .set(value))],
                [HistoryCommand(keys[0], .require(self.values[keys[0]])), HistoryCommand(keys[1], .set(value))],
            ]
        }
        return choices[Int(self.random.below(UInt64(choices.count)))]
    }
}

/// Runs the commands in one step. Returns nil, and changes nothing, if a `require` does not hold.
func run(_ commands: [HistoryCommand], on values: inout [String: HistoryValue]) -> [HistoryResult]? {
    var changed = values
    var results: [HistoryResult] = []
    for command in commands {
        guard let result = command.action.apply(to: &changed[command.key]) else { return nil }
        results.append(result)
    }
    values = changed
    return results
}
