import GyreBase

/// How a client behaves. Pure value; safe from any thread.
public struct ClientOptions: Hashable, Sendable {
    /// The cluster meant; empty accepts that of the seeds.
    public var cluster = ""
    /// The ID of the cluster meant, as `gyre status` shows it. Nodes of other clusters get no login and no request.
    ///
    /// With nil the client keeps the first ID that it sees. It adopts another one only when all its addresses agree on that ID and no
    /// known member of its cluster answers any more.
    public var clusterID: String?
    /// What the nodes call this client in their logs.
    public var name = "gyre-client"
    /// How long an operation may take, retries included, unless the call says otherwise. A write that reads first has it twice.
    public var timeout = Duration.seconds(1)
    /// How long a call may wait for its turn before that time begins, when many are made at once. A call with a timeout of its own
    /// waits within that.
    ///
    /// A connection carries up to 256 calls at once, and waiting calls are sent in the order of their deadlines. If
    /// 262,144 calls are waiting for one node, further calls fail with `overloaded`.
    public var queueTimeout = Duration.seconds(30)
    /// Connections to each node.
    public var connectionsPerNode = 1
    /// How often the members are asked for, besides after failures.
    public var refreshInterval = Duration.seconds(3)
    /// How long opening a connection may take, handshake included. The login may take until `timeout`, if that is longer.
    public var connectTimeout = Duration.seconds(1)
    /// Who asks, for a cluster that knows users; nil for nobody.
    public var login: ClientLogin?
    #if TLS
        /// How connections are encrypted; nil for not at all.
        public var tls: TLSOptions?
    #endif
    /// The most calls that wait for room at one node; far more than a program makes at once on purpose.
    package var waitingMax = 1 << 18
    /// Whether a client without `clusterID` may adopt the ID of a cluster that has replaced its own.
    package var adoptsNewCluster = true
    /// Whether no node has confirmed the address, so that it may belong to another kind of server.
    var isAddressUnconfirmed = false

    /// The defaults.
    public init() {}
}

extension Duration {
    /// In whole nanoseconds; saturates at 292 years.
    var span: TimeSpan {
        let (seconds, attoseconds) = self.components
        let whole = TimeSpan.seconds(seconds).nanoseconds
        let (sum, overflow) = whole.addingReportingOverflow(attoseconds / 1_000_000_000)
        return TimeSpan(nanoseconds: overflow ? whole : sum)
    }
}
