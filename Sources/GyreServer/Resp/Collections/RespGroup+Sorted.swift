import GyreBase
import GyreCausality
import GyreWire
import NIOCore

/// Sorted sets of several keys.
extension RespGroup {
    private enum Aggregate {
        case sum
        case least
        case greatest

        func joined(_ a: Double, _ b: Double) -> Double {
            switch self {
            // Infinities that cancel each other out are nothing, as in Redis.
            case .sum: (a + b).isNaN ? 0 : a + b
            case .least: min(a, b)
            case .greatest: max(a, b)
            }
        }
    }

    private struct Options {
        var weights: [Double]
        var aggregate = Aggregate.sum
        var hasScores = false

        init(_ command: RespCommand, _ words: RespParser, from first: Int, keys: Int) throws(RespRefusal) {
            self.weights = Array(repeating: 1, count: keys)
            let takesWeights = command != .zdiff && command != .zdiffstore
            var index = first
            while index < words.count {
                if takesWeights, words.word(index) == RespParser.packed("WEIGHTS"), index + keys < words.count {
                    for key in 0..<keys {
                        guard let weight = try? words.fraction(index + 1 + key) else {
                            throw RespRefusal("ERR weight value is not a float")
                        }
                        self.weights[key] = weight
                    }
                    index += keys
                } else if takesWeights, words.shown(index, 10).uppercased() == "AGGREGATE", index + 1 < words.count {
                    switch words.word(index + 1) {
                    case RespParser.packed("SUM"): self.aggregate = .sum
                    case RespParser.packed("MIN"): self.aggregate = .least
                    case RespParser.packed("MAX"): self.aggregate = .greatest
                    default: throw .syntax
                    }
                    index += 1
                } else if [.zunion, .zinter, .zdiff].contains(command),
                    words.shown(index, 11).uppercased() == "WITHSCORES"
                {
                    self.hasScores = true
                } else {
                    throw .syntax
                }
                index += 1
            }
        }
    }

    static func combineSorted(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> RespGroup {
        let isStored = [.zunionstore, .zinterstore, .zdiffstore].contains(command)
        let place = isStored ? 2 : 1
        let sources = try Self.counted(words, place, command)
        let rest = place + 1 + sources.count
        let most = command == .zintercard ? try Self.limit(words, rest) : .max
        let options = try Options(
            command, words, from: command == .zintercard ? words.count : rest, keys: sources.count)
        let keys = (isStored ? [words.argument(1)] : []) + sources
        return RespGroup(keys, isRead: !isStored) { look in
            var refusal: RespAnswer?
            var result: [ByteBuffer: Double] = [:]
            for (number, key) in (keys.count - sources.count..<keys.count).enumerated() {
                let found = Self.open(look, key, &refusal, .sorted, .set).map { Self.scores($0.all) } ?? []
                let scores = Dictionary(
                    found.map { ($0.member, Self.product($0.score, options.weights[number])) },
                    uniquingKeysWith: { a, _ in a })
                switch command {
                case _ where number == 0: result = scores
                case .zunion, .zunionstore: result.merge(scores, uniquingKeysWith: options.aggregate.joined)
                case .zdiff, .zdiffstore: for member in scores.keys { result[member] = nil }
                default:
                    result = result.reduce(into: [:]) { kept, one in
                        kept[one.key] = scores[one.key].map { options.aggregate.joined(one.value, $0) }
                    }
                }
            }
            if let refusal { return refusal }
            if command == .zintercard { return .integer(Int64(min(result.count, most))) }
            let ordered = result.map { Scored(member: $0.key, score: $0.value) }.sorted()
            guard isStored else { return RespAction.listed(ordered, withScores: options.hasScores) }
            Self.store(ordered, look)
            return .integer(Int64(ordered.count))
        }
    }

    private static func product(_ score: Double, _ weight: Double) -> Double {
        let product = score * weight
        return product.isNaN ? 0 : product
    }

    /// All of a sorted set, or of a set with 1 for each.
    private static func scores(_ all: Collection) -> [Scored] {
        all.pairs(at: 0).map { Scored(member: $0.key, score: all.kind == .set ? 1 : Double(text: $0.value) ?? 0) }
    }

    private static func store(_ all: [Scored], _ look: Look) {
        Self.store(look, 0, .sorted) { set in
            for one in all { set.put(one.member, ByteBuffer(string: RespAnswer.decimal(one.score))) }
        }
    }

    static func storeRange(_ words: RespParser) throws(RespRefusal) -> RespGroup {
        let range = try SortedRange(.zrangestore, words, from: 3)
        return RespGroup([words.argument(1), words.argument(2)]) { look in
            var refusal: RespAnswer?
            let source = Self.open(look, 1, &refusal, .sorted)
            if let refusal { return refusal }
            let found = source.map { range.of($0.all.ranking) } ?? []
            Self.store(found, look)
            return .integer(Int64(found.count))
        }
    }
}
