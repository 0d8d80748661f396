package import GyreBase

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#elseif canImport(Darwin)
    import Darwin
#endif

/// Formats and parses timestamps such as `2026-12-21T15:30:00.123Z` (RFC 3339).
package enum RFC3339 {
    /// The smallest unit that is written. The remainder is truncated.
    package enum Precision {
        case seconds
        case milliseconds
    }

    private static let bytesMax = 40

    /// Formats a time in UTC. A year after 9999 has more than four digits.
    package static func format(_ time: WallTime, precision: Precision = .seconds) -> String {
        var seconds = time_t(time.milliseconds / 1_000)
        var parts = tm()
        let isConverted = gmtime_r(&seconds, &parts) != nil
        precondition(isConverted, "the year of any 64-bit number of milliseconds fits in a tm")
        var text = ""
        func append(_ number: Int32, width: Int = 2, then separator: String) {
            let digits = String(number)
            text += String(repeating: "0", count: max(0, width - digits.utf8.count))
            text += digits
            text += separator
        }
        append(parts.tm_year + 1_900, width: 4, then: "-")
        append(parts.tm_mon + 1, then: "-")
        append(parts.tm_mday, then: "T")
        append(parts.tm_hour, then: ":")
        append(parts.tm_min, then: ":")
        switch precision {
        case .seconds:
            append(parts.tm_sec, then: "Z")
        case .milliseconds:
            append(parts.tm_sec, then: ".")
            append(Int32(time.milliseconds % 1_000), width: 3, then: "Z")
        }
        return text
    }

    /// Parses a timestamp with a time zone. Returns nil for any other text, for a leap second, and for a time before 1970.
    ///
    /// It also accepts what databases and spreadsheets write: a space instead of `T`, and offsets such as `+01` and `+0100`. Fractions of
    /// a millisecond are truncated.
    package static func parse(_ text: String) -> WallTime? {
        guard text.utf8.count <= self.bytesMax else { return nil }
        var scanner = Scanner(rest: Array(text.utf8)[...])
        guard let local = scanner.dateAndTime() else { return nil }
        let fraction = scanner.skip(oneOf: ".") ? scanner.milliseconds() : 0
        guard let offset = scanner.offsetSeconds(), scanner.rest.isEmpty, local >= offset else { return nil }
        return WallTime(milliseconds: UInt64(local - offset) * 1_000 + fraction)
    }

    private struct Scanner {
        private static let digits = UInt8(ascii: "0")...UInt8(ascii: "9")

        var rest: ArraySlice<UInt8>

        /// Reads `2026-12-21T15:30:00` as seconds since 1970, as if it were in UTC.
        mutating func dateAndTime() -> Int? {
            guard let year = self.number(width: 4), self.skip(oneOf: "-"),
                let month = self.number(width: 2), self.skip(oneOf: "-"),
                let day = self.number(width: 2), self.skip(oneOf: "Tt "),
                let hour = self.number(width: 2), hour < 24, self.skip(oneOf: ":"),
                let minute = self.number(width: 2), minute < 60, self.skip(oneOf: ":"),
                let second = self.number(width: 2), second < 60
            else { return nil }
            var parts = tm()
            parts.tm_year = year - 1_900
            parts.tm_mon = month - 1
            parts.tm_mday = day
            parts.tm_hour = hour
            parts.tm_min = minute
            parts.tm_sec = second
            let seconds = timegm(&parts)
            // timegm normalizes its argument: February 30 becomes a day in March.
            return parts.tm_mon == month - 1 && parts.tm_mday == day ? seconds : nil
        }

        /// Reads the digits after the decimal point.
        mutating func milliseconds() -> UInt64 {
            var total: UInt64 = 0
            var unit: UInt64 = 100
            while let digit = self.number(width: 1) {
                total += UInt64(digit) * unit
                unit /= 10
            }
            return total
        }

        /// Reads a time zone as seconds east of UTC.
        mutating func offsetSeconds() -> Int? {
            if self.skip(oneOf: "Zz") { return 0 }
            let sign = self.rest.first == UInt8(ascii: "-") ? -1 : 1
            guard self.skip(oneOf: "+-"), let hours = self.number(width: 2), hours < 24 else { return nil }
            if self.rest.isEmpty { return sign * Int(hours) * 3_600 }
            _ = self.skip(oneOf: ":")
            guard let minutes = self.number(width: 2), minutes < 60 else { return nil }
            return sign * Int(hours * 60 + minutes) * 60
        }

        mutating func skip(oneOf characters: String) -> Bool {
            guard let first = self.rest.first, characters.utf8.contains(first) else { return false }
            self.rest.removeFirst()
            return true
        }

        private mutating func number(width: Int) -> Int32? {
            let field = self.rest.prefix(width)
            guard field.count == width, field.allSatisfy(Self.digits.contains) else { return nil }
            self.rest.removeFirst(width)
            return field.reduce(0) { $0 * 10 + Int32($1 - Self.digits.lowerBound) }
        }
    }
}
