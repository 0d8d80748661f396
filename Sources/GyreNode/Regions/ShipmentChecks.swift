import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// A shipment whose record is being read from a majority. It counts as a pending read in its `Outbox`.
struct ShipmentCheck {
    let shipment: Shipment
    let remote: RemoteRegion
    /// The versions of the local record that no ballot of this cluster can drop.
    let lasting: [Dot]
}

/// Prevents sending a write that a higher ballot may still drop, because another region could build on it
/// (docs/internals/regions.md#replaying-journals).
extension Node {
    /// Reads the key from a majority if its record has a collection version that a higher ballot of this cluster could
    /// still discard. Returns true if it began that read, in which case `onChecked` continues the shipment.
    mutating func beginCheck(of record: ByteBuffer, _ shipment: Shipment, for remote: RemoteRegion) -> Bool {
        let bucket = shipment.name.bucket
        guard Siblings.hasBallots(record), let cluster = self.clusterID, self.usesBallots(in: bucket),
            self.buckets.table.properties(of: bucket)?.home == nil, let siblings = try? Siblings(encoded: record)
        else { return false }
        func isDroppable(_ version: Version) -> Bool { siblings.ballots.marks(version.dot, in: cluster) }
        guard siblings.versions.contains(where: { $0.collectionKind != nil && isDroppable($0) }) else { return false }

        let tag = self.regions.nextTag()
        let lasting = siblings.versions.filter { !isDroppable($0) }.map(\.dot)
        remote.outbox.beginRead()
        self.regions.checks[tag] = ShipmentCheck(shipment: shipment, remote: remote, lasting: lasting)
        var get = GetRequest(name: shipment.name)
        get.journal = shipment.after ?? .whole
        get.isRaw = true
        self.onRequest(.get(get), .region(tag, place: 0), timeout: .seconds(2))
        return true
    }

    /// Sends the record that a majority has accepted. Retries later if it lacks any version in `check.lasting`.
    mutating func onChecked(_ check: ShipmentCheck, _ response: ClientResponse) {
        check.remote.outbox.endRead()
        self.regions.hasWork = true
        guard case .found(let record) = response, let context = try? Siblings.context(of: record),
            check.lasting.allSatisfy(context.covers)
        else { return self.retry(check.shipment, for: check.remote) }
        self.ship(record, check.shipment, to: check.remote)
    }
}
