import GyreBase
import GyreExecutor
import NIOCore

/// Reports to a key's owners that the key may have an element. See `WaiterRegistry`.
///
/// One owner is enough. If it does not acknowledge the report soon, it may be paused or unreachable, so the report is
/// sent to the others. An owner can also fail after it has acknowledged, so its latest reports are repeated when it
/// becomes unreachable.
final class FillReports {
    private struct Report {
        let name: ObjectName
        let owner: NodeID
        let deadline: Instant
    }

    private static let timeout = TimeSpan.milliseconds(100)
    /// The maximum number of unacknowledged reports. Further reports go to all owners at once.
    private static let unacknowledgedMax = 4_096
    /// The maximum number of reports that are kept in case their owner fails.
    private static let recentMax = 1_024

    private unowned let service: RedisService
    private var unacknowledged: [UInt64: Report] = [:]
    /// The reports that were sent to a single peer within the polling interval of blocked clients.
    private var recent = CircularBuffer<Report>()
    private var serial: UInt64 = 0
    private var routingStamp: UInt64 = 0

    init(_ service: RedisService) { self.service = service }

    /// Reports that the key may have an element. Returns false if no owner can be reached.
    func report(_ name: ObjectName) -> Bool {
        let host = self.service.host
        let owners = host.reachableOwners(of: name)
        if owners.contains(host.nodeID) {
            self.service.send(.filled(name, serial: 0), to: host.nodeID)
        } else if let owner = owners.first(where: host.isPrompt), self.unacknowledged.count < Self.unacknowledgedMax {
            self.serial += 1
            let deadline = host.instant.advanced(by: Self.timeout)
            let report = Report(name: name.copied, owner: owner, deadline: deadline)
            self.unacknowledged[self.serial] = report
            if self.recent.count == Self.recentMax { self.recent.removeFirst() }
            self.recent.append(report)
            self.service.send(.filled(name, serial: self.serial), to: owner)
        } else {
            for owner in owners { self.service.send(.filled(name, serial: 0), to: owner) }
        }
        return !owners.isEmpty
    }

    func onAcknowledged(_ serial: UInt64) { self.unacknowledged[serial] = nil }

    func onTick(at now: Instant) {
        self.repeatUnacknowledged(at: now)
        self.repeatToSurvivors(at: now)
    }

    private func repeatToSurvivors(at now: Instant) {
        while let oldest = self.recent.first, now >= oldest.deadline.advanced(by: BlockedClient.interval) {
            self.recent.removeFirst()
        }
        let host = self.service.host
        guard !self.recent.isEmpty, self.routingStamp != host.routingStamp else { return }
        self.routingStamp = host.routingStamp
        let names = Set(self.recent.filter { !host.canReach($0.owner) }.map(\.name))
        self.recent = CircularBuffer(self.recent.filter { host.canReach($0.owner) })
        for name in names.sorted() { _ = self.report(name) }
    }

    private func repeatUnacknowledged(at now: Instant) {
        guard !self.unacknowledged.isEmpty else { return }
        for (serial, report) in self.unacknowledged.filter({ now >= $0.value.deadline }).sorted(by: { $0.key < $1.key })
        {
            self.unacknowledged[serial] = nil
            for owner in self.service.host.reachableOwners(of: report.name) where owner != report.owner {
                self.service.send(.filled(report.name, serial: 0), to: owner)
            }
        }
    }
}
