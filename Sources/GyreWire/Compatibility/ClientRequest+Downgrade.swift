package import GyreBase
package import GyreMessages

extension ClientRequest {
    /// Whether `downgraded(to:)` changes this request for some format. Such a request cannot be encoded until the
    /// node's format is known.
    package var dependsOnFormat: Bool {
        guard case .write(.put(let put)) = self else { return self.hasExactExpiry }
        return put.diskNeed != .addition || put.skipsClientLimits || put.ifUnchanged || self.hasExactExpiry
    }

    /// Whether a write in this request names the time at which it expires.
    var hasExactExpiry: Bool {
        switch self {
        case .write(.put(let put)): put.exactExpiry != nil
        case .admin(.transact(let commit)): commit.writes.contains { $0.exactExpiry != nil }
        default: false
        }
    }

    /// This request with only the TTLs of its writes, for a node older than `FormatVersion.exactExpiry`.
    var withoutExactExpiry: ClientRequest {
        switch self {
        case .write(.put(var put)):
            put.exactExpiry = nil
            return .put(put)
        case .admin(.transact(let commit)):
            var writes = commit.writes
            for index in writes.indices { writes[index].exactExpiry = nil }
            return .admin(.transact(ClientCommit(reads: commit.reads, writes: writes)))
        default: return self
        }
    }

    /// Returns the request to send to a node that reads `format`.
    ///
    /// Before `FormatVersion.openPromises`, `ifUnchanged` is cleared, so a restored value merges with a concurrent
    /// write. Before `FormatVersion.safeguards`, `diskNeed` and `skipsClientLimits` are also reset. Such puts are
    /// downgraded instead of refused, so that restores still work after a rollback.
    package func downgraded(to format: FormatVersion) -> ClientRequest {
        if format < .exactExpiry, self.hasExactExpiry { return self.withoutExactExpiry.downgraded(to: format) }
        guard format < .openPromises, case .write(.put(var put)) = self else { return self }
        put.ifUnchanged = false
        guard format < .safeguards else { return .put(put) }
        put.diskNeed = .addition
        put.skipsClientLimits = false
        return .put(put)
    }

    /// The minimum format that the node must support for this request, and the feature's name for an error message. Nil
    /// if the request can be sent to any node. A node that is too old would close the connection without an
    /// explanation.
    package var formatNeeded: (format: FormatVersion, feature: String)? {
        guard case .admin(let request) = self else { return nil }
        return switch request {
        case .transact: (.transactions, "transactions")
        case .operate: (.keyOperations, "key operations")
        case .inquire(let inquiry)
        where inquiry.topic == .changeRegions && (try? RegionChange(fieldBytes: inquiry.body))?.isForced ?? false:
            (.clusterIdentity, "--merge or --force for regions")
        case .inquire(let inquiry) where [.changeRegions, .regionBarrier, .changes].contains(inquiry.topic):
            (.regions, "regions or the change feed")
        case .inquire(let inquiry) where [.strictRedisOn, .strictRedisOff].contains(inquiry.topic):
            (.ballots, "strict-redis")
        case .bucketSet(_, let changes) where changes.contains { if case .home = $0 { true } else { false } }:
            (.regions, "regions")
        case .cut, .relay(_, .cut): (.backupCuts, "consistent backups")
        case .ring(let ring) where ring.format == .ringCancellation,
            .relay(_, .ring(let ring)) where ring.format == .ringCancellation:
            (.ringCancellation, "this command")
        case .inquire, .relay: (.inquiries, "this command")
        case .ring(.replicas): (.replicas, "changing the number of replicas")
        default: nil
        }
    }
}
