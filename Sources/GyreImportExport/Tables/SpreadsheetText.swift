/// Adds and removes the apostrophe that stops a spreadsheet from treating text as a formula, number, date or Boolean.
///
/// The check ignores leading apostrophes, so that `unguarded` reverses `guarded` and leaves `'tis` unchanged.
enum SpreadsheetText {
    private static let apostrophe = UInt8(ascii: "'")
    /// Any word that begins with one of these counts as a month. Never remove a prefix, or an import would keep the
    /// apostrophes that earlier exports added because of it.
    private static let monthPrefixes = Set(
        "jan feb mar apr may jun jul aug sep oct nov dec mär mrz mai okt dez fév avr jui aoû déc ene abr ago dic".split(
            separator: " "))

    static func guarded(_ text: String) -> String { Self.isRisky(text) ? "'" + text : text }

    /// Removes the guarding apostrophe. Returns nil if the text has none.
    static func unguarded(_ text: String) -> String? {
        text.utf8.first == Self.apostrophe && Self.isRisky(text)
            ? String(decoding: text.utf8.dropFirst(), as: UTF8.self) : nil
    }

    private static func isRisky(_ text: String) -> Bool {
        let start = String(decoding: text.utf8.drop { $0 == Self.apostrophe }.prefix(40), as: UTF8.self)
        guard let first = start.unicodeScalars.first, first != "[", first != "{" else { return false }
        guard first.properties.isAlphabetic else { return true }
        let lower = start.lowercased()
        let word = lower.prefix(while: \.isLetter)
        let rest = lower[word.endIndex...]
        if rest.allSatisfy(\.isWhitespace) { return SpreadsheetWords.truths.contains(word) }
        guard rest.first != ":" else { return false }
        if Self.monthPrefixes.contains(word.prefix(3)), rest.contains(where: \.isNumber) { return true }
        // A single letter is far more often part of a name such as `v1.2.3` than a weekday or a currency.
        if word.utf8.count == 1, rest.first?.isWhitespace != true, rest.first != "$" { return false }
        return Self.isDateOrAmount(beginningWith: word, in: text)
    }

    /// Whether the text looks like a date or an amount. A month or currency must be followed by a number. A weekday
    /// must be followed by a number or month, and at least one more part.
    private static func isDateOrAmount(beginningWith word: Substring, in text: String) -> Bool {
        let needsNumber = SpreadsheetWords.months.contains(word) || SpreadsheetWords.currencies.contains(word)
        guard needsNumber || SpreadsheetWords.weekdays.contains(word) else { return false }
        let start = String(decoding: text.utf8.drop { $0 == Self.apostrophe }.prefix(100), as: UTF8.self).lowercased()
        var parts = Self.wordsAndNumbers(in: start).dropFirst()
        // Skip the second word of a Portuguese weekday such as `segunda-feira`.
        if parts.first == "feira" { parts.removeFirst() }
        guard let next = parts.first else { return false }
        let isNumber = next.allSatisfy(\.isWholeNumber)
        if needsNumber, isNumber { return true }
        return SpreadsheetWords.weekdays.contains(word) && parts.count > 1
            && (isNumber || SpreadsheetWords.months.contains(next)) && start.contains(where: \.isWholeNumber)
    }

    private static func wordsAndNumbers(in text: String) -> [Substring] {
        var parts: [Substring] = []
        var rest = text[...]
        while let start = rest.firstIndex(where: { $0.isLetter || $0.isWholeNumber }) {
            let isWord = rest[start].isLetter
            let part = rest[start...].prefix { isWord ? $0.isLetter : $0.isWholeNumber && !$0.isLetter }
            parts.append(part)
            rest = rest[part.endIndex...]
        }
        return parts
    }
}
