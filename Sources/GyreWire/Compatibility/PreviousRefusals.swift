import GyreBase
import GyreMembership
import GyreMessages

/// The previous release recognizes the cause of a refused handshake by its text.
extension RefusalCause {
    /// What must precede the reason. The reasons for the other causes already have the words that identify them.
    var textPrefix: String {
        guard case .twin(let twin) = self else { return "" }
        return "[twin \(twin.startedAt.milliseconds) \(String(twin.process, radix: 16)) \(twin.address)] "
    }
}

extension HelloReply {
    /// Creates a refusal that has arrived without a cause.
    init(refusalText text: String) {
        let words = text.split(separator: " ", maxSplits: 4, omittingEmptySubsequences: false)
        // An IPv6 address contains brackets too, so only the last bracket of the word closes the header.
        if words.count == 5, words[0] == "[twin", words[3].last == "]", let milliseconds = UInt64(words[1]),
            let process = UInt64(words[2], radix: 16), let address = PeerAddress(parsing: String(words[3].dropLast()))
        {
            let twin = TwinRefusal(startedAt: WallTime(milliseconds: milliseconds), address: address, process: process)
            self = .refused(reason: String(words[4]), cause: .twin(twin))
        } else if text.hasPrefix("settings differ: ") {
            self = .refused(reason: text, cause: .settings)
        } else {
            self = .refused(
                reason: text, cause: text.contains("is waiting because its store") ? .unusableStore : .other)
        }
    }
}
