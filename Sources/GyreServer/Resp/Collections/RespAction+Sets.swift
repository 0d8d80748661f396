import GyreBase
import GyreCausality
import GyreWire
import NIOCore

/// Sets of one key.
extension RespAction {
    static func set(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> Run? {
        let members = (2..<max(2, words.count)).map { words.argument($0) }
        switch command {
        case .sadd:
            return { cell in
                // One that is there is added anew, so that it outlasts a removal on another side.
                cell.change(.set) { set in .integer(Int64(members.count { set.put($0) })) }
            }
        case .srem: return Self.removal(.set, members)
        case .smembers: return { .set($0.opened(.set).keys(at: $0.now).map { .bulk($0) }) }
        case .scard: return { .integer(Int64($0.opened(.set).count(at: $0.now))) }
        case .sismember: return { .integer($0.opened(.set).value(of: members[0], at: $0.now) == nil ? 0 : 1) }
        case .smismember:
            return { cell in
                let set = cell.opened(.set)
                return .array(members.map { .integer(set.value(of: $0, at: cell.now) == nil ? 0 : 1) })
            }
        case .srandmember, .spop: return try Self.anyMembers(command, words)
        case .sscan: return try Self.scan(.set, words)
        default: return nil
        }
    }

    /// Removes members and says how many were there.
    static func removal(_ kind: Collection.Kind, _ members: [ByteBuffer]) -> Run {
        { cell in
            let now = cell.now
            return cell.change(kind) { all in
                .integer(Int64(members.reduce(0) { $0 + (all.remove($1, at: now) ? 1 : 0) }))
            }
        }
    }

    private static func anyMembers(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> Run {
        guard words.count <= 3 else { throw .syntax }
        if command == .srandmember {
            let count = words.count == 3 ? try words.integer(2) : nil
            return { cell in
                let chosen = Self.chosen(cell.opened(.set), count ?? 1, at: cell.now)
                return count == nil ? Self.shown(chosen.first?.key) : .array(chosen.map { .bulk($0.key) })
            }
        }
        let count = words.count == 3 ? try words.amount(2) : nil
        return { cell in
            let now = cell.now
            let chosen = Self.chosen(cell.opened(.set), count ?? 1, at: now).map(\.key)
            if !chosen.isEmpty { cell.change(.set) { set in for key in chosen { set.remove(key, at: now) } } }
            return count == nil ? chosen.first.map { .bulk($0) } ?? .null : .set(chosen.map { .bulk($0) })
        }
    }

    /// So many of them by chance; below zero as many, and each perhaps several times.
    static func chosen(_ all: Collection, _ count: Int64, at now: UInt64) -> [(key: ByteBuffer, value: ByteBuffer)] {
        let length = all.count(at: now)
        guard length > 0 else { return [] }
        let living = length == all.count(at: 0) ? nil : all.pairs(at: now)
        var random = SeededRandom(seed: Self.nextMark())
        // A shuffle that stops early, with only the places noted that it has moved.
        var moved: [Int: Int] = [:]
        return (0..<Int(min(count.magnitude, UInt64(count < 0 ? Self.chosenMax : length)))).map { drawn in
            let first = count < 0 ? 0 : drawn
            var place = first + Int(random.below(UInt64(length - first)))
            if count > 1 { place = moved.updateValue(moved[first] ?? first, forKey: place) ?? place }
            return living?[place] ?? all[place]
        }
    }
    /// The most members that one command draws.
    private static let chosenMax = 1 << 20

    /// `SSCAN`, `HSCAN` and `ZSCAN`: all at once, as Redis does with small collections.
    static func scan(_ kind: Collection.Kind, _ words: RespParser) throws(RespRefusal) -> Run {
        guard UInt64(String(buffer: words.argument(2))) != nil else { throw RespRefusal("ERR invalid cursor") }
        var pattern: RespPattern?
        var hasValues = kind != .set
        var index = 3
        while index < words.count {
            let word = words.word(index)
            index += 1
            if word == RespParser.packed("NOVALUES"), kind == .hash {
                hasValues = false
                continue
            }
            guard index < words.count else { throw .syntax }
            switch word {
            case RespParser.packed("MATCH"): pattern = try RespPattern(checking: words.argument(index))
            case RespParser.packed("COUNT"): guard try words.integer(index) > 0 else { throw .syntax }
            default: throw .syntax
            }
            index += 1
        }
        let isOver = words.argument(2) != ByteBuffer(string: "0")
        return { [hasValues, pattern] cell in
            var found: [RespAnswer] = []
            cell.opened(kind).forEach(at: cell.now) { key, value in
                guard !isOver, pattern?.matches(key) ?? true else { return !isOver }
                found.append(.bulk(key))
                if hasValues {
                    found.append(.bulk(kind == .sorted ? ByteBuffer(string: Self.scoreText(value)) : value))
                }
                return true
            }
            return .array([.text("0"), .array(found)])
        }
    }
}

extension RespParser {
    /// An argument as a number of things, zero or more.
    func amount(_ index: Int) throws(RespRefusal) -> Int64 {
        guard let count = try? self.integer(index), count >= 0 else {
            throw RespRefusal("ERR value is out of range, must be positive")
        }
        return count
    }
}

extension Collection {
    /// Removes the members at some places, and returns them.
    mutating func take(_ places: [Int]) -> [(key: ByteBuffer, value: ByteBuffer)] {
        let taken = places.map { self[$0] }
        for one in taken { self.remove(one.key, at: 0) }
        return taken
    }

    /// The keys that are shown, in the order of their bytes.
    func keys(at now: UInt64) -> [ByteBuffer] {
        var keys: [ByteBuffer] = []
        self.forEach(at: now) { key, _ in
            keys.append(key)
            return true
        }
        return keys
    }

    /// Keys and values that are shown.
    func pairs(at now: UInt64) -> [(key: ByteBuffer, value: ByteBuffer)] {
        var pairs: [(key: ByteBuffer, value: ByteBuffer)] = []
        self.forEach(at: now) { key, value in
            pairs.append((key, value))
            return true
        }
        return pairs
    }
}
