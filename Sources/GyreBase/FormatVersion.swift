/// A version of the stored data and the network messages. It is both the protocol version on the wire and the
/// `format_version` of a data directory.
///
/// A release talks only to itself and to the previous release. CONTRIBUTING.md has the rules for changing a format.
public struct FormatVersion: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The format of the previous release. New and migrated data directories start with it.
    public static let previous = Self(rawValue: 29)
    /// The format of this release. A cluster adopts it once all members can read it.
    public static let current = Self(rawValue: 30)

    /// The version of Gyre whose format is `previous`.
    public static let previousRelease = "0.26.0"
    /// The version of Gyre whose format is `current`.
    public static let currentRelease = "0.27.0"

    /// The number, 1 or more.
    public let rawValue: UInt16

    /// Accepts any number, including formats that are newer than this program.
    public init(rawValue: UInt16) { self.rawValue = rawValue }

    public var description: String { String(self.rawValue) }

    /// Whether a data directory with this format can still be rolled back to a version before the previous release.
    ///
    /// The previous release adopts format 28 as soon as all of its nodes are upgraded and none holds the format.
    public var predatesPreviousRelease: Bool { self.rawValue < 28 }

    /// Older first.
    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}
