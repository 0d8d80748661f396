import GyreBase
import GyreCausality
import GyreWire
import NIOCore

/// Sets of several keys.
extension RespGroup {
    static func moveMember(_ words: RespParser) -> RespGroup {
        let member = words.argument(3)
        return RespGroup([words.argument(1), words.argument(2)]) { look in
            var refusal: RespAnswer?
            let source = Self.open(look, 0, &refusal, .set)
            if source != nil { _ = Self.open(look, 1, &refusal, .set) }
            if let refusal { return refusal }
            guard let (set, now) = source, set.value(of: member, at: now) != nil else { return .integer(0) }
            look(0) { cell in
                cell.change(.set) { _ = $0.remove(member, at: now) }
                cell.hasHandedOver = true
            }
            look(1) { cell in cell.change(.set) { if $0.value(of: member, at: now) == nil { $0.put(member) } } }
            return .integer(1)
        }
    }

    static func combineSets(_ command: RespCommand, _ words: RespParser) throws(RespRefusal) -> RespGroup {
        let isStored = [.sinterstore, .sunionstore, .sdiffstore].contains(command)
        var most = Int.max
        var keys = (1..<words.count).map { words.argument($0) }
        if command == .sintercard {
            keys = try Self.counted(words, 1, command)
            most = try Self.limit(words, 2 + keys.count)
        }
        return RespGroup(keys, isRead: !isStored) { [keys, most] look in
            var refusal: RespAnswer?
            let first = isStored ? 1 : 0
            var result: Set<ByteBuffer> = []
            for key in first..<keys.count {
                let members = Self.open(look, key, &refusal, .set).map { Set($0.all.keys(at: $0.now)) } ?? []
                switch command {
                case .sunion, .sunionstore: result.formUnion(members)
                case _ where key == first: result = members
                case .sdiff, .sdiffstore: result.subtract(members)
                default: result.formIntersection(members)
                }
            }
            if let refusal { return refusal }
            if command == .sintercard { return .integer(Int64(min(result.count, most))) }
            let ordered = result.sorted { Collection.order($0, $1) < 0 }
            guard isStored else { return .set(ordered.map { .bulk($0) }) }
            Self.store(look, 0, .set) { set in for member in ordered { set.put(member) } }
            return .integer(Int64(ordered.count))
        }
    }
}
