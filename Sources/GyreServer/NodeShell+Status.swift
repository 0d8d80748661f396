import GyreAdmin
import GyreBase
import GyreMembership
import GyreMessages
import GyreNode

/// The shell's part of the status report.
extension NodeShell {
    /// Adds the shell's counters to the node's status report. A relayed report already has those of its own node.
    func completed(_ report: NodeStatus) -> NodeStatus {
        guard report.me == self.identity.node else { return report }
        var report = report
        report.counters.append(contentsOf: self.counters.named)
        report.counters.append(NodeStatus.Counter(name: "connections", value: UInt64(self.connections.count)))
        report.counters.append(NodeStatus.Counter(name: LinksQuestion.counter, value: UInt64(self.linkFaults.count)))
        if !self.node.regionName.isEmpty {
            report.counters.append(NodeStatus.Counter(name: RegionsQuestion.counter, value: 1))
        }
        if let id = self.node.clusterID {
            report.counters.append(NodeStatus.Counter(name: "\(NodeStatus.clusterIDPrefix)\(id)", value: 1))
        }
        if self.backupNote?.monitor.ledger.isEmpty == false {
            report.counters.append(NodeStatus.Counter(name: BackupsQuestion.counter, value: 1))
        }
        if self.foundingWait.isWaiting {
            report.counters.append(NodeStatus.Counter(name: FoundingQuestion.counter, value: 1))
        }
        if self.repair.hasUnsavedFile() {
            report.counters.append(NodeStatus.Counter(name: NodeStatus.unsavedFile, value: 1))
        }
        if self.isAboutToStop { report.counters.append(NodeStatus.Counter(name: NodeStatus.stopping, value: 1)) }
        let isRecent = self.twinAt.map { self.now.instant.since($0) < .seconds(60) } ?? false
        report.counters.append(NodeStatus.Counter(name: NodeStatus.identityInUse, value: isRecent ? 1 : 0))
        let since = self.presence.since(at: self.now.wall)
        report.counters.append(NodeStatus.Counter(name: Presence.counterName, value: since?.milliseconds ?? 0))
        report.counters.append(
            NodeStatus.Counter(name: NodeStatus.clusterClock, value: self.clusterTime.milliseconds))
        report.counters.append(NodeStatus.Counter(name: NodeStatus.shedsClients, value: self.shedsClients ? 1 : 0))
        report.counters += self.securityCounters + self.scriptCounters + self.usageCounters
        report.counters.sort { $0.name < $1.name }
        return report
    }

    /// The seeds and the number of founders that the node waits for before it founds a cluster.
    var foundingWait: FoundingQuestion.Answer {
        guard self.node.isFounder else { return FoundingQuestion.Answer(seeds: [], foundersMin: nil) }
        return FoundingQuestion.Answer(
            seeds: self.node.awaitedSeeds.map(\.description), foundersMin: self.node.awaitedFounderCount)
    }
}
