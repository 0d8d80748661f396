package import GyreBase

/// The limits of the HTTP listener. Exceeding one gives an error status, if a response is still possible.
package struct HTTPLimits: Sendable {
    /// The maximum number of open connections. An excess connection may send one health probe. Otherwise it gets 503
    /// and is closed.
    package var connectionsMax = 1_024
    /// The maximum combined size of the request line and headers. A larger request gets 400. A causal context takes up
    /// to 32 KiB of this.
    package var headBytesMax = 64 << 10
    /// The maximum number of headers. A request with more gets 400.
    package var headersMax = 128
    /// The maximum size of a body, which equals the node's value size limit. A larger body gets 413.
    package var bodyBytesMax = 32 << 20
    /// The maximum total size of all bodies that are being received or stored. A request that exceeds it gets 503.
    package var bodiesBytesMax = 128 << 20
    /// The default timeout of a key operation in the node.
    package var requestTimeout = TimeSpan.seconds(1)
    /// The default timeout of a change to bucket properties or repairs.
    package var changeTimeout = TimeSpan.seconds(5)
    /// The largest `timeout` parameter. A request with a larger one gets 400.
    package var requestTimeoutMax = TimeSpan.seconds(60)
    /// The connection is closed if a request does not arrive completely within this time.
    package var receiveTimeout = TimeSpan.seconds(30)
    /// The connection is closed if it is idle for this long between requests.
    package var idleTimeout = TimeSpan.seconds(60)
    /// How long a connection stays open after an early response, so that the client can read it.
    package var lingerTimeout = TimeSpan.seconds(5)
    /// How long a shutdown waits for requests and responses in flight before it closes all connections and stops the
    /// node. With this value, the whole shutdown fits in five seconds, unless its earlier steps are slow.
    package var drainTimeout = TimeSpan.seconds(3)

    package init() {}
}
