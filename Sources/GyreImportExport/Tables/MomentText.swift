import GyreBase
import GyreSystem

/// Converts between milliseconds since 1970 and RFC 3339 timestamps. A time after the year 9999 is written as a number.
enum MomentText {
    private static let year10000: UInt64 = 253_402_300_800_000
    /// The smallest number of milliseconds that is accepted. A smaller number is probably a timestamp in seconds.
    private static let year1973: Int64 = 100_000_000_000

    static func text(_ moment: UInt64) -> String {
        guard moment < Self.year10000 else { return String(min(moment, UInt64(Int64.max))) }
        return RFC3339.format(WallTime(milliseconds: moment), precision: .milliseconds)
    }

    static func read(_ text: String) throws -> UInt64 {
        if let number = Int64(text), number >= 0 {
            guard number >= Self.year1973 else {
                throw TableError(
                    "the timestamp \(number) appears to be in seconds; use milliseconds since 1970, or a date and time")
            }
            return UInt64(number)
        }
        guard let moment = RFC3339.parse(text) ?? RFC3339.parse(Self.standardized(text)) else {
            throw TableError(
                "\(TableError.quote(text)) is not a valid timestamp; use a date and time from 1970 on with a time zone, such "
                    + "as 2030-01-31T12:00:00Z, or milliseconds since 1970"
            )
        }
        return moment.milliseconds
    }

    /// Adds missing seconds, and rewrites the zones `UTC`, `GMT` and those that follow a space.
    private static func standardized(_ text: String) -> String {
        let minutesEnd = "2030-01-31T12:00".count
        var rest = text.dropFirst(minutesEnd).uppercased().filter { $0 != " " }
        if rest.hasSuffix("UTC") || rest.hasSuffix("GMT") { rest = rest.dropLast(3) + "Z" }
        return text.prefix(minutesEnd) + (rest.first == ":" ? "" : ":00") + rest
    }
}
