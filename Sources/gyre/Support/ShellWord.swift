/// Quotes words for command lines that are printed for the user to copy.
enum ShellWord {
    /// Quotes `word` for `sh`, but only if it needs quotes.
    static func quoted(_ word: String) -> String {
        let isPlain = word.utf8.allSatisfy { byte in
            let character = Character(UnicodeScalar(byte))
            return character.isASCII && (character.isLetter || character.isNumber || "-._/:@,=+".contains(character))
        }
        guard !isPlain || word.isEmpty else { return word }
        return "'\(word.replacing("'", with: "'\\''"))'"
    }
}
