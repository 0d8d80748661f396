import GyreBase
import GyreCausality
import GyreMessages
import NIOCore

/// A record that is sent once a majority is known to have its version. It counts as a read of its outbox.
struct ShipmentCheck {
    let shipment: Shipment
    let remote: RemoteRegion
    let record: ByteBuffer
    let version: Version
}

/// Keeps a write that a higher ballot may still drop away from regions that would build on it
/// (docs/internals/region-replay.md).
extension Node {
    /// After so many failed attempts, about 0.3 s, the record is sent unchecked, and must not be replayed.
    static let checkAttemptsMax = 4

    /// The version of the record, if it must be checked before another region may write on top of it.
    mutating func versionToCheck(in record: ByteBuffer, of name: ObjectName) -> Version? {
        guard Siblings.hasBallots(record), Siblings.latest(of: record)?.isCollection == true,
            self.buckets.table.properties(of: name.bucket)?.home == nil, let siblings = try? Siblings(encoded: record),
            siblings.versions.count == 1, let version = siblings.versions.first, !version.isEnded,
            siblings.ballots.marks(version.dot)
        else { return nil }
        let isShared = self.regions.remotes.contains { remote in
            remote.note.nodes.contains { siblings.context.counter(of: $0.member.node) > 0 }
        }
        return isShared || version.isReplayable ? version : nil
    }

    /// A get of a strict key returns only what a majority has accepted.
    mutating func begin(_ check: ShipmentCheck) {
        let tag = self.regions.nextTag()
        check.remote.outbox.beginRead()
        self.regions.checks[tag] = check
        var get = GetRequest(name: check.shipment.name, headOnly: check.version.journal == nil)
        get.journal = check.version.journal
        self.onRequest(.get(get), .region(tag, place: 0), timeout: .seconds(1))
    }

    mutating func onChecked(_ check: ShipmentCheck, _ response: ClientResponse) {
        check.remote.outbox.endRead()
        self.regions.hasWork = true
        guard case .found(let record) = response, let accepted = (try? Siblings(encoded: record))?.versions.first,
            accepted.dot == check.version.dot || check.version.journal.flatMap(accepted.entries(after:)) != nil
        else { return self.retry(check.shipment, for: check.remote) }
        self.ship(check.record, check.shipment, to: check.remote, mayReplay: true)
    }
}
