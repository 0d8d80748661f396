import GyreMessages

/// A long-running task in a cluster.
package struct Job: Codable, Hashable, Sendable {
    /// `repair`, `clear`, `transfer`, `rebuild`, `hints` or `backup`.
    package var kind: String
    /// The ID by which commands refer to the job.
    package var id: String?
    /// A human-readable description of the job.
    package var what: String
    /// The amount of finished work, if it is known.
    package var done: UInt64?
    package var total: UInt64?
    /// The unit of `done` and `total`.
    package var unit: String?
    /// How long the job has been running.
    package var milliseconds: UInt64?

    package init(
        _ kind: String, _ what: String, id: String? = nil, done: UInt64? = nil, total: UInt64? = nil,
        unit: String? = nil, milliseconds: UInt64? = nil
    ) {
        (self.kind, self.what, self.id) = (kind, what, id)
        (self.done, self.total, self.unit, self.milliseconds) = (done, total, unit, milliseconds)
    }
}

/// Asks a node which long-running tasks it runs or participates in.
package struct JobsQuestion: Question {
    /// One node's share of the work of clearing a bucket. No node knows the total progress, because the client may send
    /// each `ClearRequest` page to a different node.
    package struct ClearPart: Codable, Sendable {
        /// Identifies the clear to which a part belongs.
        package struct Subject: Codable, Hashable, Sendable {
            /// The timestamp of the clear's `Moment`.
            package let date: UInt64
            package let bucket: [UInt8]
            package let prefix: [UInt8]

            package init(date: UInt64, bucket: [UInt8], prefix: [UInt8]) {
                (self.date, self.bucket, self.prefix) = (date, bucket, prefix)
            }
        }

        package let subject: Subject
        /// Keys that the pages have deleted.
        package let deleted: UInt64
        /// The number of ring positions that the pages have covered, out of `ListPosition.count`.
        package let positions: UInt64
        /// The time since the first page began.
        package let milliseconds: UInt64
        /// Whether a page is running or has just finished.
        package let isActive: Bool

        package init(_ subject: Subject, deleted: UInt64, positions: UInt64, milliseconds: UInt64, isActive: Bool) {
            (self.subject, self.deleted, self.positions) = (subject, deleted, positions)
            (self.milliseconds, self.isActive) = (milliseconds, isActive)
        }
    }

    /// The details of a repair that its `RepairCounts` do not include. The coordinator of the repair reports them.
    package struct Repair: Codable, Sendable {
        package let bucket: String?
        package let isDry: Bool
        /// How long the repair took, or has taken so far.
        package let nanoseconds: Int64

        package init(bucket: String?, isDry: Bool, nanoseconds: Int64) {
            self.bucket = bucket
            self.isDry = isDry
            self.nanoseconds = nanoseconds
        }
    }

    package struct Answer: Codable, Sendable {
        /// The jobs that the node runs alone or coordinates.
        package var jobs: [Job] = []
        /// The jobs that every participating node reports, and that need to be shown only once.
        package var shared: [Job] = []
        /// The node's parts of repairs that other nodes coordinate.
        package var repairParts: [Job] = []
        /// The node's share of each operation that clears a bucket, including finished operations.
        package var clears: [ClearPart] = []
        package var lastBackup: NotedBackup?
        /// The repair that the question names.
        package var repair: Repair?
        /// The cluster's time, in milliseconds since 1970.
        package let now: UInt64

        /// Creates an answer without jobs.
        package init(now: UInt64) { self.now = now }
    }

    package static let topic: UInt8 = 5
    package var use: RequestUse { RequestUse("jobs", needs: .everywhere(.list)) }

    /// If set, only the repair with this ID is reported, even if it has ended.
    package let repair: UInt64?

    /// Asks about all jobs, or about one repair.
    package init(repair: UInt64? = nil) { self.repair = repair }
}
