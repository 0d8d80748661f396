/// The counters in the Stats section of `INFO`, at one moment.
struct InfoTotals {
    var connections: UInt64 = 0
    var refusedConnections: UInt64 = 0
    var requests: UInt64 = 0
    var receivedBytes: UInt64 = 0
    var sentBytes: UInt64 = 0

    init() {}

    init(_ counters: ShellCounters) {
        self.connections = counters.connectionsAccepted
        self.refusedConnections = counters.connectionsRefused
        self.requests = counters.requests.reduce(0, &+)
        self.receivedBytes = counters.receivedBytes
        self.sentBytes = counters.sentBytes
    }
}
