import GyreBase
import GyreMessages
import NIOCore

/// On the wire, by type:
///
/// - 1 list: u64 round, u64 view, u64 first token, u32 maximum count
/// - 2 listed: u64 round, list (≤ 65,536) of (u64 token, u64 digest), u64 last token
/// - 4 marker: u64 round
/// - 5 quiet: u64 round
/// - 6 drop: u64 round, list of (u64 token, u64 digest)
/// - 7 refused: u64 round
/// - 8 finish, with the tombstones that may be removed: as 6
extension TombstoneMessage {
    private enum Kind {
        // On the wire; never renumber.
        static let list: UInt8 = 1
        static let listed: UInt8 = 2
        static let marker: UInt8 = 4
        static let quiet: UInt8 = 5
        static let drop: UInt8 = 6
        static let refused: UInt8 = 7
        static let finish: UInt8 = 8
    }

    private var kind: UInt8 {
        switch self {
        case .list: Kind.list
        case .listed: Kind.listed
        case .finish: Kind.finish
        case .marker: Kind.marker
        case .quiet: Kind.quiet
        case .drop: Kind.drop
        case .refused: Kind.refused
        }
    }

    /// Appends the kind, the round, then the fields in declaration order.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        buffer.writeInteger(self.kind)
        buffer.writeInteger(self.round)
        switch self {
        case .list(_, let view, let from, let countMax):
            buffer.writeInteger(view)
            buffer.writeInteger(from.rawValue)
            buffer.writeInteger(countMax)
        case .listed(_, let marks, let last):
            try Self.encode(marks, into: &buffer)
            buffer.writeInteger(last.rawValue)
        case .drop(_, let marks), .finish(_, let marks): try Self.encode(marks, into: &buffer)
        case .marker, .quiet, .refused: break
        }
    }

    private static func encode(_ marks: [TombstoneMark], into buffer: inout ByteWriter) throws(DecodeError) {
        try buffer.writeCount(marks.count, countMax: TombstoneMark.countMax)
        for mark in marks {
            buffer.writeInteger(mark.token.rawValue)
            buffer.writeInteger(mark.digest)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let kind = try buffer.readFixed(as: UInt8.self)
        let round = try buffer.readFixed(as: UInt64.self)
        switch kind {
        case Kind.list:
            let view = try buffer.readFixed(as: UInt64.self)
            let from = Token(rawValue: try buffer.readFixed())
            self = .list(round: round, view: view, from: from, countMax: try buffer.readFixed())
        case Kind.listed:
            let marks = try Self.marks(&buffer)
            self = .listed(round: round, marks: marks, last: Token(rawValue: try buffer.readFixed()))
        case Kind.finish: self = .finish(round: round, marks: try Self.marks(&buffer))
        case Kind.marker: self = .marker(round: round)
        case Kind.quiet: self = .quiet(round: round)
        case Kind.drop: self = .drop(round: round, marks: try Self.marks(&buffer))
        case Kind.refused: self = .refused(round: round)
        default: throw .invalid(field: "tombstones")
        }
    }

    private static func marks(_ buffer: inout ByteReader) throws(DecodeError) -> [TombstoneMark] {
        let count = try buffer.readCount(countMax: TombstoneMark.countMax, elementBytesMin: 16)
        var marks: [TombstoneMark] = []
        marks.reserveCapacity(count)
        for _ in 0..<count {
            let token = Token(rawValue: try buffer.readFixed())
            marks.append(TombstoneMark(token: token, digest: try buffer.readFixed()))
        }
        return marks
    }
}
