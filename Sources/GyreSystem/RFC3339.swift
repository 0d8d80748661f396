public import GyreBase

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

/// Formats and parses timestamps such as `2026-12-21T15:30:00.123Z` (RFC 3339).
public enum RFC3339 {
    /// The smallest unit that is written. The remainder is truncated.
    public enum Precision {
        case seconds
        case milliseconds
    }

    private static let bytesMax = 40
    private static let localBytes = "2026-12-21T15:30:00".utf8.count
    private static let style = Date.ISO8601FormatStyle()
    private static let styleWithMilliseconds = Date.ISO8601FormatStyle(includingFractionalSeconds: true)
    private static let digits = UInt8(ascii: "0")...UInt8(ascii: "9")

    /// Formats a time in UTC. A year after 9999 has more than four digits.
    public static func format(_ time: WallTime, precision: Precision = .seconds) -> String {
        // A `Date` is a floating-point number. The added quarter keeps it from falling into the previous millisecond.
        let date = Date(timeIntervalSince1970: (Double(time.milliseconds) + 0.25) / 1_000)
        return (precision == .seconds ? self.style : self.styleWithMilliseconds).format(date)
    }

    /// Parses a timestamp with a time zone. Returns nil for any other text, for a leap second, and for a time before 1970.
    ///
    /// It also accepts what databases and spreadsheets write: a space instead of `T`, and offsets such as `+01` and `+0100`. Fractions of
    /// a millisecond are truncated.
    public static func parse(_ text: String) -> WallTime? {
        guard text.utf8.count <= self.bytesMax else { return nil }
        var rest = text.uppercased().utf8.map { $0 == UInt8(ascii: " ") ? UInt8(ascii: "T") : $0 }[...]
        let local = String(decoding: rest.prefix(self.localBytes), as: UTF8.self) + "Z"
        rest = rest.dropFirst(self.localBytes)
        // Foundation turns February 30 into a day in March, so check that the date is written back unchanged.
        guard let date = try? self.style.parse(local), self.style.format(date) == local else { return nil }
        // Foundation would round the fraction, and ignore any text after the time zone.
        var fraction: ArraySlice<UInt8> = []
        if rest.first == UInt8(ascii: ".") {
            fraction = rest.dropFirst().prefix(while: self.digits.contains)
            rest = rest[fraction.endIndex...]
        }
        guard let offset = self.offsetSeconds(of: rest), let milliseconds = self.number(fraction + "000".utf8, width: 3)
        else { return nil }
        let seconds = Int(date.timeIntervalSince1970) - offset
        return UInt64(exactly: seconds * 1_000 + milliseconds).map { WallTime(milliseconds: $0) }
    }

    /// Converts `Z`, `+01`, `+0100` or `+01:00` to seconds east of UTC.
    private static func offsetSeconds(of zone: ArraySlice<UInt8>) -> Int? {
        if zone.elementsEqual("Z".utf8) { return 0 }
        guard let sign = zone.first, "+-".utf8.contains(sign),
            let hours = self.number(zone.dropFirst(), width: 2), hours < 24
        else { return nil }
        var rest = zone.dropFirst("+01".utf8.count)
        if rest.isEmpty { rest += "00".utf8 }
        rest.trimPrefix(":".utf8)
        guard rest.count == 2, let minutes = self.number(rest, width: 2), minutes < 60 else { return nil }
        return (hours * 60 + minutes) * (sign == UInt8(ascii: "-") ? -60 : 60)
    }

    /// The value of the first `width` bytes, or nil unless all of them are digits.
    private static func number(_ text: ArraySlice<UInt8>, width: Int) -> Int? {
        let field = text.prefix(width)
        guard field.count == width, field.allSatisfy(self.digits.contains) else { return nil }
        return Int(String(decoding: field, as: UTF8.self))
    }
}
