package import GyreBase
package import GyreCausality
import GyreMessages

/// Identifies the versions of a key that a client has read. Pass it to the next put or delete of that key to replace
/// those versions.
///
/// A context is opaque. To store or transmit it, use `text`. It is valid for only one key, because its checksum is
/// seeded with the key's token. A corrupt context, or a context of another key, is therefore refused and cannot hide
/// another client's write.
public struct CausalContext: Hashable, Sendable, CustomStringConvertible {
    /// The maximum length in bytes that `init(text:)` accepts.
    public static let textBytesMax = ContextToken.textBytesMax

    private let token: ContextToken

    /// The context of `name` that covers `vector`.
    package init(_ vector: VersionVector, of name: ObjectName) { self.token = ContextToken(vector, of: name) }

    /// Parses the `text` of a context. Whether the context belongs to a given key is checked only when it is used.
    ///
    /// - Throws: `badRequest` if `text` is not a valid context.
    public init(text: String) throws(GyreError) {
        guard let token = ContextToken(text: text) else {
            throw GyreError(
                .badRequest, "invalid causal context '\(text.prefix(40))'", try: Self.advice,
                command: Self.commandAdvice)
        }
        self.token = token
    }

    /// The context as a string of letters, digits, `-` and `_`, which is safe in headers, URLs and command lines.
    public var text: String { self.token.text }

    /// The same as `text`.
    public var description: String { self.text }

    /// Returns the version vector of the context.
    ///
    /// - Throws: `badRequest` if the context is corrupt or belongs to another key.
    package func vector(for name: ObjectName) throws(GyreError) -> VersionVector {
        guard let vector = self.token.vector(for: name) else {
            throw GyreError(
                .badRequest, "the causal context is corrupt or belongs to another key", try: Self.advice,
                command: Self.commandAdvice)
        }
        return vector
    }

    private static let advice = "use the context returned by a get or put of this key"
    private static let commandAdvice = "use the context that 'gyre get --head' prints for this key"
}
