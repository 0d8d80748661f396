package import NIOCore

/// A question to the server process that hosts a node. Its body is opaque here, and is defined in `GyreInquiries`.
package struct Inquiry: Hashable, Sendable {
    /// The subject of an inquiry. On the wire; never renumber. It is not an enum, so that an unknown, newer topic can
    /// still be answered.
    package struct Topic: Hashable, Sendable {
        package let rawValue: UInt8

        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// Keys and bytes of each bucket.
        package static let usage = Self(rawValue: 1)
        /// The largest keys.
        package static let largestKeys = Self(rawValue: 2)
        /// The most frequently requested keys.
        package static let hotKeys = Self(rawValue: 3)
        /// The open client connections.
        package static let connections = Self(rawValue: 4)
        /// The background jobs.
        package static let jobs = Self(rawValue: 5)
        /// A backup has ended.
        package static let backupEnded = Self(rawValue: 6)
        /// The settings in force.
        package static let settings = Self(rawValue: 7)
        /// Change settings until the next start.
        package static let changeSettings = Self(rawValue: 8)
        /// The diagnostics for a bug report.
        package static let report = Self(rawValue: 9)
        /// Which nodes cannot be reached, and why.
        package static let links = Self(rawValue: 10)
        /// What a node that has not yet formed or joined a cluster is waiting for.
        package static let founding = Self(rawValue: 11)
        /// All users with the hashes of their secrets, for a backup.
        package static let userTable = Self(rawValue: 20)
        /// The names of all users, removed ones too, for a restore.
        package static let knownUsers = Self(rawValue: 21)
        /// The key counts of one bucket, for `DBSIZE`. The shell passes this inquiry to `Node`, which answers with an
        /// encoded `KeyCounts` instead of JSON.
        package static let keyCounts = Self(rawValue: 16)

        /// The links to other regions.
        package static let regions = Self(rawValue: 22)
        /// Link or remove a region. The body is a `RegionChange`. `Node` itself answers this topic, `regionBarrier` and
        /// `changes`, and none of them uses JSON.
        package static let changeRegions = Self(rawValue: 23)
        /// The topic of `ClientRequest.regionBarrier`, which waits until all regions have received each other's writes.
        package static let regionBarrier = Self(rawValue: 24)
        /// A page of the change feed. The body is a `FeedRequest`.
        package static let changes = Self(rawValue: 25)
        /// Turn `strict-redis` on for the cluster. `Node` itself answers this topic and `strictRedisOff`, with an empty
        /// body.
        package static let strictRedisOn = Self(rawValue: 26)
        /// Turn `strict-redis` off for the cluster.
        package static let strictRedisOff = Self(rawValue: 27)

        /// The start, progress or result of a backup, or a request for the lease of its destination.
        package static let backupNotice = Self(rawValue: 28)
        /// The state of the backups to each destination.
        package static let backups = Self(rawValue: 29)
        /// Two nodes merge their records of backups.
        package static let backupExchange = Self(rawValue: 30)

        /// The keys and ranges that a node has lost.
        package static let damage = Self(rawValue: 31)
        /// Continue with the copies that remain.
        package static let acceptLoss = Self(rawValue: 32)
        /// The node is about to be stopped.
        package static let stopping = Self(rawValue: 33)

        /// The permission that this topic requires. Keys, clients and settings of all buckets are visible only to
        /// administrators.
        package var accessNeed: AccessNeed {
            switch self {
            case .links, .founding, .regions, .backups: .status
            case .regionBarrier: .login
            case .usage, .jobs: .everywhere(.list)
            case .backupEnded, .backupNotice: .everywhere(.read)
            default: .everywhere(.admin)
            }
        }

        /// The name of the topic in the audit log.
        package var name: String {
            switch self {
            case .usage: "usage"
            case .largestKeys, .hotKeys: "top"
            case .connections: "connections"
            case .jobs: "jobs"
            case .backupEnded, .backupNotice, .backupExchange: "backup"
            case .userTable: "backup users"
            case .knownUsers: "user list"
            case .settings: "settings"
            case .changeSettings: "settings set"
            case .report: "report"
            case .links, .founding, .regions, .backups, .damage: "status"
            case .acceptLoss: "repair --accept-loss"
            case .stopping: "can-stop --wait"
            case .changeRegions: "region change"
            case .regionBarrier: "region wait"
            case .changes: "watch"
            case .strictRedisOn: "strict-redis on"
            case .strictRedisOff: "strict-redis off"
            default: "inquiry \(self.rawValue)"
            }
        }
    }

    /// The longest body of a question, in bytes.
    package static let bodyBytesMax = 1 << 20
    /// The longest answer, in bytes.
    package static let answerBytesMax = 15 << 20

    package var topic: Topic
    /// JSON.
    package var body: ByteBuffer

    package init(topic: Topic, body: ByteBuffer) {
        self.topic = topic
        self.body = body
    }
}

extension AdminRequest {
    /// Whether a node may relay this request to another node for a client. Only requests about one specific node are
    /// relayed.
    package var mayBeRelayed: Bool {
        switch self {
        case .status, .cut, .inquire, .ring, .repair, .repairCounts, .repairCancel: true
        default: false
        }
    }
}

extension ClientRequest {
    /// The request without its `relay` wrapper, if it has one.
    package var unrelayed: ClientRequest {
        if case .admin(.relay(_, let request)) = self { .admin(request) } else { self }
    }
}
