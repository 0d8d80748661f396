import GyreBase
public import GyreMessages
import GyreRing
import GyreStorage

/// Statistics of region links. Members exchange their own figures, so that each can report those of the whole region.
extension Node {
    /// The figures of each link, sorted by region name.
    public var linkFigures: [LinkFigures] {
        let others = self.peers.reachable.flatMap { self.regions.shares[$0] ?? [] }
        return self.regions.remotes.map { remote in
            var figures = remote.figures
            figures.nodes = max(remote.members.count, remote.connections.count)
            figures.connected = remote.connections.count
            let isFilling = self.regions.fills.isRunning(from: remote.record.name)
            figures.isFilling = isFilling
            // The lag is unknown until the region's existing keys have arrived (`FirstFills`), because they can be of
            // any age.
            figures.incomingLagMilliseconds =
                isFilling ? nil : remote.incoming.lagMilliseconds(of: remote.members.map(\.node), at: self.now.instant)
            if remote.connections.isEmpty { figures.roundTripMilliseconds = nil }
            for share in [self.share(of: remote)] + others where share.region == remote.record.name {
                figures.lagMilliseconds = max(figures.lagMilliseconds, share.lag)
                figures.waitingBytes &+= share.bytes
                figures.uncompared &+= share.uncompared
                figures.pacedKeys = max(figures.pacedKeys, share.paced)
                if figures.fault.isEmpty { figures.fault = share.fault }
            }
            if let outage = remote.outage, let free = self.disk.room?.freeBytes, free < outage.freeBytes {
                let grown = outage.freeBytes - free
                figures.grownBytes = grown
                figures.fullInSeconds = UInt64(
                    min(1e12, self.now.instant.since(outage.since).seconds * Double(free) / Double(grown)))
            }
            return figures
        }.sorted { $0.region < $1.region }
    }

    func share(of remote: RemoteRegion) -> LinkShare {
        let now = self.now.wall.milliseconds
        let end = self.changeLog.extent.end
        let left =
            remote.comparison.pass == nil
            ? self.ring.share(of: self.me).owned : remote.comparison.rest.count + remote.comparison.active
        // A comparison cannot find the writes that exist only as hints.
        let isCompared = remote.note.compared == self.comparisonEpoch && !self.regions.comparesAfterHints
        return LinkShare(
            region: remote.record.name, lag: now - min(now, remote.oldest ?? now),
            bytes: remote.oldest == nil ? 0 : end - min(end, remote.outbox.acknowledged),
            uncompared: isCompared ? 0 : UInt64(max(1, left)),
            paced: UInt64(remote.outbox.pacedKeyCount),
            fault: self.fault(of: remote) ?? "")
    }

    private func fault(of remote: RemoteRegion) -> String? {
        let missing = remote.members.first { remote.connection(to: $0.node) == nil }
        guard let address = missing?.address ?? (remote.connections.isEmpty ? remote.record.seeds.first : nil) else {
            return nil
        }
        let reason = self.linkObstacle ?? self.regions.faults[address] ?? "no response"
        return "\(missing?.name.prefix(64) ?? "a node") at \(address.prefix(270)): \(reason)"
    }

    mutating func noteOutages() {
        for remote in self.regions.remotes {
            let fault = self.fault(of: remote)
            guard (fault == nil) != (remote.outage == nil) else { continue }
            remote.outage =
                fault == nil
                ? nil : RemoteRegion.Outage(since: self.now.instant, freeBytes: self.disk.room?.freeBytes ?? 0)
            self.event(.region(remote.record.region, fault.map { "is not fully connected: \($0)" } ?? "is connected"))
        }
    }

    mutating func beat(to nodes: [NodeID]) {
        guard !self.regions.table.records.isEmpty || self.watchedFor > .zero else { return }
        let beat = RegionBeat(
            table: self.regions.table.hash, watchedFor: UInt64(self.watchedFor.wholeMilliseconds),
            losses: self.regions.losses,
            links: self.regions.remotes.map { self.share(of: $0) })
        for node in nodes where node != self.me {
            self.send(node, .region(.beat(beat)))
            self.tellFills(to: node)
            // A member that knows no regions sends no heartbeat, so send it the table.
            if self.regions.shares[node] == nil { self.tellTable(to: node) }
        }
    }
}

extension RemoteRegion {
    /// The time, in milliseconds, of the oldest change that the region has not acknowledged.
    var oldest: UInt64? {
        [self.outbox.oldestOpenTime?.milliseconds, self.outbox.backlogTime?.milliseconds, self.comparison.since]
            .compactMap(\.self).min()
    }
}
