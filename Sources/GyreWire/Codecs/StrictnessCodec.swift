import GyreBase
import GyreMessages

/// On the wire, type 1 is a `GossipMessage`, encoded as in frame kind 0x30, and type 2 is a `SwitchProgress`.
extension StrictnessMessage {
    private enum Kind {
        // On the wire; never renumber.
        static let table: UInt8 = 1
        static let progress: UInt8 = 2
    }

    /// Appends the kind, followed by its fields.
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .table(let message):
            buffer.writeInteger(Kind.table)
            try message.encode(into: &buffer)
        case .progress(let progress):
            buffer.writeInteger(Kind.progress)
            try progress.encode(into: &buffer)
        }
    }

    /// Reads what `encode` wrote.
    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        switch try buffer.readFixed(as: UInt8.self) {
        case Kind.table: self = .table(try GossipMessage(decoding: &buffer))
        case Kind.progress: self = .progress(try SwitchProgress(decoding: &buffer))
        default: throw .invalid(field: "strictness message")
        }
    }
}

/// On the wire: u64 round (0 for none), u8 last finished step (0 to 3), a flag for whether the node may hold keys, and
/// a list of the u64 XXH3 hashes of the records that it is ready to switch.
extension SwitchProgress {
    /// Appends `round`, `stage`, `mayHaveKeys`, the number of candidates, and the candidates.
    fileprivate func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        try Self.check(candidateCount: UInt64(self.candidates.count))
        buffer.writeInteger(self.round)
        buffer.writeInteger(self.stage.rawValue)
        buffer.writeFlag(self.mayHaveKeys)
        buffer.writeVarint(UInt64(self.candidates.count))
        for candidate in self.candidates { buffer.writeInteger(candidate) }
    }

    /// Reads what `encode` wrote.
    fileprivate init(decoding buffer: inout ByteReader) throws(DecodeError) {
        let round = try buffer.readFixed(as: UInt64.self)
        guard let stage = Stage(rawValue: try buffer.readFixed()) else { throw .invalid(field: "switch stage") }
        let mayHaveKeys = try buffer.readFlag()
        let count = try buffer.readVarint()
        try Self.check(candidateCount: count)
        var candidates: [UInt64] = []
        for _ in 0..<count { candidates.append(try buffer.readFixed()) }
        self.init(candidates: candidates, round: round, stage: stage, mayHaveKeys: mayHaveKeys)
    }

    private static func check(candidateCount count: UInt64) throws(DecodeError) {
        let countMax = UInt64(StrictnessRecord.countMax)
        guard count <= countMax else { throw .tooMany(count: count, countMax: countMax) }
    }
}
