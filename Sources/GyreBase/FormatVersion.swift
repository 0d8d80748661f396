/// Which forms of records and messages a program reads. One number counts them all: it is the protocol version on the wire, and the
/// `format_version` of a data directory. docs/internals/storage-format.md says what each version added. Pure value.
package struct FormatVersion: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The number, 1 or more.
    package let rawValue: UInt16

    /// Wraps a number.
    package init(rawValue: UInt16) { self.rawValue = rawValue }

    /// What is in a data directory that every program opens.
    package static let first = Self(rawValue: 1)
    /// That of the oldest build that can be upgraded from. Its nodes do not say what they read.
    package static let unsaid = Self(rawValue: 2)
    /// Contexts over HTTP in the alphabet that clients of Riak decode.
    package static let riakContexts = Self(rawValue: 3)
    /// Tombstones are collected, buckets cleared, and listings leave out what is deleted.
    package static let collection = Self(rawValue: 4)
    /// Users and permissions. A program that does not know them would let everybody in.
    package static let access = Self(rawValue: 5)
    /// Messages between clients, which nodes hand on to each other.
    package static let messages = Self(rawValue: 6)
    /// Large records lie in files of their own. A program that does not know them would take them for damaged.
    package static let valueFiles = Self(rawValue: 7)
    /// Large collections are journals, which came with the same version.
    package static let journals = Self.valueFiles
    /// Owners renew the claims of a node that needs them for longer.
    package static let renewals = Self(rawValue: 8)
    /// Nodes tell each other how many subscribers each channel has, and which keyspace notifications are wanted.
    package static let subscriptionCounts = Self(rawValue: 9)
    /// Transactions are prepared on disks. A program that does not know them would leave half of one.
    package static let transactions = Self(rawValue: 10)
    /// Buckets with `conflicts=lww` merge by six rules. A program that does not know them would bring deleted data back.
    package static let merging = Self(rawValue: 11)
    /// Users have rules about keys, channels and commands. A program that does not know them would allow what they refuse.
    package static let rules = Self(rawValue: 12)
    /// Nodes answer inquiries, and ask each other on behalf of a client.
    package static let inquiries = Self(rawValue: 13)
    /// The ring says what N is, which came with the same version. A program that does not know that would look for keys elsewhere.
    package static let replicas = Self.inquiries
    /// Streams have a header and consumer groups. A program that does not know them would show them as entries.
    package static let streams = Self(rawValue: 14)
    /// Long lists lie in segments. A program that does not know them would show a list without most of its elements.
    package static let segments = Self(rawValue: 15)
    /// Locks have a shorter lease and are read with the grant, which came with the same version.
    package static let quickLocks = Self.segments
    /// Regions are linked, and changes logged. A program that does not know that would drop tombstones which other regions need.
    package static let regions = Self(rawValue: 16)
    /// Messages that guard against data loss from wrong clocks, full disks and refused hints. Older programs still open the disk.
    package static let safeguards = Self(rawValue: 17)
    /// What this program reads, and writes where all members read it.
    package static let newest = Self.safeguards

    /// Whether a form of this version stays on disks: once one was written, a program that does not read it must not open them.
    package var staysOnDisks: Bool {
        self == .access || self == .valueFiles || (self >= .transactions && self != .safeguards)
    }

    /// The first version of Gyre that reads this format, as in the table of docs/upgrade.md; nil for a format newer than this program.
    package var firstRelease: String? {
        switch self.rawValue {
        case 1...7: "0.1.0"
        case 8: "0.2.0"
        case 9: "0.3.0"
        case 10: "0.4.0"
        case 11: "0.5.0"
        case 12: "0.6.0"
        case 13: "0.7.0"
        case 14: "0.8.0"
        case 15: "0.9.0"
        case 16: "0.10.0"
        case 17: "0.11.0"
        default: nil
        }
    }

    /// The number.
    package var description: String { String(self.rawValue) }

    /// Older first.
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}
