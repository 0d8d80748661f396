public import GyreBase
public import GyreMembership

/// A node's refusal of another process that uses the same identity.
///
/// The process that started later must exit. Both processes compare the same values, so they agree on which one that is.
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

    /// The text of the refusal.
    public var reason: String {
        "two processes are using the same node identity; the other process is at \(self.address)"
    }

    /// The process that started earlier sorts first, and is the one that keeps running.
    public static func < (a: Self, b: Self) -> Bool {
        (a.startedAt, a.address, a.process) < (b.startedAt, b.address, b.process)
    }
}
