public import GyreBase
public import GyreCausality
import GyreMembership
public import GyreMessages
import GyreRing
public import NIOCore

/// A `SealingTable` with the hash of the members, regions and buckets from which it was made.
struct CachedSealingTable {
    let view: UInt64
    let table: SealingTable
}

/// The queries that the executor makes about the segments of long lists. The `Store` protocol documents them.
extension Node {
    /// Whether the local disk may contain keys of `bucket`.
    public mutating func mayHaveKeys(in bucket: ByteBuffer) -> Bool {
        !self.isNoMember && !self.draining
            && !self.trees.buckets.runs(
                of: bucket, from: Token(rawValue: 0), through: Token(rawValue: .max), leavesMax: 1
            ).runs.isEmpty
    }

    /// The nodes of each region and the home regions of buckets, as far as this node knows them; nil if the cluster is
    /// not a region. The table is cached, because every write uses it.
    public var sealingTable: SealingTable? {
        let state = self.regions
        guard !state.name.isEmpty else { return nil }
        let view = StableHash.xxh3(self.collectionView, seed: self.buckets.table.hash)
        if let cached = state.sealingTable, cached.view == view { return cached.table }
        let nodes = self.membership.members.map(\.node) + (state.own?.banned ?? [])
        let remotes = state.remotes.map { remote in
            SealingTable.Region(
                name: remote.record.region, nodes: Set(remote.members.map(\.node) + remote.record.banned))
        }
        var homes: [ByteBuffer: String] = [:]
        for record in self.buckets.table.records { homes[record.name.bytes] = record.properties.home?.region }
        let exclusive = state.confirmedHomes.filter { self.buckets.table[$0.name] == $0 }.map(\.name.bytes)
        let table = SealingTable(
            local: SealingTable.Region(name: state.name, nodes: Set(nodes)), remotes: remotes, homes: homes,
            exclusive: Set(exclusive))
        state.sealingTable = CachedSealingTable(view: view, table: table)
        return table
    }

    /// Whether this node is the first reachable owner of `name`.
    public mutating func isFirstOwner(of name: ObjectName) -> Bool {
        self.ring.owners(of: self.ring.partition(of: name.token)).first { self.isReachable($0) } == self.me
    }

    /// Whether enough owners are reachable to lock the object and to store it on `writes` of them, without fallbacks.
    public mutating func hasQuorum(for name: ObjectName, writes: QuorumSize) -> Bool {
        let replicas = self.replicaSet(of: name.token, isSloppy: false, isRead: false)
        let reachable = self.reachablePlaces(replicas)
        let needed = self.quorums.each { $0.sizes(writes, .matching, standard: $0.writes)?.all ?? $0.replicas }
        let overlap = self.overlap(in: name.bucket)
        return needed.tally(reachable, in: replicas.lists).isEnough && replicas.suffices(reachable, overlap: overlap)
    }

    /// Whether a reachable owner is slow or has stopped responding.
    public mutating func hasSlowOwner(_ name: ObjectName) -> Bool {
        self.allOwners(of: name.token).contains { node in
            self.isReachable(node) && (self.isAvoided(node) || self.peers.quiet.contains(node))
        }
    }

    /// Whether a locked write to any of these objects would need an owner that is slow or silent.
    public mutating func needsSlowOwner(_ names: [ObjectName]) -> Bool {
        guard self.avoidsAnyPeer || !self.peers.quiet.isEmpty else { return false }
        for name in names {
            let needed = max(self.quorum.majority, self.standardWrites(of: name.bucket).ofRead)
            let responsive = self.allOwners(of: name.token).count { node in
                self.isReachable(node) && !self.isAvoided(node)
                    && self.peers.quiet.silence(of: node, at: self.now.instant) < QuietPeers.checkInterval
            }
            if responsive < needed { return true }
        }
        return false
    }

    /// Returns the default W of the bucket of `name`, raised to at least a majority.
    public mutating func safeWrites(like name: ObjectName) -> QuorumSize {
        let writes = self.standardWrites(of: name.bucket).ofRead
        return writes <= self.quorum.majority ? .quorum : writes < self.quorum.replicas ? .count(UInt8(writes)) : .all
    }
}
