public import GyreBase
import GyreMembership
import GyreRing
import GyreStorage

/// The store belongs to a different cluster than the one that the data directory records.
public struct ForeignStoreError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The ID in `identity.json`.
    public let directory: ClusterID
    /// The ID in the stored ring.
    public let store: ClusterID

    public var description: String {
        "identity.json has cluster ID \(self.directory), but the store has cluster ID \(self.store);"
            + " restore both from the same data directory"
    }
}

/// The cluster to which a node belongs (docs/internals/membership.md#cluster-identity).
struct ClusterIdentity {
    /// The ID that is synced in the data directory.
    var id: ClusterID?
    /// Whether the store contained an object at startup, or has stored one since.
    var hasStoredObjects: Bool
    /// Whether this incarnation discarded its own ring to join another cluster.
    var hasYielded = false

    /// Whether the node may propose the first ring of a cluster.
    var mayFound: Bool { self.id == nil && !self.hasYielded }

    /// Whether the stored ring and members date from before the node adopted `noted`, the cluster ID in its data
    /// directory. The ID is synced before they are replaced, so a crash can leave the old ones behind.
    static func isStale(_ ring: RingState, noted: ClusterID?, holdsObjects: Bool) throws(ForeignStoreError) -> Bool {
        guard let noted, ring.anyClusterID != noted else { return false }
        guard let stored = ring.clusterID else { return ring.version == 0 }
        if holdsObjects { throw ForeignStoreError(directory: noted, store: stored) }
        return true
    }
}

extension NodeOptions {
    /// The membership options, with the `SeedRule` that follows from N and `hasSharedSeedName`.
    var membershipWithSeedRule: MembershipOptions {
        var options = self.membership
        let replicas = self.quorum.replicas
        options.seedRule =
            replicas == 1 ? .first : .majority(foundersMin: self.hasSharedSeedName ? replicas / 2 + 1 : 1)
        return options
    }
}

extension StorageOutcome {
    /// Whether an object was written.
    var hasStoredObject: Bool {
        switch self {
        case .updated, .merged: true
        case .record, .digest, .absent, .listed, .dropped, .removed, .leased, .kept, .figures, .refused, .changes,
            .viewed, .indexed, .trimmed:
            false
        }
    }
}
