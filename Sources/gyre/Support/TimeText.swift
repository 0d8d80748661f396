import ArgumentParser

/// A length of time as people write it: `500ms`, `1s`, `1.5s`, `5m`, `1h30m`, `7d`, `2 weeks`; a bare number means seconds.
struct TimeText: ExpressibleByArgument, Hashable, Sendable {
    /// The length, positive.
    let duration: Duration

    /// Whole milliseconds, at least 1.
    var milliseconds: UInt64 {
        let (seconds, attoseconds) = self.duration.components
        return max(1, UInt64(clamping: seconds) &* 1_000 &+ UInt64(clamping: attoseconds / 1_000_000_000_000_000))
    }

    /// The longest first. A capital M may be a month as well as a minute, and so is neither.
    private static let units: [(names: [String], seconds: Double)] = [
        (["w", "week", "weeks"], 604_800), (["d", "day", "days"], 86_400), (["h", "hr", "hour", "hours"], 3_600),
        (["m", "min", "mins", "minute", "minutes"], 60), (["s", "sec", "secs", "second", "seconds"], 1),
        (["ms"], 0.001), (["us", "µs"], 0.000_001),
    ]

    /// Reads the forms above; nil for anything else, for zero and for more than a hundred years.
    init?(argument: String) {
        func isDigit(_ character: Character) -> Bool { character.isASCII && (character.isNumber || character == ".") }
        var rest = Substring(argument.allSatisfy(isDigit) ? argument + "s" : argument)
        var units = Self.units[...]
        var seconds = 0.0
        while !rest.isEmpty {
            let digits = rest.prefix(while: isDigit)
            rest = rest.dropFirst(digits.count).drop(while: \.isWhitespace)
            let name = rest.prefix(while: \.isLetter)
            rest = rest.dropFirst(name.count).drop(while: \.isWhitespace)
            // Each unit is shorter than the one before it.
            units = units.drop { !$0.names.contains(name.lowercased()) }
            guard let count = Double(digits), name != "M", let unit = units.popFirst() else { return nil }
            seconds += count * unit.seconds
        }
        guard (0.000_000_001...100 * 366 * 86_400).contains(seconds) else { return nil }
        self.duration = .nanoseconds(Int64((seconds * 1_000_000_000).rounded()))
    }
}

extension TimeText {
    /// Whole seconds.
    init(seconds: Int) { self.duration = .seconds(seconds) }

    /// Shown as a default in help.
    var defaultValueDescription: String {
        self.milliseconds.isMultiple(of: 1_000) ? "\(self.milliseconds / 1_000)s" : "\(self.milliseconds)ms"
    }
}
