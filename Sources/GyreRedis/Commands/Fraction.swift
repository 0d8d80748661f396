import NIOCore

/// A decimal number with 17 fractional digits, as many as Redis shows. Arithmetic is exact, so 0.1 + 0.2 is 0.3.
struct Fraction {
    static let notFinite = ReplyError("ERR increment would produce NaN or Infinity")

    private static let digits = 17
    private static let one = Int128(100_000_000_000_000_000)
    private let units: Int128

    private init(units: Int128) { self.units = units }

    /// Parses a number. Returns nil for invalid text, or for more than 21 digits before the point. A nil `text` counts
    /// as 0.
    init?(_ text: ByteBuffer?) {
        let text = text ?? ByteBuffer(string: "0")
        guard text.readableBytes <= 64 else { return nil }
        let parts = String(buffer: text).lowercased().split(separator: "e", omittingEmptySubsequences: false)
        guard (1...2).contains(parts.count), let exponent = parts.count == 2 ? Int(parts[1]) : 0,
            exponent.magnitude <= 64
        else { return nil }
        var digits = parts[0]
        let isNegative = digits.first == "-"
        if isNegative || digits.first == "+" { digits = digits.dropFirst() }
        let halves = digits.split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
        let all = halves.joined()
        guard !all.isEmpty, all.utf8.allSatisfy({ (48...57).contains($0) }) else { return nil }
        // Digits beyond the supported precision are dropped.
        let shift = Self.digits + exponent - (halves.count == 2 ? halves[1].count : 0)
        let kept = shift < 0 ? all.dropLast(min(all.count, -shift)) : all[...]
        var units = Int128(0)
        for digit in kept.utf8 {
            let (product, overflow) = units.multipliedReportingOverflow(by: 10)
            let (sum, isFull) = product.addingReportingOverflow(Int128(digit - 48))
            guard !overflow, !isFull else { return nil }
            units = sum
        }
        for _ in 0..<max(0, shift) {
            let (product, overflow) = units.multipliedReportingOverflow(by: 10)
            guard !overflow else { return nil }
            units = product
        }
        self.units = isNegative ? -units : units
    }

    /// Returns the sum as the text that is stored and returned to the client.
    func text(adding other: Fraction) throws(ReplyError) -> ByteBuffer {
        let (sum, overflow) = self.units.addingReportingOverflow(other.units)
        guard !overflow else { throw Self.notFinite }
        return ByteBuffer(string: Fraction(units: sum).text)
    }

    /// The decimal form, without trailing zeros.
    private var text: String {
        let (whole, rest) = self.units.magnitude.quotientAndRemainder(dividingBy: Self.one.magnitude)
        var behind = String(rest)
        behind = String(repeating: "0", count: Self.digits - behind.count) + behind
        while behind.last == "0" { behind.removeLast() }
        return (self.units < 0 ? "-" : "") + "\(whole)" + (behind.isEmpty ? "" : "." + behind)
    }
}
