import GyreAdmin
package import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// The client judges expiries by the cluster's time, because the clock of its own machine may be wrong.
extension GyreClient {
    /// Returns the time against which the expiry times in the response to a get are checked.
    ///
    /// If nothing in the response can expire, the result is zero, so that most reads never wait for a status report.
    func expiryTime(for response: ClientResponse, timeout: Duration?) async throws(GyreError) -> WallTime {
        // The caller reports a record that cannot be decoded.
        guard case .found(let record) = response, let siblings = try? Siblings(encoded: record),
            siblings.versions.contains(where: { $0.expiry != nil || $0.collectionKind == .hash })
        else { return WallTime(milliseconds: 0) }
        return try await self.clusterTime(timeout: timeout)
    }

    /// The cluster's current time. This needs a request only until the client has received a status report.
    package func clusterTime(timeout: Duration? = nil) async throws(GyreError) -> WallTime {
        let known = await withCheckedContinuation { continuation in
            self.onLoop { continuation.resume(returning: $0?.view.clusterTime) }
        }
        if let known { return known }
        return try await self.ask(StatusQuestion(), timeout: timeout).clock.clusterTime
    }
}

extension WallTime {
    /// Subtracts the time that has passed since `start`, when a read began. The expiry of hash fields is checked
    /// against the result, because a field that expires after `start` may have received a new TTL since it was read.
    func rewound(to start: NIODeadline) -> WallTime {
        let elapsed = UInt64(clamping: (NIODeadline.now() - start).nanoseconds / 1_000_000)
        return WallTime(milliseconds: self.milliseconds - min(self.milliseconds, elapsed))
    }
}
