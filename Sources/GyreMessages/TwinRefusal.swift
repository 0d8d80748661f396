public import GyreBase
public import GyreMembership

/// A node's refusal of another process that uses the same identity.
///
/// It is sent as the text of `HelloReply.refused`, because the payloads of the handshake never change. The text has a
/// machine-readable part in brackets, followed by a human-readable message. The process that started later must exit.
/// Both processes compare the same values, so they agree on which one that is.
public struct TwinRefusal: Hashable, Comparable, Sendable {
    /// When the answering process started, by its wall clock.
    public let startedAt: WallTime
    /// The address of the answering process.
    public let address: PeerAddress
    /// A random number by which a process recognizes itself if it connects to itself through a proxy or another name.
    public let process: UInt64

    public init(startedAt: WallTime, address: PeerAddress, process: UInt64) {
        self.startedAt = startedAt
        self.address = address
        self.process = process
    }

    /// Parses a `reason`. Returns nil if it is another kind of refusal.
    public init?(reason: String) {
        let words = reason.split(separator: " ", maxSplits: 4, omittingEmptySubsequences: false)
        // An IPv6 address contains brackets too, so only the last bracket of the word closes the header.
        guard words.count == 5, words[0] == "[twin", words[3].last == "]",
            let milliseconds = UInt64(words[1]), let process = UInt64(words[2], radix: 16),
            let address = PeerAddress(parsing: String(words[3].dropLast()))
        else { return nil }
        self.init(startedAt: WallTime(milliseconds: milliseconds), address: address, process: process)
    }

    /// The text of the refusal.
    public var reason: String {
        "[twin \(self.startedAt.milliseconds) \(String(self.process, radix: 16)) \(self.address)] "
            + "two processes are using the same node identity; the other process is at \(self.address)"
    }

    /// The process that started earlier sorts first, and is the one that keeps running.
    public static func < (a: Self, b: Self) -> Bool {
        (a.startedAt, a.address, a.process) < (b.startedAt, b.address, b.process)
    }
}
