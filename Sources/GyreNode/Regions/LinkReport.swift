import GyreBase
package import GyreMessages
import GyreRing
import GyreStorage

/// The figures of links. Members tell each other theirs, so that each knows those of its whole region.
extension Node {
    /// Sorted by name.
    package var linkFigures: [LinkFigures] {
        let others = self.peers.reachable.flatMap { self.regions.shares[$0] ?? [] }
        return self.regions.far.map { far in
            var figures = far.figures
            (figures.nodes, figures.connected) = (max(far.members.count, far.connections.count), far.connections.count)
            if far.connections.isEmpty { figures.roundTripMilliseconds = nil }
            for share in [self.share(of: far)] + others where share.region == far.record.name {
                figures.lagMilliseconds = max(figures.lagMilliseconds, share.lag)
                figures.waitingBytes &+= share.bytes
                figures.uncompared &+= share.uncompared
                figures.pacedKeys = max(figures.pacedKeys, share.paced)
                if figures.fault.isEmpty { figures.fault = share.fault }
            }
            if let (since, before) = far.outage, let free = self.disk.room?.freeBytes, free < before {
                figures.grownBytes = before - free
                figures.fullInSeconds = UInt64(
                    min(1e12, self.now.instant.since(since).seconds * Double(free) / Double(before - free)))
            }
            return figures
        }.sorted { $0.region < $1.region }
    }

    private func share(of far: FarRegion) -> LinkShare {
        let (now, end) = (self.now.wall.milliseconds, self.regions.log.extent.end)
        let left =
            far.comparison.pass == nil
            ? self.ring.share(of: self.me).owned : far.comparison.rest.count + far.comparison.active
        return LinkShare(
            region: far.record.name, lag: now - min(now, far.oldest ?? now),
            bytes: far.oldest == nil ? 0 : end - min(end, far.outbox.acknowledged),
            uncompared: far.note.compared == self.ground ? 0 : UInt64(max(1, left)),
            paced: UInt64(Set(far.outbox.postponed.filter(\.isPaced).map(\.name)).count),
            fault: self.fault(of: far) ?? "")
    }

    private func fault(of far: FarRegion) -> String? {
        let missing = far.members.first { far.connection(to: $0.node) == nil }
        guard let address = missing?.address ?? (far.connections.isEmpty ? far.record.seeds.first : nil) else {
            return nil
        }
        return
            "\(missing?.name.prefix(64) ?? "a node") at \(address.prefix(270)): \(self.regions.faults[address] ?? "no answer")"
    }

    mutating func noteOutages() {
        for far in self.regions.far {
            let fault = self.fault(of: far)
            guard (fault == nil) != (far.outage == nil) else { continue }
            far.outage = fault == nil ? nil : (self.now.instant, self.disk.room?.freeBytes ?? 0)
            self.event(.region(far.record.region, fault.map { "is not fully connected: \($0)" } ?? "is connected"))
        }
    }

    mutating func beat(to nodes: [NodeID]) {
        guard !self.regions.table.records.isEmpty || self.watchedFor > .zero else { return }
        let beat = RegionBeat(
            table: self.regions.table.hash, watchedFor: UInt64(self.watchedFor.wholeMilliseconds),
            losses: self.regions.losses,
            links: self.regions.far.map { self.share(of: $0) })
        for node in nodes where node != self.me {
            self.send(node, .region(.beat(beat)))
            // One that knows no regions says nothing.
            if self.regions.shares[node] == nil { self.tellTable(to: node) }
        }
    }
}

extension FarRegion {
    /// The time of the oldest change that it has not acknowledged, in milliseconds.
    var oldest: UInt64? {
        [self.outbox.firstOpen?.time.milliseconds, self.outbox.readUpTo?.milliseconds, self.comparison.since]
            .compactMap(\.self).min()
    }
}
