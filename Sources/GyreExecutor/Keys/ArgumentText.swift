public import GyreBase
public import GyreMessages

// The text forms that the command line, HTTP and the Redis protocol have in common.

extension TimeSpan {
    /// Describes the accepted forms, for error messages.
    public static let parsedForms = "a positive duration of at most 100 years, such as 30 (seconds), 1500ms or 7d"

    private static let textBytesMax = 128

    /// The units, longest first. A capital M is rejected, because it could mean a month or a minute.
    private static let textUnits: [(names: [String], seconds: Double)] = [
        (["w", "week", "weeks"], 604_800), (["d", "day", "days"], 86_400), (["h", "hr", "hour", "hours"], 3_600),
        (["m", "min", "mins", "minute", "minutes"], 60), (["s", "sec", "secs", "second", "seconds"], 1),
        (["ms"], 0.001), (["us", "µs"], 0.000_001),
    ]

    /// Parses a duration such as `500ms`, `1.5s`, `1h30m` or `2 weeks`. A number without a unit means seconds.
    /// Returns nil for any other text, for zero and for more than a hundred years.
    public init?(parsing text: String) {
        func isDigit(_ character: Character) -> Bool { character.isASCII && (character.isNumber || character == ".") }
        guard text.utf8.count <= Self.textBytesMax else { return nil }
        var rest = Substring(text.allSatisfy(isDigit) ? text + "s" : text)
        var units = Self.textUnits[...]
        var seconds = 0.0
        while !rest.isEmpty {
            let digits = rest.prefix(while: isDigit)
            rest = rest.dropFirst(digits.count).drop(while: \.isWhitespace)
            let name = rest.prefix(while: \.isLetter)
            rest = rest.dropFirst(name.count).drop(while: \.isWhitespace)
            // Units must appear in descending order, each at most once.
            units = units.drop { !$0.names.contains(name.lowercased()) }
            guard let count = Double(digits), name != "M", let unit = units.popFirst() else { return nil }
            seconds += count * unit.seconds
        }
        guard (0.000_000_001...100 * 366 * 86_400).contains(seconds) else { return nil }
        self.init(nanoseconds: Int64((seconds * 1_000_000_000).rounded()))
    }

    /// The duration as a TTL: whole milliseconds, and at least 1.
    public var timeToLiveMilliseconds: UInt64 { UInt64(Swift.max(1, self.wholeMilliseconds)) }
}

extension QuorumSize {
    /// Describes the accepted forms, for error messages.
    public static let parsedForms = "a number from 1 to N, 'one', 'quorum', 'all' or 'default'"

    /// Parses the value of R, W, PR or PW. A number is not checked against N, which only the node knows.
    public init?(parsing text: String) {
        switch text {
        case "default": self = .standard
        case "one": self = .one
        case "quorum": self = .quorum
        case "all": self = .all
        default:
            guard let count = UInt8(text), count > 0 else { return nil }
            self = .count(count)
        }
    }
}
