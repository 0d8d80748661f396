import GyreBase
import GyreCausality
import GyreWire
import NIOCore

/// Taking elements out of the first of several lists or sorted sets that has any, and moving them from one list to another.
extension RespGroup {
    /// An argument as the seconds that a client waits.
    private static func patience(_ words: RespParser, _ index: Int) throws(RespRefusal) -> Double {
        guard let seconds = Double(text: words.argument(index)), seconds.isFinite else {
            throw RespRefusal("ERR timeout is not a float or out of range")
        }
        guard seconds >= 0 else { throw RespRefusal("ERR timeout is negative") }
        return seconds
    }

    private static func isFront(_ words: RespParser, _ index: Int) throws(RespRefusal) -> Bool {
        switch words.word(index) {
        case RespParser.packed("LEFT"): return true
        case RespParser.packed("RIGHT"): return false
        default: throw .syntax
        }
    }

    /// `LMOVE` and its kin: stored in the one list before it is gone from the other.
    static func moveElement(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> RespGroup {
        let isOld = command == .rpoplpush || command == .brpoplpush
        let from = isOld ? false : try Self.isFront(words, 3)
        let to = isOld ? true : try Self.isFront(words, 4)
        let waits = command == .blmove || command == .brpoplpush
        let patience = waits ? try Self.patience(words, words.count - 1) : nil
        return RespGroup([words.argument(1), words.argument(2)], patience: patience) { look in
            var refusal: RespAnswer?
            guard Self.open(look, 0, &refusal, .list) != nil else { return refusal ?? .null }
            _ = Self.open(look, 1, &refusal, .list)
            if let refusal { return refusal }
            var moved: ByteBuffer?
            look(0) { moved = RespAction.pop(1, isFront: from, from: &$0).first }
            guard let moved else { return .null }
            look(1) { RespAction.push([moved], isFront: to, to: &$0) }
            return .bulk(moved)
        }
    }

    /// `BLPOP`, `BRPOP`, `BZPOPMIN` and `BZPOPMAX`: the answer begins with the key.
    static func popFirst(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> RespGroup {
        let keys = (1..<words.count - 1).map { words.argument($0) }
        let isList = command == .blpop || command == .brpop
        let patience = try Self.patience(words, words.count - 1)
        return RespGroup(keys, patience: patience) { look in
            Self.pop(keys, look, isList ? .list : .sorted) { key, cell in
                guard isList else {
                    return RespAction.pop(command == .bzpopmax, 1, from: &cell).first.map {
                        .array([.bulk(key), .bulk($0.member), .double($0.score)])
                    }
                }
                return RespAction.pop(1, isFront: command == .blpop, from: &cell).first.map {
                    .array([.bulk(key), .bulk($0)])
                }
            }
        }
    }

    /// `LMPOP`, `ZMPOP` and their waiting twins.
    static func popSeveral(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> RespGroup {
        let waits = command == .blmpop || command == .bzmpop
        let isList = command == .lmpop || command == .blmpop
        let place = waits ? 2 : 1
        let patience = waits ? try Self.patience(words, 1) : nil
        let keys = try Self.counted(words, place, command)
        let index = place + 1 + keys.count
        guard index < words.count else { throw .syntax }
        var isFirst = true
        switch words.word(index) {
        case RespParser.packed("MIN") where !isList: break
        case RespParser.packed("MAX") where !isList: isFirst = false
        default:
            guard isList else { throw .syntax }
            isFirst = try Self.isFront(words, index)
        }
        var count: Int64 = 1
        if words.count > index + 1 {
            guard words.count == index + 3, words.word(index + 1) == RespParser.packed("COUNT") else { throw .syntax }
            guard let wanted = try? words.integer(index + 2), wanted > 0 else {
                throw RespRefusal("ERR count should be greater than 0")
            }
            count = wanted
        }
        return RespGroup(keys, patience: patience) { [isFirst, count] look in
            Self.pop(keys, look, isList ? .list : .sorted) { key, cell in
                if isList {
                    let popped = RespAction.pop(count, isFront: isFirst, from: &cell)
                    return popped.isEmpty ? nil : .array([.bulk(key), .array(popped.map { .bulk($0) })])
                }
                let popped = RespAction.pop(!isFirst, count, from: &cell)
                let pairs = popped.map { RespAnswer.array([.bulk($0.member), .double($0.score)]) }
                return popped.isEmpty ? nil : .array([.bulk(key), .array(pairs)])
            }
        }
    }

    /// The answer of the first key that has something to take; nil from `take` for one that has nothing.
    private static func pop(
        _ keys: [ByteBuffer], _ look: Look, _ kind: Collection.Kind,
        _ take: @escaping (ByteBuffer, inout RespCell) -> RespAnswer?
    ) -> RespAnswer {
        for (place, key) in keys.enumerated() {
            var refusal: RespAnswer?
            let found = Self.open(look, place, &refusal, kind)
            if let refusal { return refusal }
            guard found != nil else { continue }
            var answer: RespAnswer?
            look(place) { answer = take(key, &$0) }
            if let answer { return answer }
        }
        return .null
    }
}
