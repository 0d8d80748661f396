import GyreBase
import GyreCausality
import GyreData
import NIOCore

/// Sorted sets made of several keys.
enum SortedSetAlgebra {
    private enum Operation: String, CaseIterable {
        case zunion, zinter, zdiff
    }

    private struct Options {
        var weights: [Double]
        /// Infinities that cancel each other out are nothing, as in Redis.
        var aggregate: (Double, Double) -> Double = { ($0 + $1).isNaN ? 0 : $0 + $1 }
        var hasScores = false

        init(keys: Int) { self.weights = Array(repeating: 1, count: keys) }

        /// Reads `numkeys key [key …]` at `position`, and what follows.
        init(_ operation: Operation, _ arguments: Arguments, at position: Int) throws(ReplyError) {
            let count = try arguments.integer(position)
            guard count > 0 else { throw SortedSetAlgebra.noKeys(arguments) }
            guard count < arguments.count - position else { throw .syntax }
            self.init(keys: Int(count))
            var index = position + 1 + self.weights.count
            while let option = arguments.keyword(index) {
                index += 1
                switch option {
                case "WEIGHTS" where operation != .zdiff && index + self.weights.count <= arguments.count:
                    for key in self.weights.indices {
                        guard let weight = try? arguments.double(index + key) else {
                            throw ReplyError("ERR weight value is not a float")
                        }
                        self.weights[key] = weight
                    }
                    index += self.weights.count
                case "AGGREGATE" where operation != .zdiff:
                    switch arguments.keyword(index) {
                    case "SUM": self.aggregate = Options(keys: 0).aggregate
                    case "MIN": self.aggregate = min
                    case "MAX": self.aggregate = max
                    default: throw .syntax
                    }
                    index += 1
                case "WITHSCORES" where position == 1: self.hasScores = true
                default: throw .syntax
                }
            }
        }
    }

    private static let stores: Command.Flags = [.write, .denyOOM, .feedsConsumers]

    static let commands: [Command] =
        Operation.allCases.flatMap { operation in
            [
                Command(operation.rawValue, arity: -3, .readOnly, keys: .counted(at: 1)) { arguments, transaction in
                    let options = try Options(operation, arguments, at: 1)
                    return SortedSets.listed(
                        try Self.combine(operation, options, in: &transaction), withScores: options.hasScores)
                },
                Command(operation.rawValue + "store", arity: -4, Self.stores, keys: .firstAndCounted) {
                    arguments, transaction in
                    let all = try Self.combine(operation, Options(operation, arguments, at: 2), in: &transaction)
                    return try Self.store(all, arguments, in: &transaction)
                },
            ]
        } + [
            Command("zintercard", arity: -3, .readOnly, keys: .counted(at: 1)) { arguments, transaction in
                guard try arguments.integer(1) > 0 else { throw Self.noKeys(arguments) }
                let limit = try Members.cardinalityLimit(arguments)
                return .count(
                    min(limit, try Self.combine(.zinter, Options(keys: transaction.count), in: &transaction).count))
            },
            Command("zrangestore", arity: -5, Self.stores, keys: .firstTwo) { arguments, transaction in
                let range = try SortedRange(arguments, from: 3, by: .options)
                guard !range.hasScores else { throw ReplyError.syntax }
                return try Self.store(range.of(transaction[1].collection(.sorted).ranking), arguments, in: &transaction)
            },
        ]

    private static func noKeys(_ arguments: Arguments) -> ReplyError {
        ReplyError("ERR at least 1 input key is needed for '\(arguments.name)' command")
    }

    /// What the last keys of the command come to, one for each weight. The members of a set have the score 1.
    private static func combine(_ operation: Operation, _ options: Options, in transaction: inout Transaction) throws
        -> [Scored]
    {
        // A key counts each time that it is named, so it is gone through as often.
        var (seen, repeatedBytes) = (Set<ObjectName>(), 0)
        for key in transaction.count - options.weights.count..<transaction.count
        where !seen.insert(transaction[key].name).inserted { repeatedBytes += transaction[key].bytes }
        guard repeatedBytes <= Collection.bytesMax else {
            throw ReplyError(
                limit:
                    "TOOLARGE repeated input keys are limited to \(Collection.bytesMax >> 20) MiB in total; "
                    + "list each key once")
        }
        var result: [ByteBuffer: Double] = [:]
        for (number, weight) in options.weights.enumerated() {
            let key = transaction.count - options.weights.count + number
            let isSet = transaction[key].kind == .set
            var scores: [ByteBuffer: Double] = [:]
            for (member, value) in try transaction[key].pairs(isSet ? .set : .sorted) {
                let score = (isSet ? 1 : Double(text: value) ?? 0) * weight
                scores[member] = score.isNaN ? 0 : score
            }
            switch operation {
            case _ where number == 0: result = scores
            case .zunion: result.merge(scores, uniquingKeysWith: options.aggregate)
            case .zdiff: for member in scores.keys { result[member] = nil }
            case .zinter:
                result = result.reduce(into: [:]) { kept, one in
                    kept[one.key] = scores[one.key].map { options.aggregate(one.value, $0) }
                }
            }
        }
        return result.map { Scored(member: $0.key, score: $0.value) }.sorted()
    }

    private static func store(_ all: [Scored], _ arguments: Arguments, in transaction: inout Transaction) throws
        -> Reply
    {
        try Members.store(.sorted, arguments.name, in: &transaction) { set in
            for one in all { set.put(one.member, ByteBuffer(string: one.score.text)) }
        }
        return .count(all.count)
    }
}
