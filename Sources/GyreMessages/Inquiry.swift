package import NIOCore

/// A question to the process around a node, which the node itself does not look into. `GyreInquiries` has the bodies. Pure value.
package struct Inquiry: Hashable, Sendable {
    /// What it is about. On the wire; never renumber. A number and not an enum, so that a topic of a later version gets an answer.
    package struct Topic: Hashable, Sendable {
        /// The number.
        package let rawValue: UInt8

        /// Wraps a number.
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// Keys and bytes of each bucket.
        package static let usage = Self(rawValue: 1)
        /// The keys that take the most room.
        package static let largestKeys = Self(rawValue: 2)
        /// The keys that are asked for most.
        package static let hotKeys = Self(rawValue: 3)
        /// Who is connected.
        package static let connections = Self(rawValue: 4)
        /// The work in the background.
        package static let jobs = Self(rawValue: 5)
        /// A backup has ended.
        package static let backupEnded = Self(rawValue: 6)
        /// The settings in force.
        package static let settings = Self(rawValue: 7)
        /// Change settings until the next start.
        package static let changeSettings = Self(rawValue: 8)
        /// What a bug report needs.
        package static let report = Self(rawValue: 9)
        /// Which nodes cannot be reached, and why.
        package static let links = Self(rawValue: 10)
        /// What a node without a cluster waits for.
        package static let founding = Self(rawValue: 11)
        /// All users with the hashes of their secrets, for a backup.
        package static let userTable = Self(rawValue: 20)
        /// The names of all users, removed ones too, for a restore.
        package static let knownUsers = Self(rawValue: 21)
        /// `KeyCounts` of one bucket, for `DBSIZE`. The node itself answers, and not in JSON.
        package static let keyCounts = Self(rawValue: 16)

        /// The links to other regions.
        package static let regions = Self(rawValue: 22)
        /// A `RegionChange`. The node itself answers this and the next two, and not in JSON.
        package static let changeRegions = Self(rawValue: 23)
        /// `ClientRequest.regionBarrier`.
        package static let regionBarrier = Self(rawValue: 24)
        /// A `FeedRequest`.
        package static let changes = Self(rawValue: 25)
        /// Turn `strict-redis` on for the cluster. The node itself answers this and the next one, with an empty body.
        package static let strictRedisOn = Self(rawValue: 26)
        /// Turn `strict-redis` off for the cluster.
        package static let strictRedisOff = Self(rawValue: 27)

        /// The start, progress or result of a backup, or a request for the lease of its destination.
        package static let backupNotice = Self(rawValue: 28)
        /// The state of the backups to each destination.
        package static let backups = Self(rawValue: 29)
        /// Two nodes merge their records of backups.
        package static let backupExchange = Self(rawValue: 30)

        /// What whoever asks must be allowed. Keys, clients and settings of all buckets are for administrators.
        package var accessNeed: AccessNeed {
            switch self {
            case .links, .founding, .regions, .backups: .status
            case .regionBarrier: .login
            case .usage, .jobs: .everywhere(.list)
            case .backupEnded, .backupNotice: .everywhere(.read)
            default: .everywhere(.admin)
            }
        }

        /// What the audit log calls it.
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
            case .links, .founding, .regions, .backups: "status"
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

    /// What it is about.
    package var topic: Topic
    /// JSON.
    package var body: ByteBuffer

    /// Joins the two.
    package init(topic: Topic, body: ByteBuffer) {
        self.topic = topic
        self.body = body
    }
}

extension AdminRequest {
    /// Whether a node asks another one for it on behalf of a client: what one certain node alone can answer.
    package var mayBeRelayed: Bool {
        switch self {
        case .status, .compare, .cut, .inquire, .ring, .repair, .repairCounts, .repairCancel: true
        default: false
        }
    }
}

extension ClientRequest {
    /// What is asked, whichever node is to answer.
    package var unrelayed: ClientRequest {
        if case .admin(.relay(_, let request)) = self { .admin(request) } else { self }
    }
}
