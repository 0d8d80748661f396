import GyreBase
import GyreMessages

/// The readings fill the rest of a `clocks` frame, without a count. A frame without readings therefore has the layout
/// that older protocol versions expect.
extension ClockReading {
    static func encode(_ readings: [ClockReading], into buffer: inout ByteWriter) throws(DecodeError) {
        guard readings.count <= WireLimits.membersMax else { throw .invalid(field: "clock readings") }
        for reading in readings {
            try buffer.writeNode(reading.node)
            buffer.writeInteger(reading.wall.milliseconds)
            buffer.writeInteger(reading.ageMilliseconds)
        }
    }

    static func list(decoding buffer: inout ByteReader) throws(DecodeError) -> [ClockReading] {
        var readings: [ClockReading] = []
        while buffer.readableBytes > 0 {
            guard readings.count < WireLimits.membersMax else { throw .invalid(field: "clock readings") }
            let node = try buffer.readNode()
            let wall = WallTime(milliseconds: try buffer.readFixed())
            readings.append(ClockReading(node: node, wall: wall, ageMilliseconds: try buffer.readFixed()))
        }
        return readings
    }
}

/// ```text
/// question  u8 0
/// answer    u8 1, u64 wall clock in milliseconds, clock readings until the end of the frame
/// ```
extension ClockProbe {
    func encode(into buffer: inout ByteWriter) throws(DecodeError) {
        switch self {
        case .question:
            buffer.writeFlag(false)
        case .answer(let wall, let others):
            buffer.writeFlag(true)
            buffer.writeInteger(wall.milliseconds)
            try ClockReading.encode(others, into: &buffer)
        }
    }

    init(decoding buffer: inout ByteReader) throws(DecodeError) {
        if try buffer.readFlag() {
            let wall = WallTime(milliseconds: try buffer.readFixed())
            self = .answer(wall: wall, others: try ClockReading.list(decoding: &buffer))
        } else {
            self = .question
        }
    }
}
