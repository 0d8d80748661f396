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

/// Numbers of bytes as people write them. Pure functions.
enum SizeText {
    private static let units = [["", "b"]] + ["k", "m", "g", "t"].map { [$0, $0 + "b", $0 + "i", $0 + "ib"] }

    /// `512MiB`, `512Mi`, `512mb`, `512M` and `0.5 GiB` are the same. Nil for anything else, and for more than an `Int` holds.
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
        // There are no parts of a byte.
        return Int(exactly: power == 0 ? count : (count * Double(factor)).rounded(.down))
    }
}
