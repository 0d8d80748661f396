public import GyreBase
import NIOCore

/// The interface of client-side caching for the server process.
extension RedisService {
    /// Reports that this node's disk has stored a change to a key, whose record now has `digest`.
    public func onStored(_ name: ObjectName, digest: UInt64, unindexedExpiry: WallTime?) {
        self.changeReporter.report(.stored(name, digest: digest))
        guard let expiry = unindexedExpiry, Database.buckets.contains(name.bucket) else { return }
        self.changeReporter.scheduleExpiry(of: name, at: expiry.milliseconds)
    }

    /// Handles a change to a user's rights or to the access mode. A client in `BCAST` mode may have cached keys whose
    /// changes it no longer receives.
    public func onRightsChange() { self.tracking.resetBroadcasts() }

    /// `tracking_clients` of `INFO`.
    public var trackingClientCount: Int { self.tracking.trackers.count }

    /// `tracking-table-max-keys`.
    public var trackingKeysMax: Int { self.tracking.table.keysMax }

    /// The lines about tracking in the section `stats` of `INFO`.
    public var trackingStats: [String] {
        [
            "tracking_total_keys:\(self.tracking.table.keyCount)",
            "tracking_total_items:\(self.tracking.table.itemCount)",
            "tracking_total_prefixes:\(self.tracking.broadcasts.prefixCount)",
        ]
    }

    func receiveTracking(_ bytes: ByteBuffer, from node: NodeID) {
        // A message from a killed node may arrive after its link has closed.
        guard self.host.hasLink(to: node), let message = TrackingMessage(decoding: bytes) else {
            return
        }
        switch message {
        case .subscribe: self.changeReporter.onSubscribe(from: node)
        case .unsubscribe: self.changeReporter.endStream(to: node)
        case .report(let stream, let sequence, let events):
            self.tracking.onReport(events, stream: stream, sequence: sequence, from: node)
        }
    }
}

/// An entry in the directory of a node's clients, which does not keep its client alive.
struct ClientReference {
    weak var client: Client?
}
