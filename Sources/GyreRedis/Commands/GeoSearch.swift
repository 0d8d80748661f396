import GyreCausality
import GyreExecutor
import NIOCore

/// The members within a circle or a box: `GEOSEARCH` and its older forms.
struct GeoSearch {
    static let commands: [Command] =
        [
            Command("geosearch", arity: -7, .readOnly) { try GeoSearch($0).run(in: &$1) },
            Command("geosearchstore", arity: -8, [.write, .denyOOM], keys: .firstTwo) {
                try GeoSearch($0, destination: 1).run(in: &$1)
            },
        ] + Self.older("georadius", arity: -6, "FROMLONLAT") + Self.older("georadiusbymember", arity: -5, "FROMMEMBER")

    private typealias Hit = (entry: Scored, meters: Double)

    /// The center of the search, given either as a point or as a member.
    private var (point, member) = (GeoPoint?.none, ByteBuffer?.none)
    /// Either a radius, or a width and a height, in meters.
    private var lengths: [Double] = []
    private var unit = 1.0
    private var count: Int?
    private var isDescending: Bool?
    private var (takesAny, withDistance, withHash, withPoint, storesDistance) = (false, false, false, false, false)
    /// The position of the destination key among the arguments.
    private var destination: Int?

    /// Builds the `GEORADIUS` commands, which take the center and the radius as positional arguments.
    private static func older(_ name: String, arity: Int, _ middle: Keyword) -> [Command] {
        let parse = { @Sendable (arguments: Arguments) in try GeoSearch(arguments, middle: middle, mayStore: true) }
        return [
            Command(
                name, arity: arity, [.write, .denyOOM], keys: .first(and: { try parse($0).destination }),
                refine: { if (try? parse($0))?.destination == nil { $1.remove(.write) } },
                handler: .data { try parse($0).run(in: &$1) }),
            Command(name + "_ro", arity: arity, .readOnly) { try GeoSearch($0, middle: middle).run(in: &$1) },
        ]
    }

    private init(_ arguments: Arguments, middle: Keyword? = nil, mayStore: Bool = false, destination: Int? = nil) throws
    {
        self.destination = destination
        var options = OptionReader(arguments, from: destination == nil ? 2 : 3)
        if let middle { for option in [middle, "BYRADIUS"] { try self.readArea(option, &options) } }
        while let option = options.next() {
            switch option {
            case "ASC", "DESC": self.isDescending = option == "DESC"
            case "COUNT":
                self.count = Int(try arguments.integer(options.take()))
                guard self.count ?? 0 > 0 else { throw ReplyError("ERR COUNT must be > 0") }
            case "ANY": self.takesAny = true
            case "WITHCOORD": self.withPoint = true
            case "WITHDIST": self.withDistance = true
            case "WITHHASH": self.withHash = true
            case "STOREDIST" where destination != nil: self.storesDistance = true
            case "STORE" where mayStore, "STOREDIST" where mayStore:
                (self.destination, self.storesDistance) = (try options.take(), option != "STORE")
            case _ where middle == nil: try self.readArea(option, &options)
            default: throw ReplyError.syntax
            }
        }
        if self.destination != nil, self.withDistance || self.withHash || self.withPoint {
            let what = mayStore ? "STORE option in GEORADIUS" : "GEOSEARCHSTORE"
            throw ReplyError("ERR \(what) is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
        }
        let hasMiddle = self.point != nil || self.member != nil
        guard hasMiddle, !self.lengths.isEmpty else {
            let choice = hasMiddle ? "BYRADIUS and BYBOX" : "FROMMEMBER or FROMLONLAT"
            throw ReplyError("ERR exactly one of \(choice) can be specified for \(arguments.shown(0, 16))")
        }
        if self.takesAny, self.count == nil { throw ReplyError("ERR the ANY argument requires COUNT argument") }
    }

    private mutating func readArea(_ option: Keyword, _ options: inout OptionReader) throws {
        let arguments = options.arguments
        switch option {
        case "FROMLONLAT" where self.member == nil: self.point = try arguments.point(options.take(2))
        case "FROMMEMBER" where self.point == nil: self.member = arguments[try options.take()]
        case "BYRADIUS" where self.lengths.count != 2, "BYBOX" where self.lengths.count != 1:
            let names = option == "BYBOX" ? ["width", "height"] : ["radius"]
            let first = try options.take(names.count + 1)
            let lengths = try zip(names, first...).map { name, index in
                guard let length = try? arguments.double(index) else { throw ReplyError("ERR need numeric \(name)") }
                return length
            }
            guard lengths.allSatisfy({ $0 >= 0 }) else {
                throw ReplyError("ERR \(names.reversed().joined(separator: " or ")) cannot be negative")
            }
            self.unit = try arguments.unitOfLength(first + names.count)
            self.lengths = lengths.map { $0 * self.unit }
        default: throw ReplyError.syntax
        }
    }

    private func run(in transaction: inout Transaction) throws -> Reply {
        let source = self.destination == 1 ? 1 : 0
        var all = transaction[source].exists ? try self.hits(in: &transaction[source]) : []
        if self.isDescending != nil || self.count != nil && !self.takesAny {
            all.sort { self.isDescending == true ? $0.meters > $1.meters : $0.meters < $1.meters }
        }
        let hits = all.prefix(self.count ?? .max)
        guard self.destination != nil else { return .array(hits.map(self.reply)) }
        try Members.store(.sorted, source == 1 ? "geosearchstore" : "georadiusstore", key: 1 - source, in: &transaction)
        { set in
            for (entry, meters) in hits {
                set.put(entry.member, ByteBuffer(string: (self.storesDistance ? meters / self.unit : entry.score).text))
            }
        }
        return .count(hits.count)
    }

    /// Returns the members within the area, in score order.
    private func hits(in key: inout KeyState) throws -> [Hit] {
        let ranking = try key.collection(.sorted).ranking
        guard let middle = try self.point ?? self.member.flatMap({ try key.points([$0])[0] }) else {
            throw ReplyError("ERR could not decode requested zset member")
        }
        let isBox = self.lengths.count == 2
        let (east, north) = isBox ? (self.lengths[0] / 2, self.lengths[1] / 2) : (self.lengths[0], self.lengths[0])
        var hits: [Hit] = []
        for scores in middle.scores(east: east, north: north) {
            let (first, end) = (
                ranking.rank { $0.score < scores.lowerBound }, ranking.rank { $0.score < scores.upperBound }
            )
            // Read the range in chunks, because `ANY` may need only a few members.
            for entry in stride(from: first, to: end, by: 256).lazy.flatMap({ ranking[$0..<min(end, $0 + 256)] }) {
                let point = GeoPoint(score: entry.score)
                let (meters, corner) = (
                    middle.meters(to: point), GeoPoint(longitude: middle.longitude, latitude: point.latitude)
                )
                guard isBox ? middle.meters(to: corner) <= north && corner.meters(to: point) <= east : meters <= east
                else { continue }
                hits.append((entry, meters))
                if self.takesAny, hits.count == self.count { return hits }
            }
        }
        return hits
    }

    private func reply(_ hit: Hit) -> Reply {
        var parts = [Reply.bulk(hit.entry.member)]
        if self.withDistance { parts.append(.text((hit.meters / self.unit).text(decimals: 4))) }
        if self.withHash { parts.append(.integer(Int64(hit.entry.score))) }
        if self.withPoint { parts.append(GeoPoint(score: hit.entry.score).reply) }
        return parts.count == 1 ? parts[0] : .array(parts)
    }
}
