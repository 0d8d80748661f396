import GyreBase
import GyreCausality
import GyreExecutor
import NIOCore

/// Commands that compute a sorted set from other keys.
enum SortedSetAlgebra {
    private struct Options {
        var weights: [Double]
        var aggregate = ScoreAggregate.sum
        var hasScores = false

        init(keys: Int) { self.weights = Array(repeating: 1, count: keys) }

        /// Parses `numkeys key [key …]` at `position`, and the options after it.
        init(_ operation: SetOperation, _ arguments: Arguments, at position: Int) throws(ReplyError) {
            let count = try arguments.integer(position)
            guard count > 0 else { throw SortedSetAlgebra.noKeys(arguments) }
            guard count < arguments.count - position else { throw .syntax }
            self.init(keys: Int(count))
            var index = position + 1 + self.weights.count
            while let option = arguments.keyword(index) {
                index += 1
                switch option {
                case "WEIGHTS" where operation != .difference && index + self.weights.count <= arguments.count:
                    for key in self.weights.indices {
                        guard let weight = try? arguments.double(index + key) else {
                            throw ReplyError("ERR weight value is not a float")
                        }
                        self.weights[key] = weight
                    }
                    index += self.weights.count
                case "AGGREGATE" where operation != .difference:
                    switch arguments.keyword(index) {
                    case "SUM": self.aggregate = .sum
                    case "MIN": self.aggregate = .min
                    case "MAX": self.aggregate = .max
                    default: throw .syntax
                    }
                    index += 1
                case "WITHSCORES" where position == 1: self.hasScores = true
                default: throw .syntax
                }
            }
        }
    }

    private static let stores: Command.Flags = [.write, .denyOOM]

    static let commands: [Command] =
        SetOperation.allCases.flatMap { operation in
            let name = "z" + operation.rawValue
            return [
                Command(name, arity: -3, .readOnly, keys: .counted(at: 1)) { arguments, transaction in
                    let options = try Options(operation, arguments, at: 1)
                    return SortedSets.listed(
                        try Self.combine(operation, options, in: &transaction), withScores: options.hasScores)
                },
                Command(name + "store", arity: -4, Self.stores, keys: .firstAndCounted) { arguments, transaction in
                    let all = try Self.combine(operation, Options(operation, arguments, at: 2), in: &transaction)
                    return try Self.store(all, arguments, in: &transaction)
                },
            ]
        } + [
            Command("zintercard", arity: -3, .readOnly, keys: .counted(at: 1)) { arguments, transaction in
                guard try arguments.integer(1) > 0 else { throw Self.noKeys(arguments) }
                let limit = try Members.cardinalityLimit(arguments)
                let inputs = try Self.inputs(Options(keys: transaction.count), in: &transaction)
                return .count(SetOperation.intersectionCount(of: inputs, limit: limit))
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

    /// Applies `operation` to the input keys, and returns the resulting members sorted by score.
    private static func combine(_ operation: SetOperation, _ options: Options, in transaction: inout Transaction) throws
        -> [Scored]
    {
        operation.apply(to: try Self.inputs(options, in: &transaction), aggregate: options.aggregate).sorted()
    }

    /// Returns the inputs, which are the last keys of the command. There is one for each weight.
    private static func inputs(_ options: Options, in transaction: inout Transaction) throws -> [StoredOperand] {
        // A repeated key is processed once for each occurrence, so that work must be limited.
        var (seen, repeatedBytes) = (Set<ObjectName>(), 0)
        for key in transaction.count - options.weights.count..<transaction.count
        where !seen.insert(transaction[key].name).inserted { repeatedBytes += transaction[key].bytes }
        guard repeatedBytes <= Collection.bytesMax else {
            throw ReplyError(
                limit:
                    "TOOLARGE repeated input keys are limited to \(Collection.bytesMax >> 20) MiB in total; "
                    + "list each key once")
        }
        var inputs: [StoredOperand] = []
        for (number, weight) in options.weights.enumerated() {
            let key = transaction.count - options.weights.count + number
            let kind: Collection.Kind = transaction[key].kind == .set ? .set : .sorted
            inputs.append(try StoredOperand(&transaction[key], kind, weight: weight))
        }
        return inputs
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
