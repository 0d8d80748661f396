import GyreCausality
import GyreExecutor
import NIOCore

/// Geospatial commands, which use sorted sets whose scores encode coordinates.
enum Geo {
    static let commands: [Command] = [
        Command("geoadd", arity: -5, [.write, .denyOOM], run: Self.add),
        Command("geopos", arity: -2, .readOnly) {
            .array(try $1.key.points($0.from(2)).map { $0?.reply ?? .nullArray })
        },
        Command("geohash", arity: -2, .readOnly) {
            .array(try $1.key.points($0.from(2)).map { $0.map { .text($0.geohash) } ?? .null })
        },
        Command("geodist", arity: -4, .readOnly) { arguments, transaction in
            guard arguments.count <= 5 else { throw ReplyError.syntax }
            let unit = arguments.count == 5 ? try arguments.unitOfLength(4) : 1
            let ends = try transaction.key.points([arguments[2], arguments[3]]).compactMap(\.self)
            return ends.count == 2 ? .text((ends[0].meters(to: ends[1]) / unit).text(decimals: 4)) : .null
        },
    ]

    /// Translates `GEOADD` into a `ZADD` with the same options.
    @Sendable private static func add(_ arguments: Arguments, _ transaction: inout Transaction) throws -> Reply {
        let known: [Keyword] = ["NX", "XX", "CH"]
        let options = arguments.from(2).map { Keyword($0) }.prefix(while: known.contains)
        var words = (0..<2 + options.count).map { arguments[$0] }
        guard (arguments.count - words.count) % 3 == 0, !options.contains("NX") || !options.contains("XX") else {
            throw ReplyError.syntax
        }
        for index in stride(from: words.count, to: arguments.count, by: 3) {
            words += [ByteBuffer(string: try arguments.point(index).score.text), arguments[index + 2]]
        }
        return try SortedSets.add(Arguments(words), &transaction)
    }
}

extension GeoPoint {
    var reply: Reply { .array([.double(self.longitude), .double(self.latitude)]) }
}

extension KeyState {
    /// Returns the coordinates of each member, or nil for a member that does not exist.
    mutating func points(_ members: [ByteBuffer]) throws -> [GeoPoint?] {
        try self.members(members, .sorted).map { $0.flatMap(Double.init(text:)).map(GeoPoint.init(score:)) }
    }
}

extension Arguments {
    /// Parses the longitude at `index` and the latitude that follows it.
    func point(_ index: Int) throws(ReplyError) -> GeoPoint {
        let point = GeoPoint(longitude: try self.double(index), latitude: try self.double(index + 1))
        guard point.isValid else {
            throw ReplyError(
                "ERR invalid longitude,latitude pair \(point.longitude.text(decimals: 6)),\(point.latitude.text(decimals: 6))"
            )
        }
        return point
    }

    /// Parses a unit, and returns its length in meters.
    func unitOfLength(_ index: Int) throws(ReplyError) -> Double {
        switch self.keyword(index) {
        case "M": 1
        case "KM": 1_000
        case "FT": 0.3048
        case "MI": 1_609.34
        default: throw ReplyError("ERR unsupported unit provided. please use M, KM, FT, MI")
        }
    }
}

extension Double {
    /// Formats the number with `decimals` fractional digits. A very large number uses the default format.
    func text(decimals: Int) -> String {
        let scale = (0..<decimals).reduce(1) { scale, _ in 10 * scale }
        guard let units = Int(exactly: (abs(self) * Double(scale)).rounded(.toNearestOrEven)) else { return self.text }
        return "\(self < 0 ? "-" : "")\(units / scale).\(String(scale + units % scale).dropFirst())"
    }
}
