import GyreBase
package import GyreMessages
package import GyreSecurity
package import NIOCore

/// The configuration of a node's audit log.
package struct AuditSettings: Sendable {
    /// The path and size limit of the log.
    package var log: AuditOptions
    /// The buckets whose reads and writes are logged. By default there are none.
    package var buckets: [BucketScope] = []

    /// Creates settings that log no reads or writes of keys, only commands and refusals.
    package init(log: AuditOptions) { self.log = log }
}

/// The audit log of a running node, and the buckets that it covers.
package struct AuditTrail: Sendable {
    package let log: AuditLog
    private let buckets: [BucketScope]

    init(_ log: AuditLog, buckets: [BucketScope]) {
        self.log = log
        self.buckets = buckets
    }

    /// Whether reads and writes of `bucket` are logged.
    package func covers(_ bucket: ByteBuffer) -> Bool { self.buckets.contains { $0.covers(bucket) } }

    /// Logs each key in a page of the change feed, using `event` as a template. If the audit log is configured to omit
    /// keys, it gets one line per bucket instead.
    package func note(feed response: ClientResponse, as event: AuditEvent) {
        guard case .inquired(let body) = response, let page = try? FeedPage(fieldBytes: body) else { return }
        var event = event
        var noted: Set<ByteBuffer> = []
        for name in page.names.lazy.map(\.name) where self.covers(name.bucket) {
            guard self.log.hasKeys || noted.insert(name.bucket).inserted else { continue }
            event.bucket = AuditText(name.bucket)
            event.key = self.log.hasKeys ? AuditText(name.key, bytesMax: AuditText.keyBytesMax) : nil
            self.log.note(event)
        }
    }
}

extension SocketAddress {
    /// `host:port`, or the path of a socket.
    package var text: String {
        guard let host = self.ipAddress, let port = self.port else { return self.pathname ?? "" }
        return host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }
}
