import GyreBase

/// The configuration of a client.
public struct ClientOptions: Hashable, Sendable {
    /// The name of the expected cluster. If it is empty, the client accepts the cluster of its seed nodes.
    public var cluster = ""
    /// The ID of the expected cluster, as shown by `gyre status`. The client never sends credentials or requests to
    /// nodes of other clusters.
    ///
    /// If this is nil, the client keeps the first ID that it sees. It adopts another ID only if all its configured
    /// addresses report that ID and no known member of the old cluster still answers.
    public var clusterID: String?
    /// The name that identifies this client in the logs of the nodes.
    public var name = "gyre-client"
    /// The default time limit for an operation, including retries. If a write reads the key first, the limit applies
    /// separately to the read and the write.
    public var timeout = Duration.seconds(1)
    /// How long a call may be queued behind other calls before `timeout` starts to run. If a call specifies its own
    /// timeout, that timeout includes the time in the queue.
    ///
    /// A connection carries up to 256 calls at once, and waiting calls are sent in the order of their deadlines. If
    /// 262,144 calls are waiting for one node, further calls fail with `overloaded`.
    public var queueTimeout = Duration.seconds(30)
    /// The number of connections to each node.
    public var connectionsPerNode = 1
    /// How often the client refreshes its list of members. It also refreshes the list after a failure.
    public var refreshInterval = Duration.seconds(3)
    /// How long opening a connection may take, handshake included. The login may take until `timeout`, if that is longer.
    public var connectTimeout = Duration.seconds(1)
    /// The credentials for a cluster that requires authentication; nil to connect without a login.
    public var login: ClientLogin?
    #if TLS
        /// The TLS configuration; nil for unencrypted connections.
        public var tls: TLSOptions?
    #endif
    /// If set, the time limit for a login. The time that a call waits for the login then does not count toward its own
    /// timeout.
    package var loginTimeout: Duration?
    /// The maximum number of calls queued for one node. It is far more than a program intentionally makes at once.
    package var waitingMax = 1 << 18
    /// Whether a client without `clusterID` may adopt the ID of a cluster that has replaced its own.
    package var adoptsNewCluster = true
    /// Whether the address has not yet been confirmed as a Gyre node, and so may belong to another kind of server.
    var isAddressUnconfirmed = false

    /// Creates the default options.
    public init() {}
}

extension Duration {
    /// The duration in whole nanoseconds. It saturates at 292 years.
    var span: TimeSpan {
        let (seconds, attoseconds) = self.components
        let whole = TimeSpan.seconds(seconds).nanoseconds
        let (sum, overflow) = whole.addingReportingOverflow(attoseconds / 1_000_000_000)
        return TimeSpan(nanoseconds: overflow ? whole : sum)
    }
}
