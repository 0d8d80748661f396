import GyreBase
import GyreMessages

/// The previous release sends the answers to questions in binary form, by type:
///
/// - 4 status: see `NodeStatus`
/// - 5 location: u64 token, u32 partition, list (≤ 255) of nodes
/// - 7 buckets: u8 N, u8 R, u8 W, bucket records, then for each record: flag `sloppy`, u8 `StrictGuarantee`
/// - 12 access: u8 mode, list (≤ 4,096) of users
/// - 0x10 explained: see `ExplainReport`
/// - 0x11 repairing: repair counts, flag finished, list (≤ 1,024) of nodes that did not respond
extension ClientResponse {
    /// Appends a response that only the previous release sends or asks for.
    func encodePreviousKind(into buffer: inout ByteWriter) throws(DecodeError) {
        func write(_ kind: UInt8) { buffer.writeInteger(kind) }
        switch self {
        case .status(let report):
            write(4)
            try report.encode(into: &buffer)
        case .location(let report):
            write(5)
            try report.encode(into: &buffer)
        case .buckets(let report):
            write(7)
            try report.encode(into: &buffer)
        case .access(let report):
            write(12)
            try report.encode(into: &buffer)
        case .explained(let report):
            write(0x10)
            try report.encode(into: &buffer)
        case .repairing(let counts, let isOver, let silent):
            write(0x11)
            counts.encode(into: &buffer)
            buffer.writeFlag(isOver)
            try buffer.writeCount(silent.count, countMax: WireLimits.membersMax)
            for node in silent { try buffer.writeNode(node) }
        default: throw .invalid(field: "client response")
        }
    }

    init(previousKind kind: UInt8, decoding buffer: inout ByteReader) throws(DecodeError) {
        switch kind {
        case 4: self = .status(try NodeStatus(decoding: &buffer))
        case 5: self = .location(try LocationReport(decoding: &buffer))
        case 7: self = .buckets(try BucketReport(decoding: &buffer))
        case 12: self = .access(try AccessReport(decoding: &buffer))
        case 0x10: self = .explained(try ExplainReport(decoding: &buffer))
        case 0x11:
            let counts = try RepairCounts(decoding: &buffer)
            let isOver = try buffer.readFlag()
            let count = try buffer.readCount(countMax: WireLimits.membersMax, elementBytesMin: 8)
            var silent: [NodeID] = []
            for _ in 0..<count { silent.append(try buffer.readNode()) }
            self = .repairing(counts, isOver: isOver, silent: silent)
        default: throw .invalid(field: "client response")
        }
    }

    /// Like `encode`, for a receiver of the previous release.
    func encodeForPreviousRelease(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .failed(let failure):
            buffer.writeInteger(UInt8(6))
            failure.encodeForPreviousRelease(into: &buffer)
        // An empty answer to an inquiry.
        case .done: buffer.writeInteger(UInt16(0x2200))
        default: try self.encode(into: &buffer)
        }
    }
}
