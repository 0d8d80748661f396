import ArgumentParser

/// A size as the value of an option.
struct SizeArgument {
    let bytes: Int
}

extension SizeArgument: ExpressibleByArgument {
    init?(argument: String) {
        guard let bytes = SizeText.bytes(argument) else { return nil }
        self.init(bytes: bytes)
    }

    var defaultValueDescription: String { String(self.bytes) }
}

/// Parses human-readable sizes.
enum SizeText {
    private static let units = [["", "b"]] + ["k", "m", "g", "t"].map { [$0, $0 + "b", $0 + "i", $0 + "ib"] }

    /// Returns the size in bytes. `512MiB`, `512Mi`, `512mb`, `512M` and `0.5 GiB` are equivalent. Returns nil if the
    /// text is invalid or the size overflows `Int`.
    static func bytes(_ text: String) -> Int? {
        let digits = text.prefix { !$0.isLetter && !$0.isWhitespace }
        let unit = text.dropFirst(digits.count).drop(while: \.isWhitespace).lowercased()
        guard let power = self.units.firstIndex(where: { $0.contains(unit) }) else { return nil }
        let factor = 1 << (10 * power)
        if let count = Int(digits) {
            let (bytes, overflow) = count.multipliedReportingOverflow(by: factor)
            return overflow ? nil : bytes
        }
        guard let count = Double(digits) else { return nil }
        // A fraction is rounded down if it has a unit, and rejected if it counts bytes.
        return Int(exactly: power == 0 ? count : (count * Double(factor)).rounded(.down))
    }
}
