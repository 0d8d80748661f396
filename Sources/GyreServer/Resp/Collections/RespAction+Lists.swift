import GyreBase
import GyreCausality
import GyreWire
import NIOCore
import Synchronization

/// Lists of one key.
extension RespAction {
    static func list(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> Run? {
        switch command {
        case .lpush, .rpush, .lpushx, .rpushx:
            let values = (2..<words.count).map { words.argument($0) }
            let isFront = command == .lpush || command == .lpushx
            let mustExist = command == .lpushx || command == .rpushx
            return { cell in
                guard cell.value != nil || !mustExist else { return .integer(0) }
                return .integer(Int64(Self.push(values, isFront: isFront, to: &cell)))
            }
        case .lpop, .rpop:
            guard words.count <= 3 else { throw .arity(command.rawValue) }
            let count = words.count == 3 ? try words.amount(2) : nil
            return { cell in
                guard cell.value != nil else { return .null }
                let popped = Self.pop(count ?? 1, isFront: command == .lpop, from: &cell).map { RespAnswer.bulk($0) }
                return count == nil ? popped.first ?? .null : .array(popped)
            }
        case .llen: return { .integer(Int64($0.opened(.list).count(at: 0))) }
        case .lrange:
            let (from, to) = (try words.integer(2), try words.integer(3))
            return { cell in
                let list = cell.opened(.list)
                return .array(Self.range(from, to, count: list.count(at: 0)).map { .bulk(list[$0].value) })
            }
        case .lindex:
            let index = try words.integer(2)
            return { cell in
                let list = cell.opened(.list)
                return Self.shown(Self.place(index, in: list).map { list[$0].value })
            }
        case .lpos: return try Self.find(words)
        case .lset, .lrem, .ltrim, .linsert: return try Self.edit(command, words)
        default: return nil
        }
    }

    /// The element at a place from either end; nil outside.
    private static func place(_ index: Int64, in list: Collection) -> Int? {
        let count = Int64(list.count(at: 0))
        let place = index < 0 ? index &+ count : index
        return (0..<count).contains(place) ? Int(place) : nil
    }

    /// The places of the first `count` elements that are `value`, among `looks` from an end.
    private static func places(
        of value: ByteBuffer, in list: Collection, fromBack: Bool = false, count: UInt64, looks: Int = .max
    ) -> [Int] {
        let length = list.count(at: 0)
        var found: [Int] = []
        for step in 0..<min(length, looks) {
            let place = fromBack ? length - 1 - step : step
            if list[place].value == value { found.append(place) }
            if found.count == count { break }
        }
        return found
    }

    /// Begun by chance; a number from the system for each element would cost a system call.
    private static let marks = Atomic(UInt64.random(in: 0 ... .max))

    static func nextMark() -> UInt64 { Self.marks.wrappingAdd(1, ordering: .relaxed).newValue }

    /// Adds elements one after the other at an end; returns how many there are.
    @discardableResult
    static func push(_ values: [ByteBuffer], isFront: Bool, to cell: inout RespCell) -> Int {
        cell.change(.list) { list in
            list.push(values, isFront: isFront, mark: Self.nextMark)
            return list.count(at: 0)
        }
    }

    /// Takes elements from an end.
    static func pop(_ count: Int64, isFront: Bool, from cell: inout RespCell) -> [ByteBuffer] {
        cell.hasHandedOver = cell.value != nil
        return cell.change(.list) { list in
            let length = list.count(at: 0)
            return list.take((0..<min(Int(count), length)).map { isFront ? $0 : length - 1 - $0 }).map(\.value)
        }
    }

    private static func edit(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> Run {
        switch command {
        case .lset:
            let (index, value) = (try words.integer(2), words.argument(3))
            return { cell in
                guard cell.value != nil else { return .error("ERR no such key") }
                guard let place = Self.place(index, in: cell.opened(.list)) else {
                    return .error("ERR index out of range")
                }
                cell.change(.list) { $0.replace(at: place, with: value) }
                return .simple("OK")
            }
        case .lrem:
            let (count, value) = (try words.integer(2), words.argument(3))
            return { cell in
                cell.change(.list) { list in
                    let found = Self.places(
                        of: value, in: list, fromBack: count < 0, count: count == 0 ? .max : count.magnitude)
                    return .integer(Int64(list.take(found).count))
                }
            }
        case .ltrim:
            let (from, to) = (try words.integer(2), try words.integer(3))
            return { cell in
                cell.change(.list) { list in
                    let kept = Self.range(from, to, count: list.count(at: 0))
                    _ = list.take(Array(0..<kept.lowerBound) + (kept.upperBound..<list.count(at: 0)))
                }
                return .simple("OK")
            }
        default:
            let isBefore = words.word(2) == RespParser.packed("BEFORE")
            guard isBefore || words.word(2) == RespParser.packed("AFTER") else { throw .syntax }
            return Self.insertion(of: words.argument(4), at: words.argument(3), isBefore: isBefore)
        }
    }

    private static func insertion(of value: ByteBuffer, at pivot: ByteBuffer, isBefore: Bool) -> Run {
        { cell in
            guard cell.value != nil else { return .integer(0) }
            let old = cell.opened(.list)
            guard let found = Self.places(of: pivot, in: old, count: 1).first else { return .integer(-1) }
            let place = isBefore ? found : found + 1
            let low = place > 0 ? Collection.place(old[place - 1].key) : nil
            let high = place < old.count(at: 0) ? Collection.place(old[place].key) : nil
            let (before, after) = (
                low ?? (high ?? 0) - Collection.placeStep * 2, high ?? (low ?? 0) + Collection.placeStep * 2
            )
            cell.change(.list) { list in
                if after - before >= 2 {
                    list.put(Collection.placeKey(before + (after - before) / 2, mark: Self.nextMark()), value)
                    return
                }
                // No room is left in between, so all get new places.
                var all = old.pairs(at: 0)
                all.insert((ByteBuffer(), value), at: place)
                list.removeAll()
                for (index, one) in all.enumerated() {
                    let key = Collection.placeKey(Int64(index) * Collection.placeStep, mark: Self.nextMark())
                    list.put(key, one.value)
                }
            }
            return .integer(Int64(cell.opened(.list).count(at: 0)))
        }
    }

    /// `LPOS`.
    private static func find(_ words: RespParser) throws(RespRefusal) -> Run {
        var (rank, count, most): (Int64, Int64?, Int64) = (1, nil, 0)
        for index in stride(from: 3, to: words.count, by: 2) {
            guard index + 1 < words.count else { throw .syntax }
            let number = try words.integer(index + 1)
            switch words.word(index) {
            case RespParser.packed("RANK"):
                guard number != 0 else {
                    throw RespRefusal(
                        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... "
                            + "or use negative to start from the end of the list")
                }
                guard number != .min else {
                    throw RespRefusal(
                        "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807")
                }
                rank = number
            case RespParser.packed("COUNT"):
                guard number >= 0 else { throw RespRefusal("ERR COUNT can't be negative") }
                count = number
            case RespParser.packed("MAXLEN"):
                guard number >= 0 else { throw RespRefusal("ERR MAXLEN can't be negative") }
                most = number
            default: throw .syntax
            }
        }
        let value = words.argument(2)
        return { [rank, count, most] cell in
            let wanted = count == 0 ? .max : rank.magnitude - 1 + (count ?? 1).magnitude
            let found = Self.places(
                of: value, in: cell.opened(.list), fromBack: rank < 0, count: wanted,
                looks: most == 0 ? .max : Int(most)
            ).dropFirst(Int(rank.magnitude - 1)).map { RespAnswer.integer(Int64($0)) }
            return count == nil ? found.first ?? .null : .array(found)
        }
    }
}
