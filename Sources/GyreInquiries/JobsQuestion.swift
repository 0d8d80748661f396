package import GyreMessages

/// Long work that goes on in a cluster.
package struct Job: Codable, Hashable, Sendable {
    /// `repair`, `clear`, `transfer`, `rebuild`, `hints` or `backup`.
    package var kind: String
    /// What commands know it by.
    package var id: String?
    /// What it does, for people.
    package var what: String
    /// How far it has come, as far as that is known.
    package var done: UInt64?
    package var total: UInt64?
    /// What those two count.
    package var unit: String?
    /// For how long it has been going on.
    package var milliseconds: UInt64?

    /// Joins the parts.
    package init(
        _ kind: String, _ what: String, id: String? = nil, done: UInt64? = nil, total: UInt64? = nil,
        unit: String? = nil, milliseconds: UInt64? = nil
    ) {
        (self.kind, self.what, self.id) = (kind, what, id)
        (self.done, self.total, self.unit, self.milliseconds) = (done, total, unit, milliseconds)
    }
}

/// Asks a node what long work it does, or takes part in.
package struct JobsQuestion: Question {
    /// The pages of one clear that a node has done. No node knows more: whoever clears asks for page after page, of any node.
    package struct ClearPart: Codable, Sendable {
        /// What all parts of a clear have in common.
        package struct Subject: Codable, Hashable, Sendable {
            /// The date of its moment.
            package let date: UInt64
            package let bucket: [UInt8]
            package let prefix: [UInt8]

            /// Joins the parts.
            package init(date: UInt64, bucket: [UInt8], prefix: [UInt8]) {
                (self.date, self.bucket, self.prefix) = (date, bucket, prefix)
            }
        }

        package let subject: Subject
        /// Keys that the pages have deleted.
        package let deleted: UInt64
        /// Positions of the ring that they have covered, of `ListPosition.count`.
        package let positions: UInt64
        /// Since the first one began.
        package let milliseconds: UInt64
        /// Whether one is under way, or has been a moment ago.
        package let isActive: Bool

        /// Joins the parts.
        package init(_ subject: Subject, deleted: UInt64, positions: UInt64, milliseconds: UInt64, isActive: Bool) {
            (self.subject, self.deleted, self.positions) = (subject, deleted, positions)
            (self.milliseconds, self.isActive) = (milliseconds, isActive)
        }
    }

    /// What the coordinator of a repair knows in addition to its counts.
    package struct Repair: Codable, Sendable {
        package let bucket: String?
        package let isDry: Bool
        /// How long the repair took, or has taken so far.
        package let nanoseconds: Int64

        /// Joins the parts.
        package init(bucket: String?, isDry: Bool, nanoseconds: Int64) {
            self.bucket = bucket
            self.isDry = isDry
            self.nanoseconds = nanoseconds
        }
    }

    /// What one node knows.
    package struct Answer: Codable, Sendable {
        /// What it does by itself, or coordinates.
        package var jobs: [Job] = []
        /// What every node that takes part says, and one saying is enough of.
        package var shared: [Job] = []
        /// Its parts of repairs that others coordinate.
        package var repairParts: [Job] = []
        /// Also of clears that are over.
        package var clears: [ClearPart] = []
        package var lastBackup: NotedBackup?
        /// The repair that the question names.
        package var repair: Repair?
        /// The cluster's time, in milliseconds since 1970.
        package let now: UInt64

        /// Nothing goes on.
        package init(now: UInt64) { self.now = now }
    }

    package static let topic = Inquiry.Topic.jobs

    /// The number of the only repair to report, which may be over. Older versions ignore it.
    package let repair: UInt64?

    /// Asks about all jobs, or about one repair.
    package init(repair: UInt64? = nil) { self.repair = repair }
}
