import GyreBase
import GyreWire
import NIOCore

/// How long values live.
extension RespAction {
    static func live(_ command: RespCommand, _ words: RespParser, at now: WallTime) throws(RespRefusal) -> Run {
        guard command != .persist else {
            return { cell in
                guard cell.value != nil, cell.end != nil else { return .integer(0) }
                cell.live(until: nil)
                return .integer(1)
            }
        }
        let condition = try RespExpireCondition(words, from: 3)
        let isMoment = command == .expireat || command == .pexpireat
        let unit: Int64 = command == .expire || command == .expireat ? 1_000 : 1
        let count = try words.integer(2)
        guard let life = RespLife.milliseconds(count, unit: unit, isMoment: isMoment, at: now) else {
            throw .expiry(command)
        }
        return { cell in
            let left = isMoment ? max(0, life) - Int64(clamping: cell.now) : life
            guard cell.value != nil, condition.allows(left, insteadOf: cell.left) else { return .integer(0) }
            cell.live(until: cell.now + UInt64(max(0, left)))
            return .integer(1)
        }
    }
}

extension RespParser {
    /// An argument as the time that a value lives, in milliseconds.
    func life(_ index: Int, unit: Int64, _ command: RespCommand, at now: WallTime) throws(RespRefusal) -> UInt64 {
        let count = try self.integer(index)
        guard count > 0, let milliseconds = RespLife.milliseconds(count, unit: unit, at: now) else {
            throw .expiry(command)
        }
        return UInt64(milliseconds)
    }
}
