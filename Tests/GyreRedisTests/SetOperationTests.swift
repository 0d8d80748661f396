import GyreBase
import GyreCausality
import GyreRedis
import NIOCore
import Testing

/// An input that counts how many members are visited or looked up.
private final class CountingOperand: SetOperand {
    let scores: [ByteBuffer: Double]
    let weight: Double
    private(set) var accesses = 0

    init(_ scores: [ByteBuffer: Double], weight: Double) {
        self.scores = scores
        self.weight = weight
    }

    convenience init(members: Range<Int>) {
        self.init(Dictionary(uniqueKeysWithValues: members.map { (ByteBuffer(string: "m\($0)"), 1.0) }), weight: 1)
    }

    var count: Int { self.scores.count }

    func score(of member: ByteBuffer) -> Double? {
        self.accesses += 1
        return self.scores[member]
    }

    func visit(_ body: (_ member: ByteBuffer, _ score: Double) -> Bool) {
        for (member, score) in self.scores {
            self.accesses += 1
            guard body(member, score) else { return }
        }
    }
}

@Suite("Intersections, unions and differences")
struct SetOperationTests {
    private func randomInput(_ random: inout SeededRandom) -> CountingOperand {
        var scores: [ByteBuffer: Double] = [:]
        for _ in 0..<random.below(25) {
            scores[ByteBuffer(string: "m\(random.below(10))")] = Double(random.within(1...999)) / 7
        }
        return CountingOperand(scores, weight: Double(random.within(1...30)) / 10)
    }

    /// Decides on each member by itself.
    private func reference(_ operation: SetOperation, _ inputs: [CountingOperand], _ aggregate: ScoreAggregate)
        -> [Scored]
    {
        let bySize = (0...10).flatMap { size in inputs.filter { $0.count == size } }
        var result: [Scored] = []
        for member in Set(inputs.flatMap { $0.scores.keys }) {
            let scores = bySize.compactMap { input in input.scores[member].map { $0 * input.weight } }
            let total: Double? =
                switch aggregate {
                case .sum: scores.reduce(0, +)
                case .min: scores.min()
                case .max: scores.max()
                }
            let score: Double? =
                switch operation {
                case .union: total
                case .intersection: scores.count == inputs.count ? total : nil
                case .difference: scores.count == 1 ? inputs[0].scores[member] : nil
                }
            if let score { result.append(Scored(member: member, score: score)) }
        }
        return result.sorted()
    }

    @Test(arguments: SetOperation.allCases)
    func resultsMatchTheReference(operation: SetOperation) throws {
        var random = SeededRandom(seed: 5)
        for round in 0..<200 {
            let inputs = (0...random.below(4)).map { _ in self.randomInput(&random) }
            for aggregate in ScoreAggregate.allCases {
                let result = operation.apply(to: inputs, aggregate: aggregate).sorted()
                try #require(result == self.reference(operation, inputs, aggregate), "round \(round), \(aggregate)")
            }
        }
    }

    @Test func anIntersectionCostsAsMuchAsItsSmallestInput() {
        let inputs = [0..<2_000, 990..<1_010, 0..<1_000].map { CountingOperand(members: $0) }
        #expect(SetOperation.intersection.apply(to: inputs).count == 10)
        #expect(inputs.map(\.accesses) == [10, 20, 20])
    }

    @Test func countingAnIntersectionStopsAtTheLimit() {
        let inputs = [0..<1_000, 0..<1_000].map { CountingOperand(members: $0) }
        #expect(SetOperation.intersectionCount(of: inputs, limit: 3) == 3)
        #expect(inputs.map(\.accesses) == [3, 3])
    }

    @Test func eachInputOfADifferenceCostsAtMostAsMuchAsTheFirst() {
        let inputs = [0..<20, 10..<2_000, 0..<2].map { CountingOperand(members: $0) }
        #expect(SetOperation.difference.apply(to: inputs).count == 8)
        #expect(inputs.map(\.accesses) == [20, 18, 2])
    }

    @Test func scoresAreAggregatedAsInRedis() throws {
        try converse(
            """
            ZADD a 0.1 m 0 x 0 y | ZADD b 0.2 m 0 x | ZADD c 0.3 m
            ZINTER 3 a b c WITHSCORES -> *2 $1 m $3 0.6
            ZUNIONSTORE d 3 a b c | ZSCORE d m -> :3 $3 0.6
            ZADD p 5 m | ZADD q inf m 0 x
            ZINTER 2 q p WEIGHTS 0 1 WITHSCORES -> *2 $1 m $1 0
            ZINTER 2 q p WEIGHTS 0 1 AGGREGATE MIN WITHSCORES -> *2 $1 m $1 5
            ZUNIONSTORE d 2 q p WEIGHTS 0 1 | ZSCORE d m -> :2 $1 5
            """)
    }

    @Test func anEmptyInputDoesNotHideAKeyOfTheWrongType() throws {
        let refusal = "-WRONGTYPE Operation against a key holding the wrong kind of value"
        try converse(
            """
            SET text v
            SINTER none text -> \(refusal)
            SDIFF none text -> \(refusal)
            ZINTERCARD 2 none text -> \(refusal)
            """)
    }
}
