import CoreMetrics
import GyreAdmin
import GyreBase
import GyreExecutor
import GyreMembership
import GyreMessages
import GyreNode
import GyreRedis
import GyreTLS
import GyreWire
import NIOCore

/// The shell's state for regions.
struct ShellRegions {
    var links: [UInt64: RegionLink] = [:]
    var lastNumber: UInt64 = 0
    /// The region that this node reports while it has none of its own: the first that a peer reported.
    var firstMet: String?
    /// The metrics of each remote region, and the byte total that was last published to its counter.
    var meters: [String: (gauges: [Gauge], sent: Counter, bytes: UInt64)] = [:]
}

/// Manages links to other regions, and keeps their nodes out of the local ring.
extension NodeShell {
    var isLinked: Bool { self.node.isLinked }

    func refusal(ofWritesTo bucket: ByteBuffer) -> Failure? { self.withNode { $0.refusal(ofWritesTo: bucket) } }

    func sendToRegions(_ message: ByteBuffer, on channel: ByteBuffer) {
        self.deliver(.link(.publish(channel: channel, message: message)))
    }

    func carryOut(link effect: LinkEffect) {
        switch effect {
        case .send(let number, let message): self.regions.links[number]?.send(message)
        case .close(let number): self.regions.links[number]?.end()
        case .findLargeCollection(let number): StrictnessGuard(self).findLargeCollections(forLink: number)
        case .replay(let tag, let request):
            self.redis.executor.replay(request) { self.deliver(.link(.replayed(tag, $0))) }
        case .dial(let address):
            guard self.stop == nil else { return }
            let link = RegionLink(self, dialled: address)
            self.connect(link, to: address, encryptedBy: self.encryption(to: address), timeout: .seconds(3)) {
                link.end(self.fault(of: $0, at: address).reason)
            }
        }
    }

    /// Checks a handshake that claims to come from another region. Returns the reason for refusing it, or nil.
    func objection(toRegion hello: Hello, _ security: ConnectionSecurity) -> String? {
        guard hello.cluster == self.identity.cluster else {
            return
                "the remote node belongs to cluster '\(self.identity.cluster)', not to '\(hello.cluster)'; "
                + "all regions must use the same --cluster name"
        }
        return self.objection(to: nil, security)
    }

    /// The region that this node reports to its peers.
    var memberRegion: String? { self.node.regionName.isEmpty ? self.regions.firstMet : self.node.regionName }

    /// Returns a refusal if `node` belongs to a different region than this node, and otherwise nil. Each node checks
    /// this before it sends the other any message.
    func refusal(of node: NodeID, in region: String, at address: PeerAddress) -> SettingsRefusal? {
        self.regions.firstMet = self.memberRegion ?? region
        guard let local = self.memberRegion, local != region else { return nil }
        self.foreignNodes.insert(node)
        return SettingsRefusal(address: address, region: region, yours: local)
    }

    /// Checks the region links and updates their metrics. Call this once a second.
    func sampleRegions() {
        for link in self.regions.links.values { link.check() }
        let all = self.node.linkFigures
        for (region, meter) in self.regions.meters where !all.contains(where: { $0.region == region }) {
            for gauge in meter.gauges { gauge.destroy() }
            meter.sent.destroy()
            self.regions.meters[region] = nil
        }
        for link in all {
            let label = [("region", link.region)]
            let incomingLag: Double = link.incomingLagMilliseconds.map { Double($0) / 1_000 } ?? -1
            let values: [(String, Double)] = [
                ("gyre_region_lag_seconds", Double(link.lagMilliseconds) / 1_000),
                ("gyre_region_waiting_bytes", Double(link.waitingBytes)),
                ("gyre_region_connected", link.fault.isEmpty ? 1 : 0),
                ("gyre_region_incoming_lag_seconds", incomingLag),
                ("gyre_region_filling", link.isFilling ? 1 : 0),
            ]
            var meter =
                self.regions.meters[link.region] ?? (
                    values.map { Gauge(label: $0.0, dimensions: label) },
                    Counter(label: "gyre_region_sent_bytes_total", dimensions: label), 0
                )
            for (gauge, value) in zip(meter.gauges, values) { gauge.record(value.1) }
            meter.sent.increment(by: link.sentBytes - min(link.sentBytes, meter.bytes))
            meter.bytes = link.sentBytes
            self.regions.meters[link.region] = meter
        }
    }

    /// The lines about regions in `INFO replication`.
    var regionLines: [String] {
        let links = self.node.linkFigures
        guard !self.node.regionName.isEmpty else { return [] }
        return ["gyre_region:\(self.node.regionName)", "gyre_linked_regions:\(links.count)"]
            + links.enumerated().map {
                "gyre_region\($0):name=\($1.region),state=\($1.state),lag=\(Double($1.lagMilliseconds) / 1_000),waiting_bytes=\($1.waitingBytes)"
            }
    }
}
