import NIOCore

/// Why a modifier of `ACL SETUSER` is refused.
struct RuleError: Error {
    /// The maximum number of bytes of a modifier that an error quotes.
    private static let shownBytesMax = 64

    private let reason: String

    init(_ reason: String) { self.reason = reason }

    func reply(naming name: String) -> ReplyError {
        ReplyError("ERR Error in ACL SETUSER modifier \(name): \(self.reason)")
    }

    /// Returns the error for the modifier at `position`, counted from 1.
    ///
    /// Applications log errors, so the error must not quote a password. An unknown word without the prefix of a rule
    /// could be a password whose `>` was forgotten, and is identified only by its position.
    func reply(about word: ByteBuffer, at position: Int) -> ReplyError {
        let text = String(decoding: word.readableBytesView.prefix(Self.shownBytesMax), as: UTF8.self)
        let passwordMarks = "><#!".utf8
        if let first = text.utf8.first, passwordMarks.contains(first) {
            return self.reply(naming: "'\(Unicode.Scalar(first))(hidden)'")
        }
        let isKeyword = ["nopass", "resetdbs"].contains(text.lowercased())
        let isRule = ["+", "-", "~", "%", "&", "(", "db="].contains { text.utf8.starts(with: $0.utf8) }
        guard isKeyword || isRule, !text.utf8.contains(where: { passwordMarks.contains($0) }) else {
            return self.reply(naming: "number \(position)")
        }
        return self.reply(naming: "'\(text)'")
    }
}
