import GyreBase
import GyreCausality
import GyreWire
import NIOCore

/// Hashes.
extension RespAction {
    static func hash(_ command: RespCommand, _ words: RespParser, at now: WallTime) throws(RespRefusal) -> Run? {
        let field = words.count > 2 ? words.argument(2) : ByteBuffer()
        switch command {
        case .hset, .hmset, .hsetnx: return try Self.putFields(command, words)
        case .hincrby, .hincrbyfloat: return try Self.addToField(command, words)
        case .hdel: return Self.removal(.hash, (2..<words.count).map { words.argument($0) })
        case .hget: return { Self.shown($0.opened(.hash).value(of: field, at: $0.now)) }
        case .hexists: return { .integer($0.opened(.hash).value(of: field, at: $0.now) == nil ? 0 : 1) }
        case .hstrlen: return { .integer(Int64($0.opened(.hash).value(of: field, at: $0.now)?.readableBytes ?? 0)) }
        case .hlen: return { .integer(Int64($0.opened(.hash).count(at: $0.now))) }
        case .hmget:
            let fields = (2..<words.count).map { words.argument($0) }
            return { cell in
                let hash = cell.opened(.hash)
                return .array(fields.map { Self.shown(hash.value(of: $0, at: cell.now)) })
            }
        case .hgetall: return { .map($0.opened(.hash).pairs(at: $0.now).map { (.bulk($0.key), .bulk($0.value)) }) }
        case .hkeys: return { .array($0.opened(.hash).keys(at: $0.now).map { .bulk($0) }) }
        case .hvals: return { .array($0.opened(.hash).pairs(at: $0.now).map { .bulk($0.value) }) }
        case .hscan: return try Self.scan(.hash, words)
        case .hrandfield: return try Self.anyFields(words)
        case .hexpire, .hpexpire, .hexpireat, .hpexpireat, .hpersist, .httl, .hpttl, .hexpiretime, .hpexpiretime:
            return try Self.fieldLives(command, words, at: now)
        default: return nil
        }
    }

    private static func putFields(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> Run {
        guard words.count % 2 == 0 else { throw .arity(command.rawValue) }
        let pairs = stride(from: 2, to: words.count, by: 2).map { (words.argument($0), words.argument($0 + 1)) }
        return { cell in
            let now = cell.now
            let count = cell.change(.hash) { hash in
                var count: Int64 = 0
                for (field, value) in pairs where command != .hsetnx || hash.value(of: field, at: now) == nil {
                    if hash.put(field, value, at: now) { count += 1 }
                }
                return count
            }
            return command == .hmset ? .simple("OK") : .integer(count)
        }
    }

    private static func addToField(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> Run {
        let field = words.argument(2)
        if command == .hincrbyfloat {
            guard let change = Fraction(words.argument(3)) else { throw RespRefusal("ERR value is not a valid float") }
            return { cell in
                let now = cell.now
                let before = cell.opened(.hash).value(of: field, at: now) ?? ByteBuffer(string: "0")
                guard let number = Fraction(before) else { return .error("ERR hash value is not a float") }
                guard let sum = number.adding(change) else {
                    return .error("ERR increment would produce NaN or Infinity")
                }
                let text = ByteBuffer(string: sum.text)
                cell.change(.hash) {
                    _ = $0.put(field, text, until: $0.end(of: field).flatMap { $0 > now ? $0 : nil })
                }
                return .bulk(text)
            }
        }
        let change = try words.integer(3)
        return { cell in
            let now = cell.now
            let value = cell.opened(.hash).value(of: field, at: now)
            guard let number = value.map(Tally.number) ?? 0 else { return .error("ERR hash value is not an integer") }
            let (sum, overflow) = number.addingReportingOverflow(change)
            guard !overflow else { return .error("ERR increment or decrement would overflow") }
            cell.change(.hash) { $0.add(change, to: field, at: now) }
            return .integer(sum)
        }
    }

    private static func anyFields(_ words: RespParser) throws(RespRefusal) -> Run {
        let hasValues = words.count == 4 && words.shown(3, 11).uppercased() == "WITHVALUES"
        guard words.count <= 3 || hasValues else { throw .syntax }
        let count = words.count > 2 ? try words.integer(2) : nil
        return { cell in
            let chosen = Self.chosen(cell.opened(.hash), count ?? 1, at: cell.now)
            guard count != nil else { return Self.shown(chosen.first?.key) }
            return Self.listed(chosen.map { (.bulk($0.key), .bulk($0.value)) }, withSecond: hasValues)
        }
    }

    /// Pairs as one array in RESP2 and as arrays of two in RESP3, or their first halves alone.
    static func listed(_ pairs: [(RespAnswer, RespAnswer)], withSecond hasSecond: Bool) -> RespAnswer {
        hasSecond ? .pairs(pairs) : .array(pairs.map(\.0))
    }

    // MARK: - Lives of single fields

    private static func fieldLives(
        _ command: RespCommand, _ words: RespParser, at now: WallTime
    ) throws(RespRefusal) -> Run {
        let sets = [.hexpire, .hpexpire, .hexpireat, .hpexpireat].contains(command)
        var index = sets ? 3 : 2
        var condition = RespExpireCondition()
        if sets, words.word(index) != RespParser.packed("FIELDS") {
            condition = try RespExpireCondition(words, from: index, to: index + 1)
            index += 1
        }
        guard index + 1 < words.count, words.word(index) == RespParser.packed("FIELDS") else {
            throw RespRefusal("ERR Mandatory argument FIELDS is missing or not at the right position")
        }
        guard try words.integer(index + 1) == Int64(words.count - index - 2), words.count > index + 2 else {
            throw RespRefusal("ERR The `numfields` parameter must match the number of arguments")
        }
        let fields = (index + 2..<words.count).map { words.argument($0) }
        guard sets else { return Self.showLives(command, fields) }
        let isMoment = command == .hexpireat || command == .hpexpireat
        let unit: Int64 = command == .hexpire || command == .hexpireat ? 1_000 : 1
        let count = try words.integer(2)
        guard count >= 0, let life = RespLife.milliseconds(count, unit: unit, isMoment: isMoment, at: now) else {
            throw .expiry(command)
        }
        return { [condition] cell in
            let now = cell.now
            let end = isMoment ? UInt64(life) : now + UInt64(life)
            return cell.change(.hash) { hash in
                .array(
                    fields.map { field in
                        guard hash.value(of: field, at: now) != nil else { return .integer(-2) }
                        let left = hash.end(of: field).map { $0 - min($0, now) }
                        guard condition.allows(Int64(clamping: end) - Int64(clamping: now), insteadOf: left) else {
                            return .integer(0)
                        }
                        guard end > now else {
                            hash.remove(field, at: now)
                            return .integer(2)
                        }
                        hash.live(field, until: end, at: now)
                        return .integer(1)
                    })
            }
        }
    }

    /// For each field -2 if it is not there, -1 if it lives for ever.
    private static func showLives(_ command: RespCommand, _ fields: [ByteBuffer]) -> Run {
        { cell in
            let now = cell.now
            return cell.change(.hash) { hash in
                .array(
                    fields.map { field in
                        guard hash.value(of: field, at: now) != nil else { return .integer(-2) }
                        guard let end = hash.end(of: field) else { return .integer(-1) }
                        switch command {
                        case .httl: return .integer(Int64((end - now + 500) / 1_000))
                        case .hpttl: return .integer(Int64(clamping: end - now))
                        case .hexpiretime: return .integer(Int64(end / 1_000))
                        case .hpexpiretime: return .integer(Int64(clamping: end))
                        default:
                            hash.live(field, until: nil, at: now)
                            return .integer(1)
                        }
                    })
            }
        }
    }
}
