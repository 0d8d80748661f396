public import NIOCore

/// A question to the server process that hosts a node. Its body is opaque here, and is defined in `GyreAdmin`.
public struct Inquiry: Hashable, Sendable {
    /// The subject of an inquiry. On the wire; never renumber. It is not an enum, so that an unknown, newer topic can
    /// still be answered.
    public struct Topic: Hashable, Sendable {
        public let rawValue: UInt8

        public init(rawValue: UInt8) { self.rawValue = rawValue }

        /// Keys and bytes of each bucket.
        public static let usage = Self(rawValue: 1)
        /// The largest keys.
        public static let largestKeys = Self(rawValue: 2)
        /// The most frequently requested keys.
        public static let hotKeys = Self(rawValue: 3)
        /// The open client connections.
        public static let connections = Self(rawValue: 4)
        /// The background jobs.
        public static let jobs = Self(rawValue: 5)
        /// A backup has ended.
        public static let backupEnded = Self(rawValue: 6)
        /// The settings in force.
        public static let settings = Self(rawValue: 7)
        /// Change settings until the next start.
        public static let changeSettings = Self(rawValue: 8)
        /// The diagnostics for a bug report.
        public static let report = Self(rawValue: 9)
        /// Which nodes cannot be reached, and why.
        public static let links = Self(rawValue: 10)
        /// What a node that has not yet formed or joined a cluster is waiting for.
        public static let founding = Self(rawValue: 11)
        /// All users with the hashes of their secrets, for a backup.
        public static let userTable = Self(rawValue: 20)
        /// The names of all users, removed ones too, for a restore.
        public static let knownUsers = Self(rawValue: 21)
        /// The key counts of one bucket, for `DBSIZE`. The shell passes this inquiry to `Node`, which answers with an
        /// encoded `KeyCounts` instead of JSON.
        public static let keyCounts = Self(rawValue: 16)

        /// The links to other regions.
        public static let regions = Self(rawValue: 22)
        /// Link or remove a region. The body is a `RegionChange`. `Node` itself answers this topic, `regionBarrier` and
        /// `changes`, and none of them uses JSON.
        public static let changeRegions = Self(rawValue: 23)
        /// The topic of `ClientRequest.regionBarrier`, which waits until all regions have received each other's writes.
        public static let regionBarrier = Self(rawValue: 24)
        /// A page of the change feed. The body is a `FeedRequest`.
        public static let changes = Self(rawValue: 25)
        /// Turn `strict-redis` on for the cluster. `Node` itself answers this topic and `strictRedisOff`, with an empty
        /// body.
        public static let strictRedisOn = Self(rawValue: 26)
        /// Turn `strict-redis` off for the cluster.
        public static let strictRedisOff = Self(rawValue: 27)

        /// The start, progress or result of a backup, or a request for the lease of its destination.
        public static let backupNotice = Self(rawValue: 28)
        /// The state of the backups to each destination.
        public static let backups = Self(rawValue: 29)
        /// Two nodes merge their records of backups.
        public static let backupExchange = Self(rawValue: 30)

        /// The keys and ranges that a node has lost.
        public static let damage = Self(rawValue: 31)
        /// Continue with the copies that remain.
        public static let acceptLoss = Self(rawValue: 32)
        /// The node is about to be stopped.
        public static let stopping = Self(rawValue: 33)

        /// The permission that this topic requires. Keys, clients and settings of all buckets are visible only to
        /// administrators.
        public var accessNeed: AccessNeed {
            switch self {
            case .links, .founding, .regions, .backups: .status
            case .regionBarrier: .login
            case .usage, .jobs: .everywhere(.list)
            case .backupEnded, .backupNotice: .everywhere(.read)
            default: .everywhere(.admin)
            }
        }

        /// The name of the topic in the audit log.
        public var name: String {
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
    public static let bodyBytesMax = 1 << 20
    /// The longest answer, in bytes.
    public static let answerBytesMax = 15 << 20

    public var topic: Topic
    /// JSON.
    public var body: ByteBuffer

    public init(topic: Topic, body: ByteBuffer) {
        self.topic = topic
        self.body = body
    }
}

extension AdminRequest {
    /// Whether a node may relay this request to another node for a client. Only requests about one specific node are
    /// relayed.
    public var mayBeRelayed: Bool {
        switch self {
        case .status, .cut, .inquire, .ring, .repair, .repairCounts, .repairCancel: true
        default: false
        }
    }
}

extension ClientRequest {
    /// The request without its `relay` wrapper, if it has one.
    public var unrelayed: ClientRequest {
        if case .admin(.relay(_, let request)) = self { .admin(request) } else { self }
    }
}
