/// The format of generated secrets: `gyre_` followed by 32 random bytes in hexadecimal.
///
/// The format needs no escaping in a shell, a URL, an HTTP header or a Redis client. A double click selects the whole
/// secret, and secret scanners can recognize it. Users do not choose passwords of this form, so such a secret is known
/// to be random and unguessable, and a fast hash is sufficient to store it.
package enum SecretText {
    private static let start = "gyre_"
    private static let randomBytes = 32

    /// Generates a secret.
    package static func make() -> String {
        // The system generator is cryptographically secure.
        var random = SystemRandomNumberGenerator()
        return self.start + hexadecimal((0..<self.randomBytes).map { _ in UInt8.random(in: 0...255, using: &random) })
    }

    /// Whether `text` has the format of a generated secret.
    package static func isGenerated(_ text: some Collection<UInt8>) -> Bool {
        text.count == self.start.utf8.count + self.randomBytes * 2 && text.starts(with: self.start.utf8)
            && text.dropFirst(self.start.utf8.count).allSatisfy { byte in
                (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
                    || (UInt8(ascii: "a")...UInt8(ascii: "f")).contains(byte)
            }
    }
}
