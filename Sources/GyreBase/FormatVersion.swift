/// A version of the stored data and network messages that a program can read. It is both the protocol version on the
/// wire and the `format_version` of a data directory. docs/internals/storage-format.md describes what each version
/// added.
@usableFromInline
package struct FormatVersion: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The number, 1 or more.
    @usableFromInline package let rawValue: UInt16

    /// Accepts any number, including formats that are newer than this program.
    package init(rawValue: UInt16) { self.rawValue = rawValue }

    @usableFromInline package var description: String { String(self.rawValue) }

    /// Older first.
    @inlinable
    package static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

// MARK: - The formats

extension FormatVersion {
    /// The initial format of a data directory, which every version of Gyre can open.
    package static let first = Self(rawValue: 1)
    /// The format of the oldest build that can be upgraded. Such nodes do not announce their format.
    package static let unversioned = Self(rawValue: 2)
    /// Requests can carry a `TraceContext`.
    package static let traces = Self.unversioned
    /// Locks, exchanges of clock readings, and puts that carry a timestamp.
    package static let locks = Self(rawValue: 3)
    /// Contexts over HTTP use the alphabet that Riak clients decode.
    package static let riakContexts = Self.locks
    /// Tombstones are garbage-collected, buckets can be cleared, and listings omit deleted keys.
    package static let tombstoneGC = Self(rawValue: 4)
    /// Users and permissions. An older program would accept every client.
    package static let access = Self(rawValue: 5)
    /// Pub/sub messages between nodes.
    package static let messages = Self(rawValue: 6)
    /// Counters and collections are deleted by a put with an end mark.
    package static let endMarks = Self.messages
    /// Large records are stored in separate files. An older program would treat them as damaged.
    package static let valueFiles = Self(rawValue: 7)
    /// Large collections are stored as journals.
    package static let journals = Self.valueFiles
    /// Locks can be renewed.
    package static let renewals = Self(rawValue: 8)
    /// Nodes exchange subscriber counts and the keyspace notifications that their clients want.
    package static let subscriptionCounts = Self(rawValue: 9)
    /// Transactions are prepared on disk. An older program would apply half of one.
    package static let transactions = Self(rawValue: 10)
    /// Buckets with `conflicts=lww` follow the merge rules of `Heads`. An older program would bring deleted data back.
    package static let merging = Self(rawValue: 11)
    /// Users have rules for keys, channels and commands. An older program would not enforce them.
    package static let rules = Self(rawValue: 12)
    /// Nodes answer inquiries, and relay requests on behalf of a client.
    package static let inquiries = Self(rawValue: 13)
    /// The ring state includes the number of replicas (N). An older program would look for keys on the wrong nodes.
    package static let replicas = Self.inquiries
    /// Streams have a header and consumer groups. An older program would show them as entries.
    package static let streams = Self(rawValue: 14)
    /// Long lists are stored in segments. An older program would show a list without most of its elements.
    package static let segments = Self(rawValue: 15)
    /// Locks have a shorter lease, and the reply that grants a lock carries the key's value.
    package static let quickLocks = Self.segments
    /// Regions and the change log. An older program would drop tombstones that other regions need.
    package static let regions = Self(rawValue: 16)
    /// Adds peer messages that guard against data loss from wrong clocks, full disks and refused hints.
    package static let safeguards = Self(rawValue: 17)
    /// Clients send changes to counters and collections as operations, which the server applies.
    package static let keyOperations = Self(rawValue: 18)
    /// The ring and the handshake carry a cluster ID. An older program would exchange data with other clusters.
    package static let clusterIdentity = Self(rawValue: 19)
    /// Records of strict buckets carry ballots. An older program would treat them as corrupt.
    package static let ballots = Self(rawValue: 20)
    /// Pub/sub messages and notifications for blocked clients go only to the nodes that need them.
    package static let directMessages = Self(rawValue: 21)
    /// Strings can be journals, and a journal can drop its oldest entries. An older program would misread both.
    package static let largeValues = Self(rawValue: 22)
    /// Transactions validate their reads when they prepare, and prepare and accept in one step.
    package static let fastCommits = Self.largeValues
    /// Regions replay each other's journal entries. An older program would send a replayed write back to its region,
    /// and would lose the `HiddenNumbers` of its entry.
    package static let regionReplay = Self(rawValue: 23)
    /// Nodes take consistent cuts for backups, and run only one backup at a time per destination.
    package static let backupCuts = Self(rawValue: 24)
    /// Nodes report changed keys to the nodes whose clients cache values. An older program would report none.
    package static let tracking = Self(rawValue: 25)
    /// Owners report ballots that they have promised but not stored, nodes probe each other's clocks, and puts carry
    /// more conditions.
    package static let openPromises = Self(rawValue: 26)
    /// Nodes tell each other which parts of a salvaged store are missing, and which lease numbers they have stored. An
    /// older program would take a lost key for an absent one, so it cannot open a store while that has gaps.
    package static let gaps = Self(rawValue: 27)
    /// The short messages of client requests travel between nodes in batches.
    package static let batches = Self.gaps
    /// A ring change can be canceled, and a dead node can be replaced without one. An older program could not read the
    /// stored ring during a change.
    package static let ringCancellation = Self(rawValue: 28)
    /// Users and bucket properties have origins, so that removed ones can be forgotten. An older program could not read
    /// these tables.
    package static let recordOrigins = Self(rawValue: 29)
    /// A write can name the time at which its value expires.
    package static let exactExpiry = Self.recordOrigins

    /// The format of the previous release.
    package static let previous = Self.recordOrigins
    /// The format of this release.
    package static let current = Self(rawValue: 30)

    /// The newest format that this program reads. It writes this format once all members can read it.
    package static let newest = Self.current

    /// Every format, oldest first. `FormatTableTests` compares it with docs/operating/upgrade.md.
    package static let table = [
        Row(.first, firstRelease: "0.1.0", diskUpgrade: .never),
        Row(.unversioned, firstRelease: "0.1.0", diskUpgrade: .never),
        Row(.locks, firstRelease: "0.1.0", diskUpgrade: .never),
        Row(.tombstoneGC, firstRelease: "0.1.0", diskUpgrade: .never),
        Row(.access, firstRelease: "0.1.0", diskUpgrade: .onFirstUse),
        Row(.messages, firstRelease: "0.1.0", diskUpgrade: .never),
        Row(.valueFiles, firstRelease: "0.1.0", diskUpgrade: .onFirstUse),
        Row(.renewals, firstRelease: "0.2.0", diskUpgrade: .never),
        Row(.subscriptionCounts, firstRelease: "0.3.0", diskUpgrade: .never),
        Row(.transactions, firstRelease: "0.4.0", diskUpgrade: .automatic),
        Row(.merging, firstRelease: "0.5.0", diskUpgrade: .automatic),
        Row(.rules, firstRelease: "0.6.0", diskUpgrade: .onFirstUse),
        Row(.inquiries, firstRelease: "0.7.0", diskUpgrade: .onFirstUse),
        Row(.streams, firstRelease: "0.8.0", diskUpgrade: .automatic),
        Row(.segments, firstRelease: "0.9.0", diskUpgrade: .automatic),
        Row(.regions, firstRelease: "0.10.0", diskUpgrade: .automatic),
        Row(.safeguards, firstRelease: "0.11.0", diskUpgrade: .never),
        Row(.keyOperations, firstRelease: "0.12.0", diskUpgrade: .never),
        Row(.clusterIdentity, firstRelease: "0.13.0", diskUpgrade: .automatic),
        Row(.ballots, firstRelease: "0.15.0", diskUpgrade: .automatic),
        Row(.directMessages, firstRelease: "0.17.0", diskUpgrade: .never),
        Row(.largeValues, firstRelease: "0.19.0", diskUpgrade: .automatic),
        Row(.regionReplay, firstRelease: "0.20.0", diskUpgrade: .automatic),
        Row(.backupCuts, firstRelease: "0.21.0", diskUpgrade: .never),
        Row(.tracking, firstRelease: "0.22.0", diskUpgrade: .never),
        Row(.openPromises, firstRelease: "0.23.0", diskUpgrade: .never),
        Row(.gaps, firstRelease: "0.24.0", diskUpgrade: .never),
        Row(.ringCancellation, firstRelease: "0.25.0", diskUpgrade: .automatic),
        Row(.recordOrigins, firstRelease: "0.26.0", diskUpgrade: .onFirstUse),
        Row(.current, firstRelease: "0.27.0", diskUpgrade: .automatic),
    ]
}

// MARK: - Reading the table

extension FormatVersion {
    /// When a format is recorded in the data directory. From then on, older programs refuse to open it.
    package enum DiskUpgrade: Sendable {
        /// The format is never recorded, because older programs can read or ignore everything that it stores.
        case never
        /// The format is recorded when its feature is first used.
        case onFirstUse
        /// The format is recorded as soon as the last node is upgraded and all nodes are up.
        case automatic
    }

    /// The facts about one format.
    package struct Row: Sendable {
        /// The format.
        package let format: FormatVersion
        /// The first version of Gyre that reads the format.
        package let firstRelease: String
        /// When the format is recorded in the data directory.
        package let diskUpgrade: DiskUpgrade

        fileprivate init(_ format: FormatVersion, firstRelease: String, diskUpgrade: DiskUpgrade) {
            self.format = format
            self.firstRelease = firstRelease
            self.diskUpgrade = diskUpgrade
        }
    }

    /// The formats that disks adopt automatically, oldest first.
    package static let automatic = Self.table.filter { $0.diskUpgrade == .automatic }.map(\.format)

    /// The known formats that an upgrade from `old` to `new` adds.
    package static func between(_ old: Self, _ new: Self) -> [Row] {
        Self.table.filter { old < $0.format && $0.format <= new }
    }

    /// The first version of Gyre that reads this format; nil for a format that this program does not know.
    package var firstRelease: String? { self.row?.firstRelease }

    /// Whether older programs must not open a disk on which this format has been written. True for an unknown format.
    package var staysOnDisks: Bool { self.row?.diskUpgrade != .never }

    private var row: Row? {
        let index = Int(self.rawValue) - 1
        return Self.table.indices.contains(index) ? Self.table[index] : nil
    }
}
