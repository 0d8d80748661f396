import RealModule

/// A point on a sphere of the earth's size, in degrees. As in Redis, its score identifies its cell in a grid of 2²⁶ by
/// 2²⁶, with the bits of the column and the row interleaved.
struct GeoPoint {
    /// The coordinates from `-end` to `end`, divided into cells.
    private struct Axis {
        static let (longitude, latitude) = (Axis(end: 180), Axis(end: 85.051_128_78))
        private static let cells = Double(1 << 26)

        let end: Double

        private func clamped(_ degrees: Double) -> Double { min(max(degrees, -self.end), self.end) }
        private func start(_ cell: UInt64) -> Double { Double(cell) / Self.cells * (2 * self.end) - self.end }

        /// Returns the cell of a coordinate. `end` itself maps to an extra cell after the last one.
        func cell(_ degrees: Double) -> UInt64 {
            UInt64((self.clamped(degrees) + self.end) / (2 * self.end) * Self.cells)
        }
        func middle(_ cell: UInt64) -> Double { self.clamped((self.start(cell) + self.start(cell + 1)) / 2) }

        /// Returns the cells within `reach` of a coordinate, plus one on each side to allow for rounding errors.
        func cells(within reach: Double, of degrees: Double) -> ClosedRange<UInt64> {
            max(1, self.cell(degrees - reach)) - 1...self.cell(degrees + reach) + 1
        }
    }

    private static let earthRadius = 6_372_797.560_856
    private static let radiansPerDegree = Double.pi / 180

    let longitude: Double
    let latitude: Double

    var isValid: Bool { abs(self.longitude) <= Axis.longitude.end && abs(self.latitude) <= Axis.latitude.end }

    var score: Double {
        Double(Self.interleaved(Axis.longitude.cell(self.longitude), Axis.latitude.cell(self.latitude)))
    }

    /// The standard geohash, whose grid reaches the poles. Redis pads it to eleven characters.
    var geohash: String {
        let bits = Self.interleaved(Axis.longitude.cell(self.longitude), Axis(end: 90).cell(self.latitude))
        let digits = Array("0123456789bcdefghjkmnpqrstuvwxyz")
        return String((1...10).map { digits[Int(bits >> (52 - 5 * $0) & 31)] }) + "0"
    }

    private static func interleaved(_ column: UInt64, _ row: UInt64) -> UInt64 {
        func spread(_ bits: UInt64) -> UInt64 { (0..<32 as Range<UInt64>).reduce(0) { $0 | (bits & 1 << $1) << $1 } }
        return spread(column) << 1 | spread(row)
    }

    /// Returns the great-circle distance, computed with the haversine formula.
    func meters(to other: GeoPoint) -> Double {
        let unit = Self.radiansPerDegree
        let (from, to) = (self.latitude * unit, other.latitude * unit)
        let (north, east) = (
            Double.sin((to - from) / 2), Double.sin((other.longitude * unit - self.longitude * unit) / 2)
        )
        let haversine = north * north + Double.cos(from) * Double.cos(to) * east * east
        return 2 * Self.earthRadius * Double.asin(min(1, haversine.squareRoot()))
    }

    /// Returns a few sorted score ranges that cover all points within `east` meters east or west, and `north` meters
    /// north or south.
    func scores(east: Double, north: Double) -> [Range<Double>] {
        let unit = Self.radiansPerDegree
        let height = north / Self.earthRadius / unit
        // Meridians are closest at the edge that is nearest to a pole.
        let edge = min(abs(self.latitude) + height, Axis.latitude.end) * unit
        let width = 2 * Double.asin(min(1, Double.sin(min(east / Self.earthRadius, .pi) / 2) / Double.cos(edge))) / unit
        let rows = Axis.latitude.cells(within: height, of: self.latitude)
        // The area may extend across the date line.
        let parts = [-360.0, 0, 360].map { self.longitude + $0 }.filter { abs($0) - width <= Axis.longitude.end }
            .map { Axis.longitude.cells(within: width, of: $0) }
        // The cells of an aligned square have consecutive scores. Choose a size at which four or five squares span the
        // area.
        let shift = 64 - (parts.reduce(rows.count) { max($0, $1.count) } / 4).leadingZeroBitCount
        var squares: Set<UInt64> = []
        for column in parts.flatMap({ $0.lowerBound >> shift...$0.upperBound >> shift }) {
            for row in rows.lowerBound >> shift...rows.upperBound >> shift {
                squares.insert(Self.interleaved(column, row))
            }
        }
        let cells = Double(1 << (2 * shift))
        return squares.sorted().map { Double($0) * cells..<Double($0 + 1) * cells }
    }
}

extension GeoPoint {
    /// Decodes the center of a score's cell. The score may be any number, because `ZADD` can have stored it.
    init(score: Double) {
        let bits = UInt64(exactly: score.rounded(.towardZero)) ?? 0
        func gathered(_ bits: UInt64) -> UInt64 {
            (0..<32 as Range<UInt64>).reduce(0) { $0 | (bits >> $1) & (1 << $1) }
        }
        self.init(longitude: Axis.longitude.middle(gathered(bits >> 1)), latitude: Axis.latitude.middle(gathered(bits)))
    }
}
