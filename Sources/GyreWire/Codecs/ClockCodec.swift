import GyreBase
import GyreMessages

/// Readings fill the rest of a `clocks` frame and have no count, so a frame without any is the same in all protocol versions.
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
