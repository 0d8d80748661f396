public import GyreBase

/// The subjects of a status that the server process adds.
extension NodeStatus {
    public struct Collections: Codable, Hashable, Sendable {
        /// The number of collections that are near their size limit. Only one owner of each counts it.
        public var nearLimit = 0
        /// The states that the node's large collections are in.
        public var states: Set<LargeCollectionState> = []

        public init() {}
    }

    public struct Process: Codable, Hashable, Sendable {
        public var connections = 0
        /// Whether a member or a seed cannot be dialed.
        public var hasLinkFaults = false
        public var hasRegion = false
        /// Whether the node has recorded a backup.
        public var hasBackups = false
        /// Whether the node waits for other nodes before it founds a cluster.
        public var waitsForFounders = false
        /// Whether `gyre can-stop --wait` is running for the node.
        public var isStopping = false
        /// Whether another process has used the node's identity in the last minute.
        public var isIdentityInUse = false
        /// Whether the node is degraded, and directs its clients to other nodes.
        public var shedsClients = false
        /// Since when the node has taken part in its cluster; nil until a peer has confirmed that it may return.
        public var presentSince: WallTime?

        public init() {}
    }

    public struct Security: Codable, Hashable, Sendable {
        /// Whether other machines can connect without TLS.
        public var isOpenWithoutTLS = false
        /// Whether other machines can connect without authentication.
        public var isOpenWithoutLogin = false
        /// Whether the Redis user `default` exists while authentication is off.
        public var ignoresDefaultUser = false
        /// Whether scripts run without a seccomp filter.
        public var lacksSeccomp = false
        /// Nil if TLS is off.
        public var certificate: Certificate?

        public init() {}
    }

    public struct Certificate: Codable, Hashable, Sendable {
        public let expires: WallTime
        /// When the certificate or one of its CAs is due for renewal.
        public let renewalDue: WallTime
        /// The expiry of a CA, if it is the CA that is due first.
        public let authorityExpires: WallTime?
        /// The number of failed attempts to load renewed files.
        public let failedRenewals: UInt64

        public init(expires: WallTime, renewalDue: WallTime, authorityExpires: WallTime?, failedRenewals: UInt64) {
            self.expires = expires
            self.renewalDue = renewalDue
            self.authorityExpires = authorityExpires
            self.failedRenewals = failedRenewals
        }
    }
}
